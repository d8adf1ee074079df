//! Stop signals and orphans, in containers and on terminals.

use std::io::Write;
use std::process::{Command, Stdio};

use anyhow::{Context, Result};
use cluster::{Process, Signal};
use rustix::process::{Pid, kill_process};
use taskstore_api::v1::TaskState::{Available, Completed};

use crate::fixture::{Fixture, TASKSTORE, TIMEOUT, is_running, task};

/// Records the worker's id. It ends with its directory, in case the test fails.
const WAITING: &str = r#"
    id=$TASKSTORE_TASK_ID
    echo $PPID >> $id.started
    while [ -e log ] && [ ! -e $id.resume ]; do sleep 0.05; done"#;
const WORK: [&str; 5] = ["-c1", "--", "sh", "-c", WAITING];
/// Runs a command as PID 1, and without a terminal.
const CONTAINER: [&str; 6] = [
    "setsid",
    "unshare",
    "--map-root-user",
    "--pid",
    "--kill-child",
    "env",
];

fn child_of(parent: u32) -> Result<Pid> {
    let mut all = host::os::processes()?.into_iter();
    let child = all.find(|it| it.parent.as_raw_pid() as u32 == parent);
    Ok(child.context("it has no child")?.id)
}

/// Starts a task, and leaves another one waiting.
async fn start_one_of_two(it: &Fixture) -> Result<Pid> {
    for id in ["running", "waiting"] {
        it.create(task(id, "")).await?;
    }
    Pid::from_raw(it.until_started("running").await?).context("no process id")
}

async fn assert_drained(it: &Fixture) -> Result<()> {
    assert_eq!(
        it.until_state("running", Completed)
            .await?
            .lease_expirations,
        0
    );
    assert!(it.starts("waiting").is_empty());
    it.until_state("waiting", Available).await.map(drop)
}

#[tokio::test]
#[ignore = "needs unshare"]
async fn the_stop_signals_of_common_images_drain_pid_1() -> Result<()> {
    for signal in [Signal::QUIT, Signal::WINCH, Signal::HUP] {
        let it = Fixture::start(1).await?;
        let wrapper = [&CONTAINER[..], &["--default-signal"]].concat();
        let mut container = it.work_under(&wrapper, &WORK).await?;
        assert!(start_one_of_two(&it).await?.is_init());
        kill_process(child_of(container.pid())?, signal)?;
        it.until_logged("draining", 1).await?;
        it.resume("running")?;
        assert!(container.exit(TIMEOUT).await?.success(), "{signal:?}");
        assert_drained(&it).await?;
    }
    Ok(())
}

#[tokio::test]
async fn under_nohup_a_hangup_is_ignored() -> Result<()> {
    let it = Fixture::start(1).await?;
    let worker = it.work_under(&["nohup"], &WORK).await?;
    start_one_of_two(&it).await?;
    worker.signal(Signal::HUP)?;
    it.resume("running")?;
    it.until_started("waiting").await.map(drop)
}

#[tokio::test]
#[ignore = "needs script"]
async fn a_terminal_drains_the_worker_when_it_closes_but_not_when_it_is_resized() -> Result<()> {
    let it = Fixture::start(1).await?;
    let mut script = Command::new("script");
    script.args(["-qc", "env --default-signal bash --norc -i", "/dev/null"]);
    script.current_dir(it.path("")).env("HISTFILE", "history");
    script
        .envs(it.cluster.environment().await?)
        .env("WAITING", WAITING);
    let mut terminal = Process(script.stdin(Stdio::piped()).stdout(Stdio::null()).spawn()?);
    let line = format!("tty > tty; '{TASKSTORE}' work jobs -c1 -- sh -c \"$WAITING\" 2>> log\n");
    terminal
        .0
        .stdin
        .as_ref()
        .context("no stdin")?
        .write_all(line.as_bytes())?;

    it.create(task("resize", "")).await?;
    it.until_started("resize").await?;
    let mut resize = Command::new("stty");
    resize.args(["-F", it.read("tty").trim(), "cols", "99"]);
    assert!(resize.status()?.success());
    it.resume("resize")?;

    let worker = start_one_of_two(&it).await?;
    terminal.kill();
    it.until_logged("draining", 1).await?;
    // The kernel's signal and the shell's may have merged.
    kill_process(worker, Signal::HUP)?;
    it.resume("running")?;
    it.until("the worker to exit", || !is_running(worker.as_raw_pid()))
        .await?;
    assert!(!it.read("log").contains("exiting"));
    assert_drained(&it).await
}

#[tokio::test]
#[ignore = "needs unshare"]
async fn pid_1_reaps_orphans_even_outside_their_process_group() -> Result<()> {
    let it = Fixture::start(1).await?;
    let script = "sleep 200 > /dev/null 2>&1 & setsid -f true";
    let container = it
        .work_under(&CONTAINER, &["--", "sh", "-c", script])
        .await?;
    it.create(task("one", "")).await?;
    it.until_state("one", Completed).await?;
    // Unlike `child_of`, this includes zombies.
    let parent = format!("\nPPid:\t{}\n", child_of(container.pid())?.as_raw_pid());
    let children = || {
        let all = std::fs::read_dir("/proc").unwrap().flatten();
        let statuses = all.flat_map(|it| std::fs::read_to_string(it.path().join("status")));
        statuses.filter(|status| status.contains(&parent)).count()
    };
    it.until("only the guard to be left", || children() == 1)
        .await
}
