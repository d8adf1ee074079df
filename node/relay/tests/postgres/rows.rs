//! What becomes of valid, invalid, duplicate and late rows.

use std::collections::BTreeSet;

use crate::support::{FIRST_SCHEMA, Postgres, Relay, Store, connect, until};

#[tokio::test]
#[ignore = "cargo verify outbox"]
async fn an_invalid_row_gets_its_error_and_blocks_no_other() {
    let (store, postgres) = (Store::dev(), Postgres::with_schema(FIRST_SCHEMA).await);
    let payload = |bytes: usize| format!("json_build_object('json', repeat('x', {bytes}))");
    #[rustfmt::skip]
    let invalid = [
        ("mail", "'[1]'", "INVALID_FIELD: "),
        ("mail", r#"'{"priorty": 1}'"#, "INVALID_FIELD: priorty "),
        ("mail", r#"'{"a\u0000é": 1}'"#, "INVALID_FIELD: a"),
        ("mail", r#"'{"priority": 10}'"#, "INVALID_FIELD: priority "),
        ("mail", r#"'{"parent": "p"}'"#, "INVALID_FIELD: parent "),
        ("mail", r#"'{"id": "018cc251-f400-7000-8000-000000000000"}'"#, "ID_TOO_OLD: id "),
        ("mail", &payload(1 << 20), "TOO_LARGE: payload "),
        ("mail", &payload(9 << 20), "TOO_LARGE: task must be at most 2097152 bytes"),
        ("no spaces", "'{}'", "INVALID_FIELD: queue "),
    ];
    // Together, the largest valid payloads exceed a transaction.
    let mut valid = postgres.insert("mail", &payload((1 << 20) - 2), 4).await;
    for (queue, task, _) in invalid {
        postgres.insert(queue, task, 1).await;
        valid.extend(postgres.insert("mail", "'{}'", 7).await);
    }
    let relay = Relay::start(&postgres, &store, &[]);
    postgres.until_drained().await;
    assert_eq!(store.ids("mail").await, BTreeSet::from_iter(valid.clone()));
    let errors = "SELECT error FROM taskstore_outbox WHERE sent_at IS NULL ORDER BY seq";
    let errors = postgres.sql(errors).await;
    assert_eq!(errors.len(), invalid.len());
    for (error, (_, _, expected)) in errors.iter().zip(invalid) {
        assert!(error.starts_with(expected), "{errors:#?}");
    }
    let failed = invalid.len() as f64;
    relay.until_metric("failed_rows", |it| it == failed).await;

    let fix = "UPDATE taskstore_outbox SET queue = 'mail', task = '{}', error = NULL WHERE error IS NOT NULL";
    postgres.sql(fix).await;
    postgres.until_rows(0, "sent_at IS NULL").await;
    assert_eq!(store.ids("mail").await.len(), valid.len() + invalid.len());
}

#[tokio::test]
#[ignore = "cargo verify outbox"]
async fn a_taken_id_is_an_error_unless_the_task_is_the_same() {
    let (store, postgres) = (Store::dev(), Postgres::start().await);
    for (queue, payload) in [
        ("invoices", 1),
        ("shipping", 1),
        ("invoices", 2),
        ("invoices", 1),
    ] {
        let task = format!("json_build_object('id', 'order-7', 'json', {payload})");
        postgres.insert(queue, &task, 2).await;
    }
    let relay = Relay::start(&postgres, &store, &[]);
    postgres.until_drained().await;
    let errors =
        postgres.sql("SELECT split_part(error, ':', 1) FROM taskstore_outbox ORDER BY seq");
    let expected = ["NULL", "DUPLICATE", "DUPLICATE", "NULL"].map(|error| [error; 2]);
    assert_eq!(errors.await, expected.as_flattened());
    relay.until_logged("DUPLICATE").await;
    assert_eq!(store.payloads("invoices").await, [1]);
}

#[tokio::test]
#[ignore = "cargo verify outbox"]
async fn a_repeated_insert_with_a_delay_is_the_same_task() {
    let (store, postgres) = (Store::dev(), Postgres::start().await);
    let later = "(extract(epoch FROM clock_timestamp()) * 1000)::bigint + 60000";
    for again in 0..2 {
        let task =
            format!("json_build_object('id', 'reminder-7', 'not_before_ms', {later} + {again})");
        postgres.insert("mail", &task, 1).await;
    }
    let _relay = Relay::start(&postgres, &store, &[]);
    postgres.until_drained().await;
    assert_eq!(
        postgres.sql("SELECT error FROM taskstore_outbox").await,
        ["NULL"; 2]
    );
}

#[tokio::test]
#[ignore = "cargo verify outbox"]
async fn repeated_unique_keys_share_a_transaction() {
    let (store, postgres) = (Store::dev(), Postgres::start().await);
    for (queue, replace) in [("first", false), ("last", true)] {
        let task = format!(
            "json_build_object('json', n, 'unique_key', 'k' || n % 2, 'replace', {replace})"
        );
        postgres.insert(queue, &task, 1_000).await;
    }
    let _relay = Relay::start(&postgres, &store, &[]);
    postgres.until_rows(2_000, "sent_at IS NOT NULL").await;
    let transactions = postgres.sql("SELECT count(DISTINCT revision) FROM taskstore_outbox");
    assert_eq!(transactions.await, ["4"]);
    assert_eq!(store.payloads("first").await, [1, 2]);
    assert_eq!(store.payloads("last").await, [999, 1_000]);

    // A row that the store rejects neither holds a key nor replaces a task.
    let task = "json_build_object('json', n, 'unique_key', 'k', 'replace', n = 3, 'id', (ARRAY['.', 'a', '..'])[n])";
    postgres.insert("mixed", task, 3).await;
    postgres.until_rows(2, "error IS NOT NULL").await;
    assert_eq!(store.payloads("mixed").await, [2]);
}

#[tokio::test]
#[ignore = "cargo verify outbox"]
async fn rows_that_cannot_be_batched_let_other_queues_go_first() {
    let (store, postgres) = (Store::dev(), Postgres::start().await);
    let same_id = "json_build_object('id', 'x', 'json', n)";
    postgres.insert("ids", same_id, 2_000).await;
    let mixed = "json_build_object('unique_key', 'k', 'unique_running', n % 2 = 0, 'json', repeat('x', 3000))";
    postgres.insert("keys", mixed, 2_000).await;
    postgres.insert("urgent", "'{}'", 1).await;
    let _relay = Relay::start(&postgres, &store, &[]);
    postgres
        .until_rows(1, "queue = 'urgent' AND sent_at IS NOT NULL")
        .await;
    let pending =
        "SELECT DISTINCT queue FROM taskstore_outbox WHERE sent_at IS NULL AND error IS NULL";
    assert_eq!(postgres.sql(pending).await.len(), 2);
    postgres
        .until_rows(1, "seq = 20 AND error IS NOT NULL")
        .await;
}

#[tokio::test]
#[ignore = "cargo verify outbox"]
async fn polls_do_not_read_the_backlog_of_a_full_queue() {
    const BACKLOG: usize = 20_000;
    let (store, postgres) = (Store::dev(), Postgres::start().await);
    store.limit_length("full", 1).await;
    postgres.insert("full", "'{}'", BACKLOG).await;
    postgres.sql("ANALYZE").await;
    let relay = Relay::start(&postgres, &store, &[]);
    for sent in 1..=3 {
        postgres.insert("other", "'{}'", 1).await;
        until("it is sent", async || {
            store.ids("other").await.len() == sent
        })
        .await;
    }
    // A backend reports its statistics when it exits.
    drop(relay);
    let read = "SELECT seq_tup_read + idx_tup_fetch FROM pg_stat_user_tables WHERE n_tup_upd >= 3";
    until("they are reported", async || {
        !postgres.sql(read).await.is_empty()
    })
    .await;
    let read: usize = postgres.sql(read).await[0].parse().unwrap();
    assert!(read < BACKLOG, "{read} rows were read");
}

#[tokio::test]
#[ignore = "cargo verify outbox"]
async fn a_late_commit_is_sent_late() {
    let (store, postgres) = (Store::dev(), Postgres::start().await);
    let slow = connect(&postgres.url()).await.unwrap();
    let insert =
        r#"BEGIN; INSERT INTO taskstore_outbox (queue, task) VALUES ('mail', '{"id": "late"}')"#;
    slow.batch_execute(insert).await.unwrap();
    let early = postgres.insert("mail", "'{}'", 1).await;
    let _relay = Relay::start(&postgres, &store, &[]);
    postgres.until_drained().await;
    assert_eq!(store.claim("mail").await, early);
    slow.batch_execute("COMMIT").await.unwrap();
    postgres.until_drained().await;
    assert_eq!(store.claim("mail").await, ["late"]);
}

#[tokio::test]
#[ignore = "cargo verify outbox"]
async fn a_backlog_drains_in_order_through_a_short_queue_and_blocks_no_other() {
    let (store, postgres) = (Store::dev(), Postgres::start().await);
    store.limit_length("short", 50).await;
    let rows = postgres.insert("short", "'{}'", 600).await;
    postgres.insert("other", "'{}'", 10).await;
    let _relay = Relay::start(&postgres, &store, &[]);
    postgres.until_rows(60, "sent_at IS NOT NULL").await;
    assert_eq!(store.ids("other").await.len(), 10);
    let mut claimed = Vec::new();
    until("all tasks were claimed", async || {
        let ids = store.claim("short").await;
        claimed.extend(ids.clone());
        store.delete(ids).await;
        claimed.len() >= rows.len()
    })
    .await;
    assert_eq!(claimed, rows);
}

#[tokio::test]
#[ignore = "cargo verify outbox"]
async fn only_sent_rows_are_deleted_after_their_retention() {
    let (store, postgres) = (Store::dev(), Postgres::start().await);
    postgres.insert("mail", "'{}'", 6_000).await;
    let age = "UPDATE taskstore_outbox SET created_at = now() - interval '3 days', revision = 1,
               sent_at = now() - interval '25 hours' + (seq <= 2)::int * interval '2 hours';
               INSERT INTO taskstore_outbox (queue, task, created_at) VALUES ('mail', '{\"id\": \".\"}', now() - interval '3 days')";
    postgres.sql(age).await;
    let _relay = Relay::start(&postgres, &store, &["--keep=1d"]);
    postgres.until_rows(3, "true").await;
    let kept = postgres.sql("SELECT seq FROM taskstore_outbox ORDER BY seq");
    assert_eq!(kept.await, ["1", "2", "6001"]);
}
