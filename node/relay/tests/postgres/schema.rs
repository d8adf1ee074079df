//! The migration, and the checks on insert.

use std::process::Command;

use serde_json::json;
use server::protocol::{self, Kind};
use tokio_postgres::error::SqlState;

use crate::support::{FIRST_SCHEMA, Postgres, RELAY, Relay, Store, connect, stdout};

fn migration(table: &str) -> String {
    stdout(Command::new(RELAY).args(["schema", "--table", table]))
}

#[tokio::test]
#[ignore = "cargo verify outbox"]
async fn the_migration_is_repeatable_on_new_and_old_tables() {
    let postgres = Postgres::with_schema("CREATE SCHEMA shop").await;
    let longest = format!("shop.{}", "t".repeat(63));
    for (table, is_old) in [
        ("fresh", false),
        ("taskstore_outbox", true),
        (&longest, true),
    ] {
        if is_old {
            let schema = FIRST_SCHEMA.replace("taskstore_outbox", table);
            postgres.sql(&schema).await;
        }
        postgres.sql(&migration(table).repeat(2)).await;
        let counts = format!(
            "SELECT count(*) FROM pg_index WHERE indrelid = '{table}'::regclass;
             SELECT count(*) FROM pg_trigger WHERE tgrelid = '{table}'::regclass"
        );
        assert_eq!(postgres.sql(&counts).await, ["5", "1"], "{table}");
    }
}

#[tokio::test]
#[ignore = "cargo verify outbox"]
async fn a_repeated_migration_does_not_wait_for_open_transactions() {
    let postgres = Postgres::with_schema(&migration("taskstore_outbox")).await;
    let open = connect(&postgres.url()).await.unwrap();
    let insert = "BEGIN; INSERT INTO taskstore_outbox (queue, task) VALUES ('mail', '{}')";
    open.batch_execute(insert).await.unwrap();
    // Inserts would queue behind a migration that waits for its lock.
    postgres
        .sql(&format!(
            "SET lock_timeout = '1s'; {}",
            migration("taskstore_outbox")
        ))
        .await;
}

/// Returns tasks, each with the start of its error, or "" if it is valid.
fn tasks() -> Vec<(String, String)> {
    #[rustfmt::skip]
    let written = [
        (r#""{\"json\": 1}""#, "task must be a JSON object"),
        (r#"{"order": 7}"#, r#"task.order is an unknown field. The payload goes in "json""#),
        (r#"{"delay_ms": 1000}"#, "task.delay_ms is an unknown field"),
        (r#"{"id": 7}"#, "task.id must be a string"),
        (r#"{"group": 7}"#, "task.group must be a string"),
        (r#"{"not_before_ms": 1700000000000.5}"#, "task.not_before_ms must be a Unix time"),
        (r#"{"not_before_ms": 1700000000}"#, "task.not_before_ms must be a Unix time"),
        (r#"{"expires_ms": "2030-01-01"}"#, "task.expires_ms must be a Unix time"),
        (r#"{"lease_ms": 100.5}"#, "task.lease_ms must be a non-negative integer"),
        (r#"{"payload": "two words"}"#, "task.payload must be Base64"),
        (r#"{"labels": ["a,b"]}"#, "task.labels must"),
        (r#"{"labels": [7]}"#, "task.labels must"),
        (r#"{"parent": "p"}"#, "task.parent is not supported"),
        (r#"{"notBeforeMs": 1.7e12, "priority": "3", "max_attempts": 3.0, "lease_ms": 0}"#, ""),
        (r#"{"json": ["\u0000", "\ud83e\udd80", "\\u0000", "é"], "\u006bind": "\u00e9"}"#, ""),
        (r#"{"payload": "-_8", "unique_key": "k", "replace": "true", "parent": ""}"#, ""),
    ];
    let mut tasks = Vec::from(written.map(|(task, error)| (task.to_owned(), error.to_owned())));
    let mut add = |name: &str, valid, invalid| {
        tasks.push((json!({name: valid}).to_string(), String::new()));
        tasks.push((json!({name: invalid}).to_string(), format!("task.{name} ")));
    };
    let text = |bytes| json!("A".repeat(bytes));
    add("json", text((1 << 20) - 2), text((1 << 20) - 1));
    // The SQL repeats the protocol's fields and size limits.
    let fields = protocol::message("NewTask").fields.iter();
    for field in fields.filter(|field| field.name != "delay_ms") {
        for name in [field.name, field.camel_name] {
            add(name, json!(null), json!({}));
        }
        for (bound, limit) in field.bounds.iter().filter(|(bound, _)| *bound != "maximum") {
            let value = |size: usize| match (*bound, &field.kind) {
                ("maxItems", _) => json!(vec!["a"; size]),
                ("maxLength", _) if field.is_list => json!([text(size)]),
                // The limit includes the padding.
                ("maxLength", Kind::Bytes { .. }) => text(size - 2),
                _ => text(size),
            };
            let limit = *limit as usize;
            add(field.name, value(limit), value(limit + 1));
        }
    }
    tasks
}

#[tokio::test]
#[ignore = "cargo verify outbox"]
async fn the_table_and_the_store_agree_on_invalid_rows() {
    let (store, postgres) = (Store::dev(), Postgres::with_schema(FIRST_SCHEMA).await);
    let (client, tasks) = (connect(&postgres.url()).await.unwrap(), tasks());
    let insert = async |queue: &str, task: &str| {
        let sql = "INSERT INTO taskstore_outbox (queue, task) VALUES ($1, $2::text::json)";
        let error = client.execute(sql, &[&queue, &task]).await.err()?;
        assert_eq!(error.code(), Some(&SqlState::CHECK_VIOLATION), "{error:?}");
        Some(error.as_db_error()?.message().to_owned())
    };
    for (task, _) in &tasks {
        assert_eq!(insert("mail", task).await, None);
    }
    postgres.sql(&migration("taskstore_outbox")).await;
    let relay = Relay::start(&postgres, &store, &[]);
    postgres.until_drained().await;
    drop(relay);
    let errors = postgres.sql("SELECT coalesce(error, '') FROM taskstore_outbox ORDER BY seq");
    for ((task, expected), late) in tasks.iter().zip(errors.await) {
        assert_eq!(late.is_empty(), expected.is_empty(), "{task:.99}: {late}");
        let early = insert("mail", task).await.unwrap_or_default();
        assert_eq!(early.is_empty(), expected.is_empty(), "{task:.99}: {early}");
        assert!(early.starts_with(expected), "{early}");
    }
    for queue in ["", "no spaces", ".a", "é", &"q".repeat(64)] {
        assert!(insert(queue, "{}").await.unwrap().starts_with("queue must"));
    }
}
