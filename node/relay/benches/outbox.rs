//! Measures two relays between PostgreSQL and three members: the rate at which a backlog drains, and the latency from a
//! commit to a worker's claim. Needs the variables `TASKSTORE` and `TASKSTORE_POSTGRES`.

#[path = "../tests/postgres/support/mod.rs"]
#[expect(dead_code, unused_imports, reason = "it also serves the tests")]
mod support;

use std::collections::HashMap;
use std::time::{Duration, Instant};

use futures::future::join_all;
use tokio::time::sleep_until;

use self::support::{Postgres, Relay, Store, cluster, connect, until};

const BACKLOG_ROWS: usize = 100_000;
/// A task with a payload of about 1 KiB.
const TASK: &str = "json_build_object('json', repeat('x', 1024))";
const WRITERS: u32 = 16;
const ROWS_PER_SECOND: u32 = 500;
const LATENCY_ROWS: u32 = 20 * ROWS_PER_SECOND;

#[tokio::main]
async fn main() {
    let ((store, _members), postgres) = (cluster().await, Postgres::start().await);
    postgres.insert("backlog", TASK, BACKLOG_ROWS).await;
    let start = Instant::now();
    let _relays = [(); 2].map(|()| Relay::start(&postgres, &store, &[]));
    let is_drained = async || store.created_total("backlog").await == BACKLOG_ROWS;
    until("the backlog is drained", is_drained).await;
    let rate = BACKLOG_ROWS as f64 / start.elapsed().as_secs_f64();
    println!("backlog of {BACKLOG_ROWS} rows: {rate:.0} rows/s");

    let start = Instant::now();
    let writers = join_all((0..WRITERS).map(|writer| write(&postgres, writer, start)));
    let (commits, claims) = tokio::join!(writers, claim(&store));
    let rate = f64::from(LATENCY_ROWS) / start.elapsed().as_secs_f64();
    let commits = commits.into_iter().flatten();
    let mut latencies: Vec<Duration> = commits.map(|(id, at)| claims[&id] - at).collect();
    latencies.sort_unstable();
    let [p50, p99, max] = [50, 99, 100].map(|it| latencies[(latencies.len() - 1) * it / 100]);
    println!("commit to claim at {rate:.0} rows/s: p50 {p50:.1?}, p99 {p99:.1?}, max {max:.1?}");
}

/// Commits one row per transaction on a fixed schedule. Returns when each was due, so that a stall counts in full.
async fn write(postgres: &Postgres, writer: u32, start: Instant) -> Vec<(String, Instant)> {
    let client = connect(&postgres.url()).await.unwrap();
    let sql = format!(
        "INSERT INTO taskstore_outbox (queue, task) VALUES ('live', {TASK}) RETURNING id::text"
    );
    let insert = client.prepare(&sql).await.unwrap();
    let mut commits = Vec::new();
    for row in (writer..LATENCY_ROWS).step_by(WRITERS as usize) {
        let due = start + Duration::from_secs(1) * row / ROWS_PER_SECOND;
        sleep_until(due.into()).await;
        commits.push((client.query_one(&insert, &[]).await.unwrap().get(0), due));
    }
    commits
}

async fn claim(store: &Store) -> HashMap<String, Instant> {
    let mut claims = HashMap::new();
    while claims.len() < LATENCY_ROWS as usize {
        let ids = store.claim("live").await;
        let now = Instant::now();
        claims.extend(ids.into_iter().map(|id| (id, now)));
    }
    claims
}
