//! Runs the examples of docs/outbox.md, with our clients and the real psycopg, Django, node-postgres and pgx.

#[path = "../../../../e2e/src/docs.rs"]
mod docs;

use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::{env, fs};

use raft::loopback::own_address;

use crate::support::{Postgres, RELAY, Store, stdout, taskstore};

const PAGE: &str = include_str!("../../../../docs/outbox.md");
const CLIENTS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../clients");
/// Calls the examples of each language, and waits for the relay. The mode of pgx is the usual one with PgBouncer.
const ENQUEUE: &str = r#"
python3 orders.py
DJANGO_SETTINGS_MODULE=settings python3 -c 'import shop; shop.place_order(11)'
node orders.mjs
go run main.go orders.go "$DATABASE_URL?default_query_exec_mode=simple_protocol"
while psql "$DATABASE_URL" -Atc "SELECT id FROM taskstore_outbox WHERE sent_at IS NULL" | grep -q .; do sleep 0.1; done
"#;
/// Go compiles its driver on the first run.
const TIMEOUT_SECONDS: &str = "600";

#[tokio::test]
#[ignore = "cargo verify outbox"]
async fn the_examples_work() {
    let (store, postgres) = (Store::dev(), Postgres::with_schema("").await);
    // Waits until the store is ready.
    store.ids("mail").await;
    let provided = |name| PathBuf::from(env::var_os(name).expect("`cargo verify outbox` sets it"));
    let (libraries, dir) = (provided("TASKSTORE_OUTBOX_LIBRARIES"), store.dir());
    let modules = dir.join("node_modules");
    fs::create_dir(&modules).unwrap();
    symlink(libraries.join("node_modules/pg"), modules.join("pg")).unwrap();
    symlink(provided("TASKSTORE_NPM_PACKAGE"), modules.join("taskstore")).unwrap();
    for name in ["go.mod", "go.sum"] {
        fs::copy(libraries.join(name), dir.join(name)).unwrap();
    }
    let mut go = Command::new("go");
    go.args(["mod", "edit", "-require=taskstore.dev/go@v0.0.0"]);
    go.arg(format!("-replace=taskstore.dev/go={CLIENTS}/go"));
    stdout(go.current_dir(dir));
    let script = docs::script(PAGE, docs::Target::Outbox).unwrap().unwrap();
    let run = format!("taskstore-relay run --listen-ip {}", own_address());
    let changes = [
        ("taskstore-relay run", run),
        ("postgresql://localhost/shop", postgres.url()),
    ];
    let script = docs::rewritten(&script, &changes) + ENQUEUE;
    fs::write(dir.join("page.sh"), script).unwrap();
    fs::write(dir.join("main.go"), include_str!("manual.go")).unwrap();
    fs::write(dir.join("settings.py"), settings(&postgres)).unwrap();

    let binaries = [Path::new(RELAY), &taskstore()].map(|it| it.parent().unwrap().to_owned());
    let inherited = env::var_os("PATH").unwrap_or_default();
    let path = env::join_paths(binaries.into_iter().chain(env::split_paths(&inherited)));
    let python_path = format!("{}/python:{CLIENTS}/python/src", libraries.display());
    let mut bash = Command::new("timeout");
    bash.args(["--kill-after=5", TIMEOUT_SECONDS, "bash", "-x", "page.sh"])
        .current_dir(dir)
        .envs(store.environment.clone())
        .env("PATH", path.unwrap())
        .env("PYTHONPATH", python_path)
        .env("PYTHONDONTWRITEBYTECODE", "1")
        .env("CGO_ENABLED", "0")
        .stdin(Stdio::null());
    stdout(&mut bash);

    let tasks = store.tasks("mail").await;
    let order = |payload: &[u8]| serde_json::from_slice::<serde_json::Value>(payload).unwrap();
    let orders = tasks
        .iter()
        .map(|task| order(&task.payload)["order"].as_u64());
    let mut orders: Vec<u64> = orders.flatten().collect();
    orders.sort_unstable();
    assert_eq!(orders, [7, 7, 8, 9, 10, 11]);
    let delayed = tasks.iter().filter(|task| task.not_before_ms > 0);
    assert_eq!(delayed.count(), 4);
    assert!(tasks.iter().any(|task| !task.traceparent.is_empty()));
}

fn settings(postgres: &Postgres) -> String {
    let (host, port) = (postgres.address, Postgres::PORT);
    format!(
        "DATABASES = {{'default': {{'ENGINE': 'django.db.backends.postgresql', 'NAME': 'postgres', \
         'USER': 'postgres', 'HOST': '{host}', 'PORT': {port}}}}}\n"
    )
}
