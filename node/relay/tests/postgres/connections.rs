//! TLS, permissions and outages, towards the database and the store.

use std::fs;
use std::process::Command;

use raft::certs::Authority;

use crate::support::{Postgres, RELAY, Relay, Store};

const ROLE: &str =
    "SET password_encryption = 'scram-sha-256'; CREATE ROLE relay LOGIN PASSWORD 'hunter2';
                    GRANT SELECT, UPDATE, DELETE ON taskstore_outbox TO relay";
const HBA: &str = "host all postgres all trust\nhostssl all relay all scram-sha-256\n";

#[tokio::test]
#[ignore = "cargo verify outbox"]
async fn the_url_selects_tls_verification_and_is_reread() {
    let (store, mut postgres) = (Store::dev(), Postgres::start().await);
    let [authority, other] = ["one", "other"].map(|name| Authority::new(name).unwrap());
    let server = authority.issue(vec!["db.test".into()]).unwrap();
    postgres.sql(ROLE).await;
    postgres.write("server.crt", &server.certificate_pem);
    postgres.write("server.key", &server.key_pem);
    postgres.write("pg_hba.conf", HBA);
    postgres.write("postgresql.auto.conf", "ssl = on\n");
    let root = |name, authority: &Authority| {
        let file = postgres.write(name, &authority.ca_pem());
        format!("sslrootcert={}", file.display())
    };
    let (root, other) = (root("ca.crt", &authority), root("other.crt", &other));
    postgres.restart().await;
    let set_url = |credentials, host, query: &str| {
        let url = postgres.url_for(credentials, host, query);
        fs::write(postgres.url_file(), url).unwrap();
    };

    #[rustfmt::skip]
    let cases = [
        ("db.test", format!("sslmode=verify-full&channel_binding=require&{root}"), ""),
        ("wrong.test", format!("sslmode=verify-full&{root}"), "not valid for name"),
        ("wrong.test", format!("sslmode=verify-ca&{root}"), ""),
        ("db.test", format!("sslmode=verify-ca&{other}"), "invalid peer certificate"),
        ("db.test", format!("sslmode=require&{other}"), "invalid peer certificate"),
        ("db.test", "sslmode=verify-full".into(), "invalid peer certificate"),
        ("wrong.test", "sslmode=require".into(), ""),
        ("wrong.test", String::new(), ""),
        ("db.test", "sslmode=disable".into(), "pg_hba.conf"),
    ];
    for (host, query, problem) in cases {
        set_url("relay:hunter2", host, &query);
        let mut resend = Command::new(RELAY);
        resend.args(["resend", "--database-url-file"]);
        let output = resend.arg(postgres.url_file()).output().unwrap();
        let error = String::from_utf8_lossy(&output.stderr);
        assert_eq!(
            output.status.success(),
            problem.is_empty(),
            "{query}: {error}"
        );
        assert!(error.contains(problem), "{query}: {error}");
    }

    postgres.insert("mail", "'{}'", 1).await;
    set_url("relay:hunter1", "db.test", "");
    let mut relay = Relay::start(&postgres, &store, &["--keep=0s"]);
    relay.until_logged("password authentication failed").await;
    relay.until_metric("database_up", |up| up == 0.0).await;
    set_url("relay:hunter2", "db.test", "");
    postgres.until_rows(0, "true").await;
    relay.until_metric("database_up", |up| up == 1.0).await;
    assert_eq!(store.ids("mail").await.len(), 1);
    assert!(relay.terminate().success());
    assert!(!relay.log().contains("hunter"), "{}", relay.log());
}

#[tokio::test]
#[ignore = "cargo verify outbox"]
async fn rows_of_a_forbidden_queue_wait_and_show_in_the_metrics() {
    let rules = "[{to: [{token: relay}], may: [Create], queues: [mail]},
                  {to: [{token: relay}], may: [Read, Write], keys: [outbox/shop]}]";
    let (store, postgres) = (Store::with_rules(rules), Postgres::start().await);
    let token = store.dir().join("tokens/relay");
    postgres.insert("payroll", "'{}'", 3).await;
    let age = "UPDATE taskstore_outbox SET created_at = now() - interval '1 hour'";
    postgres.sql(age).await;
    postgres.insert("mail", "'{}'", 5).await;
    let flag = format!("--token-file={}", token.display());
    let relay = Relay::start(&postgres, &store, &[&flag]);
    postgres.until_rows(5, "sent_at IS NOT NULL").await;
    relay.until_logged("NOT_ALLOWED").await;

    drop(store);
    let is_an_hour = |seconds| seconds >= 3_600.0;
    relay
        .until_metric("oldest_unsent_seconds", is_an_hour)
        .await;
    let waits = "queue = 'payroll' AND sent_at IS NULL AND error IS NULL";
    postgres.until_rows(3, waits).await;
}
