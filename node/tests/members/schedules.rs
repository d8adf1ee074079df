//! Tests schedules against real members, and `taskstore schedule` as people and scripts use it.

use std::time::Duration;

use cluster::POLL_INTERVAL;
use service::clock::now_ms;
use taskstore_api::{TaskStoreClient, v1};
use tokio::time::{Instant, sleep};

use crate::support::{Cluster, NEXT_VERSION, Store, TIMEOUT};

const EVERY_MS: u64 = 1_000;

fn schedule(name: &str, every_ms: u64) -> v1::SetScheduleRequest {
    v1::SetScheduleRequest {
        namespace: "shop".into(),
        name: name.into(),
        queue: "ticks".into(),
        every_ms,
        ..Default::default()
    }
}

async fn often(client: &TaskStoreClient) -> v1::Schedule {
    let request = v1::GetScheduleRequest {
        namespace: "shop".into(),
        name: "often".into(),
    };
    client.get_schedule(request).await.unwrap()
}

/// Waits until the schedule has created a task for a tick after this moment.
async fn ticked_after(client: &TaskStoreClient, ms: u64) {
    let deadline = Instant::now() + TIMEOUT;
    while often(client).await.last_ms <= ms {
        assert!(Instant::now() < deadline, "the schedule has stopped");
        sleep(POLL_INTERVAL).await;
    }
}

async fn sleep_until(ms: u64) {
    sleep(Duration::from_millis(ms.saturating_sub(now_ms()))).await;
}

/// Returns the tick and the time of creation of each task.
async fn ticks(client: &TaskStoreClient) -> Vec<(u64, u64)> {
    let request = v1::ListRequest {
        namespace: "shop".into(),
        queue: "ticks".into(),
        page_size: 1_000,
        ..Default::default()
    };
    let tasks = client.list(request).await.unwrap().tasks.into_iter();
    let ticks = tasks.map(|task| {
        let tick = task.id.strip_prefix("often-").unwrap().parse().unwrap();
        (tick, task.created_ms)
    });
    ticks.collect()
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn each_tick_has_one_task_while_leaders_die_and_one_comes_back_as_the_next_version() {
    let mut cluster = Cluster::serving(3).await;
    let client = cluster.client(&[0, 1, 2]).with_deadline(TIMEOUT);
    let set = client.set_schedule(schedule("often", EVERY_MS));
    let first_ms = set.await.unwrap().next_ms;
    // The leader is killed before a tick, while the tick's entry is written and sent, and after that.
    for (round, from_tick_ms) in [-10, 0, 2, 5, 10, 20, 40].into_iter().enumerate() {
        let leader = cluster.leader().await;
        let next_ms = often(&client).await.next_ms;
        sleep_until(next_ms.saturating_add_signed(from_tick_ms)).await;
        cluster.kill(leader);
        let killed_ms = now_ms();
        match round {
            0 => cluster.start_binary(leader, NEXT_VERSION),
            _ => cluster.start(leader),
        }
        ticked_after(&client, killed_ms).await;
    }
    for index in 0..3 {
        cluster.kill(index);
    }
    let killed_ms = now_ms();
    for index in 0..3 {
        cluster.start(index);
    }
    ticked_after(&client, killed_ms).await;

    let ticks = ticks(&client).await;
    assert_eq!(ticks[0].0, first_ms);
    for pair in ticks.windows(2) {
        let [(tick, created_ms), (next, _)] = pair else {
            unreachable!()
        };
        assert!(next > tick && (next - tick) % EVERY_MS == 0, "{ticks:?}");
        // A tick is skipped only if it had passed by the time that the task before it was created.
        assert!(next - EVERY_MS <= *created_ms, "{ticks:?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_idle_schedule_writes_nothing() {
    let cluster = Cluster::serving(1).await;
    let client = cluster.client(&[0]);
    let day = schedule("daily", 24 * 3_600_000);
    let set = client.set_schedule(day.clone()).await.unwrap();
    let index = cluster.raft(0).await.last_log_index;
    // This test needs real time to pass: longer than the leader ever sleeps.
    sleep(Duration::from_millis(1_500)).await;
    let now = cluster.raft(0).await.last_log_index;
    assert_eq!(now, index);
    assert_eq!(client.set_schedule(day).await.unwrap(), set);
}

#[test]
fn schedules_are_set_shown_and_deleted_on_the_command_line() {
    let store = Store::start();
    let berlin = ["--cron", "30 2 * * *", "--time-zone", "Europe/Berlin"];
    let set = ["schedule", "set", "nightly", "--queue", "reports"];
    let output = store.done(&[&set[..], &berlin, &["--payload", "sales"]].concat());
    assert!(
        output.starts_with("nightly  30 2 * * * Europe/Berlin  to reports, next 20"),
        "{output}"
    );
    assert!(output.contains("T02:30:00+0"), "{output}");
    let often = ["schedule", "set", "often", "--queue", "q", "--every", "90s"];
    store.done(&often);
    let listed = store.done(&["schedule", "list"]);
    assert_eq!(listed.lines().count(), 2, "{listed}");
    assert!(listed.starts_with(&output), "{listed}");
    let json = store.run(&["schedule", "get", "nightly", "--json"]).json();
    assert_eq!(json["task"]["payload"], "c2FsZXM=");

    let wrong = store.run(&[&set[..], &["--cron", "30 25 * * *"]].concat());
    assert_eq!(wrong.code, Some(1));
    assert!(wrong.err.contains("has 25 where an hour"), "{wrong:?}");
    assert_eq!(store.run(&set).code, Some(2), "neither --cron nor --every");
    assert_eq!(
        store.done(&["schedule", "delete", "often"]),
        "often deleted\n"
    );
    let gone = store.run(&["schedule", "get", "often"]);
    assert!(gone.err.contains("SCHEDULE_NOT_FOUND"), "{gone:?}");
}

#[test]
fn a_schedule_runs_at_once_and_its_task_can_be_posted_as_it_is_shown() {
    let store = Store::start();
    store.done(&[
        "schedule",
        "set",
        "nightly",
        "--cron",
        "30 2 * * *",
        "--queue",
        "reports",
        "--payload",
        "sales",
        "--paused",
    ]);
    let created = store.done(&["schedule", "run", "nightly"]);
    let id = created.strip_suffix(" created\n").expect("an id");
    assert!(store.done(&["task", "get", id, "--full"]).contains("sales"));
    let missing = store.run(&["schedule", "run", "weekly"]);
    assert!(
        missing.err.contains("schedule weekly not found"),
        "{missing:?}"
    );

    let shown = store.http("GET", "/v1/namespaces/default/schedules/nightly", "");
    let tasks = "/v1/namespaces/default/queues/reports/tasks";
    let created = store.http("POST", tasks, &shown["task"].to_string());
    assert_eq!(created["existed"], false, "{created}");
}
