//! Runs the examples of docs/outbox.md, with the real Django, node-postgres and pgx.

#[path = "../../../../e2e/src/docs.rs"]
mod docs;

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::{env, fs};

use raft::loopback::own_address;

use crate::support::{Postgres, RELAY, Store, stdout, taskstore};

const PAGE: &str = include_str!("../../../../docs/outbox.md");
/// Go compiles its driver on the first run.
const TIMEOUT_SECONDS: &str = "600";

#[tokio::test]
#[ignore = "cargo verify outbox"]
async fn the_examples_work() {
    let (store, postgres) = (Store::dev(), Postgres::start().await);
    postgres.sql("DROP TABLE taskstore_outbox").await;
    // Waits until the store is ready.
    store.ids("mail").await;
    let libraries = env::var_os("TASKSTORE_OUTBOX_LIBRARIES");
    let libraries = PathBuf::from(libraries.expect("`cargo verify outbox` installs the libraries"));
    let dir = store.dir();
    std::os::unix::fs::symlink(libraries.join("node_modules"), dir.join("node_modules")).unwrap();
    for name in ["go.mod", "go.sum"] {
        fs::copy(libraries.join(name), dir.join(name)).unwrap();
    }
    let script = docs::script(PAGE, docs::Target::Outbox).unwrap().unwrap();
    let run = format!("taskstore-relay run --listen-ip {}", own_address());
    let script = docs::rewritten(&script, &[("taskstore-relay run", run)]);
    fs::write(dir.join("page.sh"), script).unwrap();
    fs::write(dir.join("settings.py"), settings(&postgres)).unwrap();

    let binaries = [Path::new(RELAY), &taskstore()].map(|it| it.parent().unwrap().to_owned());
    let inherited = env::var_os("PATH").unwrap_or_default();
    let path = env::join_paths(binaries.into_iter().chain(env::split_paths(&inherited)));
    let mut bash = Command::new("timeout");
    bash.args(["--kill-after=5", TIMEOUT_SECONDS, "bash", "-x", "page.sh"])
        .current_dir(dir)
        .envs(store.environment.clone())
        .env("PATH", path.unwrap())
        .env("DATABASE_URL", postgres.url())
        .env("DJANGO_SETTINGS_MODULE", "settings")
        .env("PYTHONPATH", libraries.join("python"))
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
    assert_eq!(orders, [7, 8, 9, 10]);
}

fn settings(postgres: &Postgres) -> String {
    let (host, port) = (postgres.address, Postgres::PORT);
    format!(
        "DATABASES = {{'default': {{'ENGINE': 'django.db.backends.postgresql', 'NAME': 'postgres', \
         'USER': 'postgres', 'HOST': '{host}', 'PORT': {port}}}}}\n"
    )
}

#[test]
fn the_page_shows_the_current_schema() {
    let schema = stdout(Command::new(RELAY).arg("schema"));
    assert!(PAGE.contains(&schema.replace('"', "")), "{schema}");
}
