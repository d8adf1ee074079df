//! TLS, permissions and outages, towards the database and the store.

use std::fs;

use raft::certs::Authority;
use tokio::io::copy_bidirectional;
use tokio::net::{TcpListener, TcpStream};

use crate::support::{Postgres, Relay, Store, connect, until};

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
        postgres.check_url(
            &postgres.url_for("relay:hunter2", host, &query),
            &[],
            problem,
        );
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

#[tokio::test]
#[ignore = "cargo verify outbox"]
async fn urls_of_psql_prisma_and_supabase_work() {
    let postgres = Postgres::start().await;
    let check =
        |query, problem| postgres.check_url(&format!("{}?{query}", postgres.url()), &[], problem);
    for query in [
        "sslmode=allow&target_session_attrs=primary&gssencmode=disable",
        "client_encoding=UTF8&keepalives_count=3",
        "schema=public&pgbouncer=true&connection_limit=1&pool_timeout=5",
        "supa=base-pooler.x",
    ] {
        check(query, "");
    }
    check("ssl=true", "server does not support TLS");
    let without_user = postgres.url().replace("postgres@", "");
    postgres.check_url(&without_user, &[("USER", "postgres")], "");
    let (host, port) = (postgres.address.to_string(), Postgres::PORT.to_string());
    let variables = [("PGUSER", "postgres"), ("PGHOST", &host), ("PGPORT", &port)];
    postgres.check_url("postgresql:///postgres", &variables, "");

    let relocate = r#"CREATE SCHEMA "My Shop"; ALTER TABLE taskstore_outbox SET SCHEMA "My Shop""#;
    postgres.sql(relocate).await;
    check("schema=My%20Shop", "");
    check("schema=public", "does not exist");
}

#[tokio::test]
#[ignore = "cargo verify outbox"]
async fn row_level_security_is_an_error_unless_it_allows_every_row() {
    const PROBLEM: &str = "row-level security";
    let (store, postgres) = (Store::dev(), Postgres::start().await);
    let url = postgres.url_for("relay", "db.test", "");
    postgres.sql(ROLE).await;
    #[rustfmt::skip]
    let changes = [
        ("ALTER TABLE taskstore_outbox ENABLE ROW LEVEL SECURITY", PROBLEM),
        ("CREATE POLICY a ON taskstore_outbox TO postgres USING (true)", PROBLEM),
        ("CREATE POLICY b ON taskstore_outbox USING (queue = 'other')", PROBLEM),
        ("CREATE POLICY c ON taskstore_outbox FOR SELECT USING (true)", PROBLEM),
        ("CREATE POLICY d ON taskstore_outbox TO relay USING (true)", ""),
        ("CREATE POLICY e ON taskstore_outbox AS RESTRICTIVE USING (false)", PROBLEM),
    ];
    for (change, problem) in changes {
        postgres.sql(change).await;
        postgres.check_url(&url, &[], problem);
    }
    postgres.insert("mail", "'{}'", 1).await;
    let relay = Relay::start(&postgres, &store, &[]);
    relay.until_logged(PROBLEM).await;
    relay.until_metric("database_up", |up| up == 0.0).await;
    postgres.sql("ALTER ROLE relay BYPASSRLS").await;
    postgres.until_rows(1, "sent_at IS NOT NULL").await;
}

#[tokio::test]
#[ignore = "cargo verify outbox"]
async fn a_scrape_of_a_locked_table_leaves_no_backend() {
    let (store, postgres) = (Store::dev(), Postgres::start().await);
    let relay = Relay::start(&postgres, &store, &[]);
    relay.until_metric("database_up", |up| up == 1.0).await;
    let locker = connect(&postgres.url()).await.unwrap();
    let lock = "BEGIN; LOCK taskstore_outbox";
    locker.batch_execute(lock).await.unwrap();
    relay.until_metric("database_up", |up| up == 0.0).await;
    let backends = "SELECT pid FROM pg_stat_activity WHERE application_name = 'taskstore-relay'";
    let is_released = async || postgres.sql(backends).await.len() <= 1;
    until("only the relay loop has a backend", is_released).await;
}

#[tokio::test]
#[ignore = "cargo verify outbox"]
async fn the_relay_reconnects_when_a_proxy_loses_its_server() {
    let (store, postgres) = (Store::dev(), Postgres::start().await);
    let proxy = TcpListener::bind((postgres.address, 0)).await.unwrap();
    let url = format!("postgresql://postgres@{}", proxy.local_addr().unwrap());
    fs::write(postgres.url_file(), url).unwrap();
    let relay = Relay::start(&postgres, &store, &[]);
    let (mut client, _) = proxy.accept().await.unwrap();
    let mut server = TcpStream::connect((postgres.address, Postgres::PORT))
        .await
        .unwrap();
    postgres.insert("mail", "'{}'", 1).await;
    tokio::select! {
        ended = copy_bidirectional(&mut client, &mut server) => panic!("{ended:?}"),
        () = postgres.until_drained() => drop(server),
    }
    // The relay's connection stays open, but gets no more responses.
    fs::write(postgres.url_file(), postgres.url()).unwrap();
    postgres.insert("mail", "'{}'", 1).await;
    relay.until_logged("database request timed out").await;
    postgres.until_drained().await;
}
