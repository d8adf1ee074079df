//! What errors promise: only `OUTCOME_UNKNOWN` leaves open whether a write took effect, and a client meets its deadline.
//!
//! All runs with random faults create tasks through this module. Its own run aims creates at the start of each kind of
//! outage, when a leader appends writes that it can no longer commit.

use std::net::{IpAddr, SocketAddr};
use std::ops::Range;
use std::time::Duration;

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use crds::names;
use futures::future::join_all;
use serde_json::json;
use sim_os::net::TcpStream;
use sim_os::now;
use taskstore_api::{CallError, TaskStoreClient, v1};
use tokio::time::{Instant, sleep, timeout};

use crate::checks::{Invariant, Violation};
use crate::faults::{Fault, Faults};
use crate::run::{fail, history};
use crate::store::Store;
use crate::timeline::say;
use crate::user::seconds;
use crate::workload::NAMESPACES;
use crate::{pick, plain_http};

pub const DEFAULT_DEADLINE: Duration = Duration::from_secs(30);
/// Shorter than an outage.
const SHORT_DEADLINE: Duration = Duration::from_secs(6);
/// A client does not begin a backoff that would outlast its deadline.
const DEADLINE_TOLERANCE: Duration = Duration::from_secs(1);
/// A member gives up on a write after ten seconds.
const OUTAGE_SECONDS: Range<u64> = 12..16;
/// The statuses of `WRONG_INCARNATION`, `QUOTA`, `QUEUE_FULL`, `NO_LEADER`, `NOT_READY` and `DISK_HIGH_WATER`.
const NOTHING_DONE: [&str; 4] = ["421", "429", "503", "507"];
const QUEUE: &str = "attempts";

#[derive(Clone, Copy)]
enum Side {
    Leader,
    Followers,
}

const OUTAGES: [(Fault, Side); 9] = [
    (Fault::Pause, Side::Followers),
    (Fault::PowerLoss, Side::Followers),
    (Fault::HungDisk, Side::Followers),
    (Fault::DiskFull, Side::Followers),
    (Fault::OneWayPartition, Side::Followers),
    (Fault::OneWayPartition, Side::Leader),
    (Fault::Pause, Side::Leader),
    (Fault::Kill, Side::Leader),
    (Fault::DeletePod, Side::Leader),
];

/// Creates a task through a client that has this deadline, and records a rejection.
pub async fn create(
    client: &TaskStoreClient,
    request: v1::CreateRequest,
    deadline: Duration,
) -> Result<v1::CreateResponse, CallError> {
    let id = request.task.as_ref().expect("a task").id.clone();
    // Unlike true time, this stops while the client's machine is suspended.
    let sent = Instant::now();
    let result = client.create(request).await;
    let (took, reason) = (sent.elapsed(), result.as_ref().err().map(CallError::reason));
    let is_retryable = matches!(reason, Some("NO_LEADER" | "NOT_READY"));
    if took > deadline + DEADLINE_TOLERANCE || is_retryable && took < deadline - DEADLINE_TOLERANCE
    {
        let detail = format!("the create of {id} ended after {took:?} of {deadline:?}: {result:?}");
        fail(Invariant::Deadline.broken(detail));
    }
    if reason.is_some_and(|it| it != "OUTCOME_UNKNOWN") {
        history().rejections.insert(id, now());
    }
    result
}

/// Sends a create to one member, once, and records a rejection.
pub async fn create_once(store: Store, ip: IpAddr, namespace: &str, queue: &str) {
    let id = new_id();
    let body = json!({"id": id, "payload": BASE64_STANDARD.encode(&id)}).to_string();
    let send = async {
        let socket = TcpStream::connect(SocketAddr::new(ip, names::CLIENT_PORT)).await?;
        let path = format!("{namespace}/queues/{queue}/tasks");
        plain_http::post(&store, socket, &path, &body).await
    };
    if let Ok(Ok(response)) = timeout(DEFAULT_DEADLINE, send).await
        && let Some(status) = response.split(' ').nth(1)
        && NOTHING_DONE.contains(&status)
    {
        say!("{ip} rejects {id} with status {status}");
        history().rejections.insert(id, now());
    }
}

fn new_id() -> String {
    format!("attempt-{:x}", fastrand::u64(..))
}

pub(super) async fn run() -> Result<(), Violation> {
    let (faults, client) = super::start(pick(&[3, 3, 5]), json!({"after": "1h"})).await?;
    let mut outages = OUTAGES;
    fastrand::shuffle(&mut outages);
    for (fault, side) in outages {
        create_during(&faults, &client, fault, side).await;
        super::recover(&faults.stores[0]).await?;
    }
    let list = v1::ListRequest {
        namespace: NAMESPACES[0].into(),
        queue: QUEUE.into(),
        page_size: 1_000,
        ..Default::default()
    };
    let listed = client.call(list).await;
    let listed = listed.map_err(|error| Invariant::Liveness.broken(error.to_string()))?;
    for v1::Task { id, .. } in listed.tasks {
        if let Some(at) = history().rejections.get(&id) {
            let detail = format!("{id} exists, although its create was rejected at {at:.3?}");
            return Err(Invariant::Rejection.broken(detail));
        }
    }
    Ok(())
}

async fn create_during(faults: &Faults, client: &TaskStoreClient, fault: Fault, side: Side) {
    let (store, lead_time) = (&faults.stores[0], Duration::from_millis(100));
    let nodes = store.nodes();
    let outage = async {
        let hit = match side {
            Side::Leader => &nodes[..1],
            Side::Followers => &nodes[1..],
        };
        sleep(lead_time).await;
        let duration = seconds(OUTAGE_SECONDS);
        faults.hit(fault, hit.to_vec(), duration).await;
    };
    // Just before the outage, before a member can have noticed it, and at any time.
    let delays = [
        lead_time,
        5 * lead_time,
        Duration::from_secs(OUTAGE_SECONDS.end),
    ];
    let wait_up_to = |delay: Duration| sleep(delay.mul_f64(fastrand::f64()));
    let directly = async |(ip, delay)| {
        wait_up_to(delay).await;
        create_once(store.clone(), ip, NAMESPACES[0], QUEUE).await;
    };
    let client = client.clone().with_deadline(SHORT_DEADLINE);
    let through_client = async |delay| {
        wait_up_to(delay).await;
        let request = v1::CreateRequest {
            namespace: NAMESPACES[0].into(),
            queue: QUEUE.into(),
            task: Some(v1::NewTask {
                id: new_id(),
                ..Default::default()
            }),
        };
        let _ = create(&client, request, SHORT_DEADLINE).await;
    };
    let ips = faults.of_pods(&nodes, |pod| pod.ip).into_iter();
    let attempts = ips.flat_map(|ip| delays.map(|delay| (ip, delay)));
    tokio::join!(
        outage,
        join_all(attempts.map(&directly)),
        join_all(delays.repeat(2).into_iter().map(&through_client)),
    );
}
