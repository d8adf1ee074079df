//! The same cases for a PHP and a Java app, each as a command and as a web server.

use std::process::Command;

use anyhow::Result;
use cluster::Process;
use taskstore_api::v1::NewTask;
use taskstore_api::v1::TaskState::{Available, Cancelled, Completed, Discarded, Retryable};

use crate::fixture::{Fixture, TIMEOUT, is_running, task};

const PHP: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/work/app.php");
const JAVA: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/work/App.java");
const LEASE_MS: u64 = 6_000;

#[tokio::test]
#[ignore = "cargo verify work"]
async fn php_command() -> Result<()> {
    command(Fixture::start(3).await?, &["--", "php", PHP]).await
}

#[tokio::test]
#[ignore = "cargo verify work"]
async fn java_command() -> Result<()> {
    command(with_java().await?, &["--", "java", "App"]).await
}

#[tokio::test]
#[ignore = "cargo verify work"]
async fn php_server() -> Result<()> {
    let address = format!("{}:8080", raft::loopback::own_address());
    let mut php = Command::new("php");
    php.args(["-d", "output_buffering=0", "-S", &address, PHP]);
    server(Fixture::start(3).await?, &mut php, &address).await
}

#[tokio::test]
#[ignore = "cargo verify work"]
async fn java_server() -> Result<()> {
    let ip = raft::loopback::own_address().to_string();
    server(
        with_java().await?,
        Command::new("java").args(["App", &ip]),
        &format!("{ip}:8080"),
    )
    .await
}

async fn with_java() -> Result<Fixture> {
    let it = Fixture::start(3).await?;
    let mut javac =
        it.spawn(Command::new("javac").args(["-Xlint:all", "-Werror", "-d", ".", JAVA]))?;
    assert!(javac.exit(TIMEOUT).await?.success(), "{}", it.read("log"));
    Ok(it)
}

async fn command(mut it: Fixture, arguments: &[&str]) -> Result<()> {
    let worker = it.work(arguments).await?;
    outcomes(&it, "exit code 1", "exit code 65").await?;

    it.create(retried("crash")).await?;
    assert_eq!(it.until_state("crash", Completed).await?.attempts, 2);

    it.create(task("busy", "busy")).await?;
    it.until("a second start", || it.starts("busy").len() > 1)
        .await?;
    it.cancel("busy").await?;

    hang_and_cancel(&it, |id| !is_running(it.starts(id)[0])).await?;
    failover(&mut it, worker).await
}

async fn server(mut it: Fixture, start: &mut Command, address: &str) -> Result<()> {
    it.create(task("early", "echo")).await?;
    let worker = it.work(&[&format!("--url=http://{address}/")]).await?;
    it.until_logged("waiting for the app", 1).await?;
    assert_eq!(it.until_state("early", Available).await?.lease_token, 0);
    let mut app = it.spawn(start)?;
    it.until_state("early", Completed).await?;
    outcomes(&it, "HTTP 500", "HTTP 422").await?;

    // The crash uses one attempt, and the outage after it none.
    it.create(retried("crash")).await?;
    app.exit(TIMEOUT).await?;
    it.create(task("outage", "echo")).await?;
    it.until_logged("waiting for the app", 2).await?;
    let _app = it.spawn(start)?;
    assert_eq!(it.until_state("crash", Completed).await?.attempts, 2);
    it.until_state("outage", Completed).await?;

    for (kind, attempts) in [("fail", 1), ("busy", 0)] {
        it.create(retried(kind)).await?;
        let delayed = it.until_task(kind, |task| {
            task.waits_until_ms > task.created_ms + 3_500_000
        });
        assert_eq!(delayed.await?.attempts, attempts, "Retry-After of {kind}");
    }
    it.until_state("fail", Retryable).await?;

    hang_and_cancel(&it, |id| it.path(&format!("{id}.ended")).exists()).await?;
    failover(&mut it, worker).await
}

fn retried(kind: &str) -> NewTask {
    NewTask {
        max_attempts: 2,
        ..task(kind, kind)
    }
}

async fn outcomes(it: &Fixture, failed: &str, rejected: &str) -> Result<()> {
    let bytes = Vec::from_iter((0..=u8::MAX).cycle().take(1 << 20));
    for (id, size) in [("large", 64 << 10), ("huge", 1 << 20)] {
        let payload = bytes[..size].to_vec().into();
        it.create(NewTask {
            payload,
            ..task(id, "echo")
        })
        .await?;
    }
    assert!(it.until_state("large", Completed).await?.result == bytes[..64 << 10]);
    let error = it.until_state("huge", Discarded).await?.error;
    assert!(error.contains("output of 1048576 bytes"), "{error}");

    let group = " $(id) `id` \"é\" 1+1 %41 ";
    it.create(NewTask {
        group: group.into(),
        payload: "".into(),
        ..task("group", "group")
    })
    .await?;
    assert_eq!(it.until_state("group", Completed).await?.result, group);

    let payload = format!("first{}last", "-".repeat(100_000)).into();
    it.create(NewTask {
        payload,
        ..task("verbose", "fail")
    })
    .await?;
    let error = it.until_state("verbose", Discarded).await?.error;
    assert!(
        error.starts_with(&format!("{failed}: first")) && error.ends_with("last"),
        "{error}"
    );

    it.create(retried("reject")).await?;
    let dead = it.until_state("reject", Discarded).await?;
    assert_eq!(
        (dead.attempts, dead.error),
        (1, format!("{rejected}: hello"))
    );
    Ok(())
}

async fn hang_and_cancel(it: &Fixture, has_stopped: impl Fn(&str) -> bool) -> Result<()> {
    it.create(NewTask {
        timeout_ms: LEASE_MS,
        ..task("hang", "hang")
    })
    .await?;
    it.until_started("hang").await?;
    assert_eq!(
        it.until_state("hang", Discarded).await?.error,
        "the attempt timed out"
    );
    it.until("the app to stop at the timeout", || has_stopped("hang"))
        .await?;

    it.create(task("cancel", "hang")).await?;
    it.until_started("cancel").await?;
    assert!(!has_stopped("cancel"));
    it.cancel("cancel").await?;
    it.until("the app to stop at the cancel", || has_stopped("cancel"))
        .await?;
    it.until_state("cancel", Cancelled).await.map(drop)
}

/// A task outlives its leader and its lease, and still runs once.
async fn failover(it: &mut Fixture, mut worker: Process) -> Result<()> {
    it.create(NewTask {
        lease_ms: LEASE_MS,
        ..task("long", "hang")
    })
    .await?;
    it.until_started("long").await?;
    let leader = it.cluster.leader().await?;
    it.cluster.kill(leader);
    it.cluster.leader().await?;
    let not_before_ms = host::unix_ms() + LEASE_MS * 3 / 2;
    it.create(NewTask {
        not_before_ms,
        ..task("later", "echo")
    })
    .await?;
    it.until_task("later", |task| task.attempts == 1).await?;
    it.resume("long")?;
    let long = it.until_state("long", Completed).await?;
    assert_eq!(long.result.trim_ascii(), b"hello");
    assert_eq!((long.lease_expirations, it.starts("long").len()), (0, 1));
    it.until_state("later", Completed).await?;
    worker.signal(cluster::Signal::TERM)?;
    assert!(worker.exit(TIMEOUT).await?.success());
    Ok(())
}
