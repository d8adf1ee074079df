//! Crashes of relays, members and the database, and a restore of the store.

use std::collections::BTreeSet;
use std::process::Command;
use std::time::Duration;

use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

use crate::support::{Postgres, RELAY, Relay, Store, cluster, connect, stdout, until};

const WRITERS: u64 = 16;
const ORDER: &str = "BEGIN;
    WITH placed AS (INSERT INTO orders DEFAULT VALUES RETURNING id)
    INSERT INTO taskstore_outbox (id, queue, task) SELECT id, 'mail', '{}' FROM placed";

/// Commits or rolls back orders. Pauses within each transaction, so that rows commit out of order.
async fn write(url: String, seed: u64, stop: CancellationToken) {
    let mut rng = fastrand::Rng::with_seed(seed);
    while !stop.is_cancelled() {
        let Ok(client) = connect(&url).await else {
            sleep(Duration::from_millis(200)).await;
            continue;
        };
        while !stop.is_cancelled() && client.batch_execute(ORDER).await.is_ok() {
            sleep(Duration::from_millis(rng.u64(..100))).await;
            let end = ["ROLLBACK", "COMMIT", "COMMIT"][rng.usize(..3)];
            let _ = client.batch_execute(end).await;
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "cargo verify outbox"]
async fn tasks_equal_committed_rows_while_everything_is_killed() {
    let seed = trials::seed("--test postgres tasks_equal");
    let mut rng = fastrand::Rng::with_seed(seed);
    let ((store, mut members), mut postgres) = (cluster().await, Postgres::start().await);
    let orders = "CREATE TABLE orders (id uuid PRIMARY KEY DEFAULT gen_random_uuid())";
    postgres.sql(orders).await;
    let start = |postgres: &Postgres| Relay::start(postgres, &store, &["--keep=0s"]);
    let mut relays = [start(&postgres), start(&postgres)];
    let stop = CancellationToken::new();
    let writer = |index| tokio::spawn(write(postgres.url(), seed + index, stop.clone()));
    let writers: Vec<_> = (0..WRITERS).map(writer).collect();

    for _ in 0..trials::count(2, 20) {
        let mut victims = ["relay", "relay", "both relays", "leader", "database"];
        rng.shuffle(&mut victims);
        for victim in victims {
            // Every kill hits a system that is at work.
            let enough = store.created_total("mail").await + rng.usize(20..80);
            let has_progressed = async || store.created_total("mail").await >= enough;
            until("more tasks exist", has_progressed).await;
            match victim {
                "relay" => relays[rng.usize(..2)] = start(&postgres),
                "both relays" => relays.fill_with(|| start(&postgres)),
                "database" => postgres.restart().await,
                _ => {
                    let leader = members.leader().await.unwrap();
                    members.kill(leader);
                    members.start(leader).unwrap();
                    members.until_ready(leader).await.unwrap();
                }
            }
        }
    }
    stop.cancel();
    futures::future::try_join_all(writers).await.unwrap();
    postgres.until_rows(0, "sent_at IS NULL").await;

    let committed = BTreeSet::from_iter(postgres.sql("SELECT id FROM orders").await);
    assert_eq!(store.ids("mail").await, committed);
    assert_eq!(store.created_total("mail").await, committed.len());
}

#[tokio::test]
#[ignore = "cargo verify outbox"]
async fn a_crash_before_rows_are_marked_repeats_no_task_even_if_it_is_gone() {
    let (store, postgres) = (Store::dev(), Postgres::start().await);
    let rows = postgres.insert("mail", "'{}'", 10).await;
    // The relay can read locked rows, but not mark them.
    let locker = connect(&postgres.url()).await.unwrap();
    let lock = "BEGIN; SELECT FROM taskstore_outbox FOR UPDATE";
    locker.batch_execute(lock).await.unwrap();
    let relay = Relay::start(&postgres, &store, &[]);
    let waiting = |select| format!("SELECT {select} FROM pg_locks WHERE NOT granted");
    let waiters = async || postgres.sql(&waiting("pid")).await.len();
    until("the relay waits", async || waiters().await == 1).await;
    drop(relay);
    postgres.sql(&waiting("pg_terminate_backend(pid)")).await;
    until("its session has ended", async || waiters().await == 0).await;
    locker.batch_execute("ROLLBACK").await.unwrap();
    postgres.until_rows(10, "sent_at IS NULL").await;
    assert_eq!(store.ids("mail").await, BTreeSet::from_iter(rows.clone()));

    store.delete(rows).await;
    let later = postgres.insert("mail", "'{}'", 1).await;
    let _relay = Relay::start(&postgres, &store, &[]);
    postgres.until_rows(11, "sent_at IS NOT NULL").await;
    assert_eq!(store.ids("mail").await, BTreeSet::from_iter(later));
}

#[tokio::test]
#[ignore = "cargo verify outbox"]
async fn marks_survive_a_crash_of_a_database_that_commits_asynchronously() {
    let (store, mut postgres) = (Store::dev(), Postgres::start().await);
    postgres.insert("mail", "'{}'", 3).await;
    let settings = "synchronous_commit = off\nwal_writer_delay = 10s\n";
    postgres.write("postgresql.auto.conf", settings);
    postgres.restart().await;
    let relay = Relay::start(&postgres, &store, &[]);
    relay.until_metric("sent_total", |sent| sent == 3.0).await;
    drop(relay);
    postgres.restart().await;
    let marked = "SELECT count(sent_at) FROM taskstore_outbox";
    assert_eq!(postgres.sql(marked).await, ["3"]);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "cargo verify outbox"]
async fn resend_repeats_exactly_the_tasks_that_a_restore_lost() {
    let ((original, members), postgres) = (cluster().await, Postgres::start().await);
    let bucket = cluster::Bucket::new_in(&std::env::temp_dir()).unwrap();
    let relay = Relay::start(&postgres, &original, &[]);
    let mut rows = postgres.insert("mail", "'{}'", 20).await;
    postgres.until_drained().await;
    // A follower may not have applied the tasks yet.
    let mut backups = 0;
    until("a backup has the tasks", async || {
        backups += 1;
        let name = format!("backup-{backups}");
        let backup = members.back_up(0, bucket.backup(&name)).await;
        backup.is_ok_and(|(_, facts)| facts.tasks == 20)
    })
    .await;
    let lost = postgres.insert("mail", "'{}'", 30).await;
    postgres.until_drained().await;
    drop((relay, members));

    let store = Store::restored(&bucket);
    assert_eq!(store.ids("mail").await, BTreeSet::from_iter(rows.clone()));
    store.delete(rows).await;
    let _relay = Relay::start(&postgres, &store, &[]);
    let is_lost = "error = 'LOST_IN_RESTORE' AND sent_at IS NULL";
    postgres.until_rows(30, is_lost).await;
    rows = postgres.insert("mail", "'{}'", 5).await;
    postgres.until_drained().await;
    assert_eq!(store.ids("mail").await, BTreeSet::from_iter(rows.clone()));

    // A paused relay reported the same rows under a lost revision. The surviving revision must win.
    let lost_revision = "(SELECT revision FROM taskstore_outbox WHERE seq = 21)";
    let report = format!("UPDATE taskstore_outbox SET revision = {lost_revision} WHERE seq > 50");
    postgres.sql(&report).await;
    let has_survived = format!("sent_at IS NOT NULL AND revision > {lost_revision}");
    postgres.until_rows(5, &has_survived).await;

    // A paused relay marked one lost row late, and all sent rows expire. Cleanup must spare that one.
    let expire = "UPDATE taskstore_outbox SET sent_at = now() - interval '2 hours', error = NULL
                  WHERE sent_at IS NOT NULL OR seq = 21";
    postgres.sql(expire).await;
    postgres.until_rows(0, "sent_at IS NOT NULL").await;
    postgres.until_rows(30, is_lost).await;

    let mut resend = Command::new(RELAY);
    resend.args(["resend", "--database-url-file"]);
    assert_eq!(
        stdout(resend.arg(postgres.url_file())),
        "rows to resend: 30\n"
    );
    postgres.until_rows(30, "sent_at IS NOT NULL").await;
    rows.extend(lost);
    assert_eq!(store.ids("mail").await, BTreeSet::from_iter(rows));
}
