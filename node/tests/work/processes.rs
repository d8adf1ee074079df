//! Concurrency, signals and arguments, with shell scripts as the app.

use anyhow::Result;
use cluster::Signal;
use taskstore_api::v1::TaskState::{Available, Completed};
use taskstore_api::{Steps, v1};

use crate::fixture::{Fixture, TIMEOUT, is_running, task};

/// Records SIGTERM, and keeps running. It ends with its directory, in case the test fails.
const STUBBORN: &str = r#"
    id=$TASKSTORE_TASK_ID
    trap 'touch $id.terminated' TERM
    echo $$ >> $id.started
    while [ -e log ] && [ ! -e $id.resume ]; do sleep 0.05; done
    exit 0"#;

#[tokio::test]
#[ignore = "slow"]
async fn a_cleanup_step_starts_once_the_cancelled_command_is_gone() -> Result<()> {
    let it = Fixture::start(1).await?;
    let _worker = it.work(&["-c2", "--", "sh", "-c", STUBBORN]).await?;
    let [copy, unlock] = ["copy", "unlock"].map(|id| Steps::new("jobs", task(id, "")));
    it.client
        .create_workflow("default", copy.then(unlock.cleanup()))
        .await?;
    let copy = it.until_started("copy").await?;
    it.cancel("unlock").await?;
    it.until_started("unlock").await?;
    assert!(!is_running(copy));
    let has_let_go =
        |it: &v1::Task| it.state() == v1::TaskState::Cancelled && it.lease_expirations == 0;
    it.until_task("copy", has_let_go).await?;
    it.resume("unlock")?;
    it.until_state("unlock", Completed).await.map(drop)
}

#[tokio::test]
#[ignore = "slow"]
async fn a_cancelled_command_keeps_its_slot_until_it_is_killed() -> Result<()> {
    let it = Fixture::start(1).await?;
    let _worker = it.work(&["-c1", "--", "sh", "-c", STUBBORN]).await?;
    it.create(task("first", "")).await?;
    it.create(task("second", "")).await?;
    let first = it.until_started("first").await?;
    it.cancel("first").await?;
    it.until_started("second").await?;
    assert!(!is_running(first) && it.path("first.terminated").exists());
    it.resume("second")?;
    it.until_state("second", Completed).await.map(drop)
}

#[tokio::test]
#[ignore = "slow"]
async fn sigterm_drains_and_releases_what_outlasts_the_grace_period() -> Result<()> {
    let it = Fixture::start(1).await?;
    let mut worker = it
        .work(&["-c2", "--grace=5s", "--", "sh", "-c", STUBBORN])
        .await?;
    for id in ["quick", "slow", "waiting"] {
        it.create(task(id, "")).await?;
    }
    it.until_started("quick").await?;
    let slow = it.until_started("slow").await?;
    worker.signal(Signal::TERM)?;
    it.until_logged("draining", 1).await?;
    it.resume("quick")?;
    assert!(worker.exit(TIMEOUT).await?.success());
    assert!(!is_running(slow) && it.starts("waiting").is_empty());
    assert_eq!(it.until_state("slow", Available).await?.attempts, 0);
    it.until_state("quick", Completed).await.map(drop)
}

#[tokio::test]
#[ignore = "slow"]
async fn a_second_signal_stops_the_commands() -> Result<()> {
    let it = Fixture::start(1).await?;
    let mut worker = it.work(&["--grace=1h", "--", "sh", "-c", STUBBORN]).await?;
    it.create(task("one", "")).await?;
    let command = it.until_started("one").await?;
    worker.signal(Signal::INT)?;
    it.until_logged("draining", 1).await?;
    worker.signal(Signal::INT)?;
    assert_eq!(worker.exit(TIMEOUT).await?.code(), Some(1));
    assert!(!is_running(command));
    Ok(())
}

#[tokio::test]
#[ignore = "slow"]
async fn the_command_of_a_killed_worker_stops_and_its_task_runs_again() -> Result<()> {
    let it = Fixture::start(1).await?;
    // The guard knows of a command by the time that it gets its payload.
    let script = format!("cat > /dev/null; {STUBBORN}");
    let mut worker = it.work(&["--lease=3s", "--", "sh", "-c", &script]).await?;
    it.create(task("one", "")).await?;
    let command = it.until_started("one").await?;
    worker.kill();
    it.until("the command to end", || !is_running(command))
        .await?;
    let _worker = it.work(&["--", "cat"]).await?;
    assert_eq!(it.until_state("one", Completed).await?.result, "hello");
    Ok(())
}

#[tokio::test]
async fn a_background_process_neither_blocks_nor_outlives_its_task() -> Result<()> {
    let it = Fixture::start(1).await?;
    let _worker = it
        .work(&["--", "sh", "-c", "sleep 200 & echo $! > one.started; cat"])
        .await?;
    it.create(task("one", "")).await?;
    assert_eq!(it.until_state("one", Completed).await?.result, "hello");
    it.until("sleep to end", || !is_running(it.starts("one")[0]))
        .await
}

#[tokio::test]
async fn invalid_arguments_fail_at_the_start() -> Result<()> {
    let it = Fixture::start(1).await?;
    for (line, message) in [
        ("cat", "required arguments"),
        ("-- no-such-command", "not found, or not executable"),
        ("jobs -- cat", "given twice"),
        ("a\tb -- cat", "queue"),
        ("--lease=1ms -- cat", "must be 100ms to"),
        ("--url=localhost:8080", "must start with http://"),
        ("--header=secret", "NAME: VALUE"),
    ] {
        std::fs::write(it.path("log"), "")?;
        let mut worker = it.work(&Vec::from_iter(line.split(' '))).await?;
        assert!(!worker.exit(TIMEOUT).await?.success(), "{line}");
        assert!(it.read("log").contains(message), "{}", it.read("log"));
    }
    Ok(())
}
