//! Connects to members' admin ports, and applies timeouts to calls.

use std::time::Duration;

use taskstore_wire::admin::{self, ClientTls};
use tonic::Status;

use super::streams::Target;

pub const DIAL_TIMEOUT: Duration = Duration::from_secs(3);

pub async fn dial(target: &Target, tls: ClientTls) -> Result<admin::Client, Status> {
    let rejected = |error| Status::unavailable(format!("connection failed: {error}"));
    let dialled = async {
        let client = admin::connect(&target.address, &target.server_name, tls).await;
        client.map_err(rejected)
    };
    let late = |_| Status::unavailable("connection timed out");
    let dialled = tokio::time::timeout(DIAL_TIMEOUT, dialled).await;
    dialled.map_err(late).flatten()
}

pub async fn with_timeout<T>(
    limit: Duration,
    sent: impl Future<Output = Result<T, Status>>,
) -> Result<T, Status> {
    let late = |_| Status::deadline_exceeded("request timed out");
    let sent = tokio::time::timeout(limit, sent).await;
    sent.map_err(late).flatten()
}
