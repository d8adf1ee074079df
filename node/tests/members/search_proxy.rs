//! Checks the example of a search proxy's store on three members: all operations of its tables, and what the
//! proxy relies on when several of its processes do the same at once.

use std::time::{Duration, Instant};

use futures::future::{join_all, try_join_all};
use taskstore_api::{TaskStoreClient, v1};

use self::example::aliases::{Alias, Policy};
use self::example::error::Error;
use self::example::jobs::Progress;
use self::example::limits::{Counted, ScopedKey};
use self::example::sessions::{Admin, Session};
use self::example::shared::Run;
use self::example::store::{Canary, Page, Store, Tenant};
use self::example::table::now_ms;
use self::example::tasks::{Status, Task, sha256};
use crate::support::Cluster;

#[path = "../../clients/rust/examples/search_proxy/main.rs"]
mod example;

const LEASE: Duration = Duration::from_secs(30);
/// How many revocations are timed until they reach all members. The machine may be busy with other work, so the median
/// counts.
const REVOCATIONS: usize = 21;

/// Returns a process of the proxy for each member, which talks to this member alone.
fn processes(cluster: &Cluster) -> Vec<Store> {
    let members = (0..cluster.members.len()).map(|index| cluster.client(&[index]));
    members
        .map(|client: TaskStoreClient| Store::new(&client, "proxy"))
        .collect()
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn what_the_processes_of_the_proxy_rely_on_holds() {
    let cluster = Cluster::serving(3).await;
    let processes = processes(&cluster);
    let [first, second, third] = &processes[..] else {
        panic!("there are three members")
    };
    first.initialize().await.unwrap();
    a_lease_race_has_one_winner(&processes).await;
    the_eleventh_flip_evicts_the_first(first, second).await;
    a_reused_key_with_another_body_is_a_conflict(first, second).await;
    a_revocation_reaches_every_member_within_100_ms(&processes).await;
    each_of_100_reads_shows_the_write_before_it(&processes).await;
    a_job_goes_on_at_the_cursor_of_a_dead_process(second, third).await;
}

async fn a_lease_race_has_one_winner(processes: &[Store]) {
    let race = (0..30).map(|number| async move {
        let process = &processes[number % processes.len()];
        process
            .lease("reindex/products", &number.to_string())
            .await
            .unwrap()
    });
    let won: Vec<_> = join_all(race).await.into_iter().flatten().collect();
    assert_eq!(won.len(), 1);
}

async fn the_eleventh_flip_evicts_the_first(one: &Store, other: &Store) {
    one.aliases()
        .upsert("products", &Alias::new("v0"))
        .await
        .unwrap();
    for number in 1..=11 {
        let seen = one.aliases().get("products").await.unwrap().unwrap();
        other
            .flip(seen.clone(), &format!("v{number}"))
            .await
            .unwrap();
        let late = one.flip(seen, "late").await.unwrap_err();
        assert_eq!(late.status(), 409, "somebody has flipped it since");
    }
    let alias = one.aliases().get("products").await.unwrap().unwrap().value;
    let kept: Vec<String> = (1..=10).rev().map(|number| format!("v{number}")).collect();
    assert_eq!((alias.index.as_str(), alias.history), ("v11", kept));
}

async fn a_reused_key_with_another_body_is_a_conflict(one: &Store, other: &Store) {
    let tasks = ["a", "b"].map(Task::new);
    let made = one
        .insert_task_once("key", b"body", &tasks[0])
        .await
        .unwrap();
    let again = other
        .insert_task_once("key", b"body", &tasks[1])
        .await
        .unwrap();
    assert_eq!((made.as_str(), again.as_str()), ("a", "a"));
    assert!(one.tasks().get("b").await.unwrap().is_none());
    let reused = other
        .insert_task_once("key", b"other", &tasks[1])
        .await
        .unwrap_err();
    assert!(matches!(reused, Error::KeyReused) && reused.status() == 409);
}

async fn a_revocation_reaches_every_member_within_100_ms(processes: &[Store]) {
    let admin = Admin {
        key_sha256: sha256(b"secret"),
        is_revoked: false,
    };
    let sessions = processes[0].admin_sessions();
    let mut watches: Vec<_> = processes.iter().map(Store::revocations).collect();
    try_join_all(watches.iter_mut().map(|watch| watch.next()))
        .await
        .unwrap();
    let mut times = Vec::new();
    for number in 0..REVOCATIONS {
        let id = number.to_string();
        sessions.upsert(&id, &admin).await.unwrap();
        let key = sessions.key(&id);
        let notified = watches.iter_mut().map(async |watch| {
            while !watch.next().await.unwrap().contains(&key) {}
            Instant::now()
        });
        let revoked = async {
            let process = &processes[number % processes.len()];
            process.revoke(&id).await.unwrap();
            Instant::now()
        };
        let (revoked, notified) = tokio::join!(revoked, join_all(notified));
        let last = notified.into_iter().max().unwrap();
        times.push(last.saturating_duration_since(revoked));
        assert!(processes[0].is_revoked(&id).await.unwrap());
    }
    times.sort();
    let median = times[REVOCATIONS / 2];
    assert!(median <= Duration::from_millis(100), "{times:?}");
}

async fn each_of_100_reads_shows_the_write_before_it(processes: &[Store]) {
    for number in 0..100 {
        let session = Session {
            index: "products".into(),
            last_task: number.to_string(),
        };
        let (writer, reader) = (&processes[number % 3], &processes[(number + 1) % 3]);
        writer.touch_session("s", &session).await.unwrap();
        let read = reader.sessions().get("s").await.unwrap().unwrap();
        assert_eq!(read.value, session);
    }
}

async fn a_job_goes_on_at_the_cursor_of_a_dead_process(dead: &Store, living: &Store) {
    let id = living.enqueue("imports", "dump.ndjson").await.unwrap();
    let lost = dead
        .dequeue("imports", Duration::from_secs(1))
        .await
        .unwrap()
        .unwrap();
    dead.report(&lost, Progress::At(1_000)).await.unwrap();
    let job = living.dequeue("imports", LEASE).await.unwrap().unwrap();
    assert_eq!(
        (&job.id, job.cursor, &job.params[..]),
        (&id, 1_000, &b"dump.ndjson"[..])
    );
    let late = dead.report(&lost, Progress::At(2_000)).await.unwrap_err();
    assert!(matches!(late, Error::Store(error) if error.is_lease_lost()));
    living
        .report(&job, Progress::Completed("done".into()))
        .await
        .unwrap();
    assert_eq!(
        living.job(&id).await.unwrap().state(),
        v1::TaskState::Completed
    );
}

/// Calls each operation, 63 of them, at least once. Those of the list above are not repeated here.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn all_operations_of_the_tables_work() {
    let cluster = Cluster::serving(1).await;
    let store = Store::new(&cluster.client(&[0]), "proxy");
    operate(&store).await.unwrap();
}

async fn operate(store: &Store) -> Result<(), Error> {
    // The schema.
    assert_eq!(store.schema_version().await?, None);
    store.initialize().await?;
    store.initialize().await?;
    store.health_check().await?;
    assert_eq!(store.schema_version().await?, Some(1));

    // Tasks and idempotency keys.
    for id in ["t-1", "t-2", "t-3"] {
        store.insert_task(&Task::new(id)).await?;
    }
    assert_eq!(
        store
            .insert_task(&Task::new("t-1"))
            .await
            .unwrap_err()
            .status(),
        409
    );
    store.tasks_on_nodes().upsert("t-1/node-a", &17).await?;
    assert_eq!(store.tasks_on_nodes().list("t-1/").await?[0].value, 17);
    store.set_status("t-1", Status::Succeeded).await?;
    store.set_status("t-1", Status::Processing).await?;
    assert_eq!(
        store
            .set_status("t-9", Status::Failed)
            .await
            .unwrap_err()
            .status(),
        404
    );
    let ids = |tasks: Vec<Task>| tasks.into_iter().map(|task| task.id).collect::<Vec<_>>();
    assert_eq!(ids(store.list_tasks(Status::Enqueued, 1).await?), ["t-3"]);
    assert_eq!(ids(store.list_tasks(Status::Succeeded, 9).await?), ["t-1"]);
    assert_eq!(store.task_of("key", b"").await?, None);
    store
        .insert_task_once("key", b"", &Task::new("t-4"))
        .await?;
    assert_eq!(store.task_of("key", b"").await?, Some("t-4".into()));
    let now = now_ms();
    let keys = store.idempotency_keys();
    assert_eq!(
        keys.prune(|first| first.created_ms + 60_000 < now).await?,
        0
    );
    assert_eq!(keys.prune(|first| first.created_ms <= now).await?, 1);

    // Versions of settings, and cursors.
    assert_eq!(
        store.raise(store.settings(), "products/node-a", 7).await?,
        7
    );
    assert_eq!(
        store.raise(store.settings(), "products/node-a", 5).await?,
        7
    );
    assert_eq!(
        store
            .settings()
            .get("products/node-a")
            .await?
            .unwrap()
            .value,
        7
    );
    store.raise(store.cursors(), "sink/products", 100).await?;
    assert_eq!(
        store.cursors().get("sink/products").await?.unwrap().value,
        100
    );
    assert_eq!(store.cursors().list("sink/").await?.len(), 1);

    // Aliases, and the policies that move them.
    for alias in ["write", "read"] {
        store.aliases().upsert(alias, &Alias::new("logs-1")).await?;
    }
    let policy = Policy {
        write_alias: "write".into(),
        read_alias: "read".into(),
        index: "logs-1".into(),
    };
    replaced(store.rollover_policies(), policy).await?;
    store.roll_over("kept", "logs-2").await?;
    assert!(
        store
            .aliases()
            .list("")
            .await?
            .iter()
            .all(|row| row.value.index == "logs-2")
    );
    store.aliases().delete("read").await?;
    assert!(store.aliases().get("read").await?.is_none());

    // Sessions.
    let session = Session {
        index: "products".into(),
        last_task: "t-1".into(),
    };
    for id in ["s-1", "s-2", "s-3"] {
        store.touch_session(id, &session).await?;
    }
    store.sessions().delete("s-1").await?;
    assert_eq!(store.delete_sessions_of("products").await?, 3);
    assert!(store.sessions().list("").await?.is_empty());
    let admin = Admin {
        key_sha256: sha256(b"secret"),
        is_revoked: false,
    };
    replaced(store.admin_sessions(), admin).await?;
    assert!(!store.is_revoked("kept").await?);
    let end = store
        .admin_sessions()
        .get("kept")
        .await?
        .unwrap()
        .expires_ms;
    store.revoke("kept").await?;
    assert!(store.is_revoked("kept").await?);
    let revoked = store.admin_sessions().get("kept").await?.unwrap();
    assert!(revoked.expires_ms.abs_diff(end) < 1_000, "its end stays");

    // Jobs.
    let id = store.enqueue("reindex", "products").await?;
    let job = store.dequeue("reindex", LEASE).await?.unwrap();
    store
        .report(&job, Progress::Failed("no disk".into()))
        .await?;
    assert_eq!(store.job(&id).await?.error, "no disk");
    let waiting = [v1::TaskState::Retryable, v1::TaskState::Available];
    assert_eq!(store.jobs("reindex", &waiting, 9).await?.len(), 1);

    // Leases.
    let lease = store.lease("rollover", "pod-1").await?.unwrap();
    assert!(store.lease("rollover", "pod-2").await?.is_none());
    store.note_phase("rollover", &lease, "moved").await?;
    assert_eq!(
        store.leases().get("rollover").await?.unwrap().holder,
        "pod-1"
    );
    lease.release().await?;
    let phase = store.leases().get("rollover").await?.unwrap();
    assert_eq!(
        (phase.value.as_deref(), phase.holder.as_str()),
        (Some("moved"), "")
    );

    // Canaries and their runs.
    let canary = Canary {
        index: "products".into(),
        query: "apple".into(),
        every_s: 60,
    };
    replaced(store.canaries(), canary).await?;
    for at_ms in 1..=102 {
        let has_passed = at_ms != 102;
        store
            .insert_run("apple", &Run { at_ms, has_passed })
            .await?;
    }
    let runs = store.newest_runs("apple", 200).await?;
    assert_eq!(
        (runs.len(), runs[0].value.at_ms, runs[99].value.at_ms),
        (100, 102, 3)
    );
    assert_eq!(store.runs().prune(|run| run.at_ms < 100).await?, 97);

    // Tenants and search pages.
    replaced(
        store.tenants(),
        Tenant {
            name: "shop".into(),
        },
    )
    .await?;
    let page = Page {
        title: "Products".into(),
        facets: vec!["color".into()],
    };
    replaced(store.pages(), page).await?;

    // Limits. The eleventh login of a minute is rejected.
    let login = || store.count("login/192.0.2.7", Duration::from_secs(60), 10);
    for count in 1..=10 {
        assert_eq!(login().await?, Counted::Allowed { count });
    }
    let Counted::Refused { retry_after } = login().await? else {
        panic!("ten are allowed")
    };
    assert!(!retry_after.is_zero() && retry_after <= Duration::from_secs(60));
    assert_eq!(store.backs_off("192.0.2.7").await?, None);
    store
        .back_off("192.0.2.7", Duration::from_secs(600))
        .await?;
    assert!(store.backs_off("192.0.2.7").await?.unwrap() > Duration::from_secs(500));

    // Search keys: the old one goes once all processes have seen the new one.
    let key = ScopedKey {
        id: "new".into(),
        previous: Some("old".into()),
        generation: 2,
    };
    replaced(store.scoped_keys(), key).await?;
    store
        .scoped_keys_seen()
        .upsert("products/pod-1", &2)
        .await?;
    store
        .scoped_keys_seen()
        .upsert("products/pod-2", &1)
        .await?;
    assert!(!store.is_seen_by_all("products", 2).await?);
    store
        .scoped_keys_seen()
        .upsert("products/pod-2", &2)
        .await?;
    assert!(store.is_seen_by_all("products", 2).await?);
    Ok(())
}

/// Puts, gets, lists and deletes rows of a table. One row `kept` stays.
async fn replaced<T>(table: example::table::Table<T>, row: T) -> Result<(), Error>
where
    T: serde::Serialize + serde::de::DeserializeOwned + PartialEq + std::fmt::Debug,
{
    for id in ["kept", "gone"] {
        table.upsert(id, &row).await?;
    }
    assert_eq!(table.list("").await?.len(), 2);
    table.delete("gone").await?;
    assert!(table.get("gone").await?.is_none());
    assert_eq!(table.get("kept").await?.unwrap().value, row);
    Ok(())
}
