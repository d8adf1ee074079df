//! A PostgreSQL server with an outbox table.

use std::fs::{self, File};
use std::net::Ipv4Addr;
use std::os::unix::fs::{PermissionsExt, chown};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use raft::loopback::own_address;
use rustix::process::{Pid, Signal, geteuid, kill_process};
use tempfile::TempDir;
use tokio_postgres::{Client, NoTls, SimpleQueryMessage};

use super::{RELAY, stdout, temporary_dir, until};

/// PostgreSQL refuses to run as root.
const NOBODY: u32 = 65534;
/// A table that was never migrated. It accepts any row.
pub const FIRST_SCHEMA: &str = include_str!("first_schema.sql");

pub struct Postgres {
    pub address: Ipv4Addr,
    dir: TempDir,
    server: Option<Child>,
}

pub async fn connect(url: &str) -> Result<Client, tokio_postgres::Error> {
    let (client, driver) = tokio_postgres::connect(url, NoTls).await?;
    tokio::spawn(driver);
    Ok(client)
}

impl Postgres {
    pub const PORT: u16 = 7432;

    pub async fn start() -> Postgres {
        Postgres::with_schema(&stdout(Command::new(RELAY).arg("schema"))).await
    }

    pub async fn with_schema(schema: &str) -> Postgres {
        let mut postgres = Postgres {
            address: own_address(),
            dir: temporary_dir(),
            server: None,
        };
        give_away(postgres.dir.path());
        let mut initdb = postgres.command("initdb");
        initdb.args(["--no-sync", "--no-locale", "--encoding=UTF8"]);
        stdout(initdb.args(["--auth=trust", "--username=postgres"]));
        fs::write(postgres.url_file(), postgres.url() + "\n").unwrap();
        postgres.restart().await;
        postgres.sql(schema).await;
        postgres
    }

    fn command(&self, name: &str) -> Command {
        let dir = std::env::var_os("TASKSTORE_POSTGRES");
        let dir = dir.expect("TASKSTORE_POSTGRES names the directory with initdb and postgres");
        let mut command = Command::new(Path::new(&dir).join(name));
        command.current_dir(self.dir.path()).args(["-D", "data"]);
        if geteuid().is_root() {
            command.uid(NOBODY).gid(NOBODY);
        }
        command
    }

    pub fn url(&self) -> String {
        format!(
            "postgresql://postgres@{}:{}/postgres",
            self.address,
            Self::PORT
        )
    }

    /// Returns the URL of another user, who expects the server to be called `host`.
    pub fn url_for(&self, credentials: &str, host: &str, query: &str) -> String {
        let (address, port) = (self.address, Self::PORT);
        format!("postgresql://{credentials}@{host}:{port}/postgres?hostaddr={address}&{query}")
    }

    pub fn url_file(&self) -> PathBuf {
        self.dir.path().join("url")
    }

    /// Connects once with the relay's binary, and expects this problem, or none if it is empty.
    pub fn check_url(&self, url: &str, variables: &[(&str, &str)], problem: &str) {
        fs::write(self.url_file(), url).unwrap();
        let mut resend = Command::new(RELAY);
        resend.args(["resend", "--database-url-file"]);
        resend.env_clear().envs(variables.iter().copied());
        let output = resend.arg(self.url_file()).output().unwrap();
        let error = String::from_utf8_lossy(&output.stderr);
        let is_expected = output.status.success() == problem.is_empty() && error.contains(problem);
        assert!(is_expected, "{url}: expected {problem:?}, got {error:?}");
    }

    /// Writes a private file to the data directory, and returns its path.
    pub fn write(&self, name: &str, text: &str) -> PathBuf {
        let path = self.dir.path().join("data").join(name);
        fs::write(&path, text).unwrap();
        fs::set_permissions(&path, fs::Permissions::from_mode(0o600)).unwrap();
        give_away(&path);
        path
    }

    /// Stops all server processes at once. Unflushed WAL is lost, and the next start runs crash recovery.
    pub fn crash(&mut self) {
        if let Some(mut server) = self.server.take() {
            let _ = kill_process(Pid::from_child(&server), Signal::QUIT);
            let _ = server.wait();
        }
    }

    /// Crashes the server if it is running, and starts it.
    pub async fn restart(&mut self) {
        self.crash();
        let mut server = self.command("postgres");
        server.args([
            "-h",
            &self.address.to_string(),
            "-p",
            &Self::PORT.to_string(),
        ]);
        server.args(["-k", "", "-c", "shared_buffers=32MB"]);
        let log = File::create(self.dir.path().join("log")).unwrap();
        self.server = Some(server.stdin(Stdio::null()).stderr(log).spawn().unwrap());
        let url = self.url();
        until("PostgreSQL is up", async || connect(&url).await.is_ok()).await;
    }

    /// Runs statements on a new connection, and returns the first column of their rows.
    pub async fn sql(&self, sql: &str) -> Vec<String> {
        let client = connect(&self.url()).await.unwrap();
        let messages = client.simple_query(sql).await.unwrap();
        let first = |message: &SimpleQueryMessage| match message {
            SimpleQueryMessage::Row(row) => Some(row.get(0).unwrap_or("NULL").to_owned()),
            _ => None,
        };
        messages.iter().filter_map(first).collect()
    }

    /// Inserts rows, and returns their ids in order. `task` is SQL, and may use the row's number `n`.
    pub async fn insert(&self, queue: &str, task: &str, rows: usize) -> Vec<String> {
        let sql = format!(
            "INSERT INTO taskstore_outbox (queue, task)
             SELECT '{queue}', ({task})::json FROM generate_series(1, {rows}) n RETURNING id"
        );
        self.sql(&sql).await
    }

    /// Waits until exactly this many rows of the outbox meet the condition.
    pub async fn until_rows(&self, count: usize, condition: &str) {
        let sql = format!("SELECT count(*) FROM taskstore_outbox WHERE {condition}");
        let what = format!("{count} rows have {condition}");
        until(&what, async || self.sql(&sql).await == [count.to_string()]).await;
    }

    pub async fn until_drained(&self) {
        let is_pending = "sent_at IS NULL AND error IS NULL";
        self.until_rows(0, is_pending).await;
    }
}

fn give_away(path: &Path) {
    if geteuid().is_root() {
        chown(path, Some(NOBODY), Some(NOBODY)).unwrap();
    }
}

impl Drop for Postgres {
    fn drop(&mut self) {
        self.crash();
        if std::thread::panicking() {
            let log = fs::read_to_string(self.dir.path().join("log"));
            eprintln!("PostgreSQL:\n{}", log.unwrap_or_default());
        }
    }
}
