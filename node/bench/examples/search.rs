//! Measures failure groups and a payload search in a queue with 1,000,000 dead letters. Its argument is the path of a
//! `taskstore` binary.

mod dev_store;

use std::time::{Duration, Instant};

use anyhow::Result;
use serde_json::{Value, json};

use self::dev_store::DevStore;

const TASKS: usize = 1_000_000;
const BATCH: usize = 1_000;
const ROUNDS: usize = 5;

/// As `requests`, Go's `text/template` and axios report them, in 170 to 950 bytes.
fn error(number: usize) -> String {
    let id = uuid::Uuid::from_u128(
        (number as u128).wrapping_mul(0x9e37_79b9_7f4a_7c15_f39c_c060_5ced_c835),
    );
    match number % 3 {
        0 => format!(
            "requests.exceptions.ConnectionError: HTTPConnectionPool(host='mail', port=80): Max retries exceeded with \
             url: /v1/{id}/welcome (Caused by NewConnectionError('Failed to establish a new connection: [Errno 111] \
             Connection refused'))\n{}",
            "  File \"/app/site-packages/requests/adapters.py\", line 700, in send\n    raise error\n".repeat(8)
        ),
        1 => format!(
            "render the mail of {id}: template: welcome:1:9: executing \"welcome\" at <.Locale>: can't evaluate field \
             Locale in type main.mail"
        ),
        _ => format!(
            "AxiosError: Request failed with status code 401{}",
            "\n    at settle (/app/node_modules/axios/dist/node/axios.cjs:2090:12)".repeat(8)
        ),
    }
}

fn cpu_time(pid: u32) -> Result<Duration> {
    let stat = std::fs::read_to_string(format!("/proc/{pid}/stat"))?;
    let ticks = stat.split(' ').skip(13).take(2).map(str::parse::<u64>);
    Ok(Duration::from_millis(10 * ticks.sum::<Result<u64, _>>()?))
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<()> {
    let store = DevStore::start().await?;
    let (pid, post) = (store.pid, |path, body| store.post(path, body));
    for first in (0..TASKS).step_by(BATCH) {
        let task = |number| json!({"json": {"to": format!("user-{number}@example.com"), "body": "x".repeat(200)}});
        post(
            "queues/mail/tasks:batch",
            json!({"tasks": Vec::from_iter((first..first + BATCH).map(task))}),
        )
        .await?;
        let claimed = post("queues/mail/tasks:claim", json!({"tasks_max": BATCH})).await?;
        let fail = |(one, number): (&Value, usize)| {
            let (id, token) = (&one["task"]["id"], &one["lease_token"]);
            json!({"fail": {"id": id, "lease_token": token, "error": error(number), "discard": true}})
        };
        let settles = claimed["tasks"]
            .as_array()
            .into_iter()
            .flatten()
            .zip(first..)
            .map(fail);
        post("tasks:settle", json!({"settles": Vec::from_iter(settles)})).await?;
    }

    let searches = [
        ("failure groups", "tasks:failures", json!({"queue": "mail"})),
        (
            "payload search",
            "tasks:count",
            json!({"queue": "mail", "payload_contains": "user-7@"}),
        ),
    ];
    for (name, path, filter) in searches {
        for _ in 0..ROUNDS {
            let (started, cpu_before) = (Instant::now(), cpu_time(pid)?);
            let (mut search, mut writes) = (
                std::pin::pin!(post(path, json!({"filter": filter}))),
                Vec::new(),
            );
            let found = loop {
                tokio::select! {
                    found = &mut search => break found?,
                    () = tokio::time::sleep(Duration::from_millis(20)) => {}
                }
                let sent = Instant::now();
                post("queues/other/tasks", json!({})).await?;
                writes.push(sent.elapsed());
            };
            let results = found["groups"]
                .as_array()
                .map_or(found["tasks"].clone(), |it| it.len().into());
            let (took, cpu, slowest) = (
                started.elapsed(),
                cpu_time(pid)? - cpu_before,
                writes.into_iter().max(),
            );
            println!(
                "{name}: {results} found in {took:.2?}, CPU {cpu:.2?}, slowest create {:.1?}",
                slowest.unwrap_or_default()
            );
        }
    }
    Ok(())
}
