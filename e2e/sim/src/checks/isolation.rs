//! Checks that a member without a quorum rejects writes. If it held them until they time out, its clients would fail
//! over late, and could not tell whether the writes took effect.

use std::io::ErrorKind;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use crds::names;
use sim_os::net::TcpStream;
use tokio::time::{sleep, timeout};

use super::{Invariant, Violation};
use crate::plain_http;
use crate::store::Store;
use crate::timeline::{Milestone, reach};

/// A member has noticed its isolation by then.
const DETECTION_TIME: Duration = Duration::from_secs(10);
/// An idle leader may append the first write to its log.
const ATTEMPTS: usize = 2;
/// Longer than the deadlines of those writes.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(90);
const EXTEND_PATH: &str = "mail/tasks/unknown:extend";
const EXTEND_BODY: &str = r#"{"lease_token": "1"}"#;

/// Call this when the isolation of the member at `ip` begins.
pub async fn check_isolated(store: &Store, ip: IpAddr) -> Result<(), Violation> {
    sleep(DETECTION_TIME).await;
    match timeout(RESPONSE_TIMEOUT, check_rejects(store, ip)).await {
        Ok(checked) => checked,
        // The operator has deleted the pod, so nothing responds at its address.
        Err(_)
            if store
                .kubernetes
                .pods
                .borrow()
                .values()
                .all(|pod| pod.ip != Some(ip)) =>
        {
            Ok(())
        }
        Err(_) => Err(Invariant::FailFast.broken(format!("{ip} did not respond"))),
    }
}

async fn check_rejects(store: &Store, ip: IpAddr) -> Result<(), Violation> {
    let mut problem = String::new();
    for _ in 0..ATTEMPTS {
        let socket = match TcpStream::connect(SocketAddr::new(ip, names::CLIENT_PORT)).await {
            Ok(socket) => socket,
            // A member that is down holds nothing.
            Err(error) if error.kind() == ErrorKind::ConnectionRefused => return Ok(()),
            Err(error) => return Err(Invariant::FailFast.broken(format!("{ip}: {error}"))),
        };
        problem = match plain_http::post(store, socket, EXTEND_PATH, EXTEND_BODY).await {
            Ok(response) if is_rejection(&response) => {
                if response.contains("NO_LEADER") {
                    reach(Milestone::RejectedWithoutQuorum);
                }
                return Ok(());
            }
            Ok(response) => format!("{ip} responded with {response:?}"),
            Err(error) => format!("{ip} did not respond: {error:#}"),
        };
    }
    Err(Invariant::FailFast.broken(problem))
}

fn is_rejection(response: &str) -> bool {
    response.starts_with("HTTP/1.1 503 ") && !response.contains("OUTCOME_UNKNOWN")
}
