//! Tests `taskstore lock`: mutual exclusion, and termination of the command when the lock is lost.

use std::io::{BufRead, BufReader, Lines};
use std::process::{Child, ChildStdout, Command, ExitStatus, Stdio};

use cluster::{POLL_INTERVAL, Signal};
use rustix::process::{Pid, kill_process};

use crate::support::{Store, TASKSTORE};

/// A command under a lock, whose output is read line by line.
struct Locked {
    child: Child,
    lines: Lines<BufReader<ChildStdout>>,
}

impl Locked {
    fn start(store: &Store, options: &[&str], script: &str) -> Locked {
        let mut child = store
            .command(&["lock", "deploy"])
            .args(options)
            .args(["--", "sh", "-c", script])
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .unwrap();
        let lines = BufReader::new(child.stdout.take().unwrap()).lines();
        Locked { child, lines }
    }

    fn line(&mut self) -> String {
        self.lines
            .next()
            .expect("the command prints a line")
            .unwrap()
    }

    fn end(mut self) -> ExitStatus {
        drop(self.child.stdin.take());
        self.child.wait().unwrap()
    }
}

fn terminate(child: &Child) {
    kill_process(Pid::from_child(child), Signal::TERM).unwrap();
}

/// Waits until the process has a handler for SIGTERM. Before that, the signal would end it.
fn until_term_is_caught(child: &Child) {
    const TERM: u64 = 1 << 14;
    let caught = || {
        let status = std::fs::read_to_string(format!("/proc/{}/status", child.id())).unwrap();
        let mask = status.lines().find_map(|line| line.strip_prefix("SigCgt:"));
        u64::from_str_radix(mask.unwrap().trim(), 16).unwrap()
    };
    while caught() & TERM == 0 {
        std::thread::sleep(POLL_INTERVAL);
    }
}

/// Prints the token, and ends with the standard input.
const HOLD: &str = "echo $TASKSTORE_LOCK_TOKEN; cat";

#[test]
fn the_lock_is_exclusive_and_fencing_tokens_increase() {
    let store = Store::start();
    let mut first = Locked::start(&store, &[], HOLD);
    let token: u64 = first.line().parse().unwrap();
    let taken = store.run(&["lock", "deploy", "--wait", "0s", "-E", "9", "true"]);
    assert_eq!(taken.code, Some(9));
    assert!(taken.err.contains("deploy is held"), "{taken:?}");

    let mut second = Locked::start(&store, &[], HOLD);
    let record = store.done(&["record", "list"]);
    assert!(record.contains("locked by"), "{record}");
    assert!(first.end().success());
    assert!(second.line().parse::<u64>().unwrap() > token);
    assert!(second.end().success());
    assert_eq!(
        store.done(&["record", "list"]),
        "",
        "a lock leaves nothing behind"
    );
}

#[test]
fn exit_codes_and_signals_are_forwarded() {
    let store = Store::start();
    let code = |command: &[&str]| store.run(&[&["lock", "deploy"], command].concat()).code;
    assert_eq!(code(&["sh", "-c", "exit 7"]), Some(7));
    assert_eq!(code(&["--", "sh", "-c", "kill -KILL $$"]), Some(137));
    assert_eq!(code(&["/does/not/exist"]), Some(127));
    assert_eq!(code(&["/etc/passwd"]), Some(126));
    let mut traps = Locked::start(
        &store,
        &[],
        "trap 'exit 3' TERM; echo; while :; do sleep 0.1; done",
    );
    traps.line();
    let waits = Locked::start(&store, &[], "exit 0");
    until_term_is_caught(&waits.child);
    terminate(&waits.child);
    assert_eq!(waits.end().code(), Some(143), "a signal ends the wait, too");
    terminate(&traps.child);
    assert_eq!(traps.end().code(), Some(3));
}

#[test]
#[ignore = "slow"]
fn losing_the_lock_terminates_the_command() {
    let store = Store::start();
    let script = "trap 'echo asked' TERM; echo; while :; do sleep 0.1; done";
    let mut ignores_term = Locked::start(&store, &["--lease", "3s", "-E", "9"], script);
    ignores_term.line();
    // The store stops responding, so the lease cannot be extended.
    store.process.signal(Signal::STOP).unwrap();
    assert_eq!(ignores_term.line(), "asked");
    let ended = ignores_term.end();
    store.process.signal(Signal::CONT).unwrap();
    assert_eq!(ended.code(), Some(9));
}

#[test]
fn a_value_is_written_under_the_lock_and_stays_for_the_next_holder() {
    let store = Store::start();
    let put =
        format!("{TASKSTORE} record put deploy 'phase 2' --if-locked > /dev/null; echo $?; cat");
    let mut first = Locked::start(&store, &[], &put);
    assert_eq!(first.line(), "0");
    let other = store.run(&["record", "put", "deploy", "phase 1"]);
    assert_eq!(other.code, Some(1), "only the holder changes it: {other:?}");
    assert!(first.end().success());
    let get = ["lock", "deploy", TASKSTORE, "record", "get", "deploy"];
    assert_eq!(store.done(&get), "phase 2");
}

/// Starts a process that SIGTERM does not end, and prints its id.
const NESTED: &str = "sh -c 'trap \"\" TERM; echo $$; while :; do sleep 0.1; done' & ";

/// Whether the process still runs. A zombie does not.
fn is_running(pid: &str) -> bool {
    let stat = std::fs::read_to_string(format!("/proc/{pid}/stat")).unwrap_or_default();
    let state = stat.rsplit(')').next().unwrap().trim_start().chars().next();
    state.is_some_and(|state| state != 'Z')
}

#[test]
#[ignore = "slow"]
fn no_descendant_survives_sigkill_of_the_holder() {
    let store = Store::start();
    let mut killed = Locked::start(&store, &["--lease", "3s"], &format!("{NESTED} cat"));
    let nested = killed.line();
    assert!(is_running(&nested));
    killed.child.kill().unwrap();
    assert_eq!(store.run(&["lock", "deploy", "true"]).code, Some(0));
    assert!(!is_running(&nested));
}

#[test]
fn no_descendant_survives_sigterm_of_the_holder() {
    let store = Store::start();
    let mut holder = Locked::start(&store, &["--lease", "3s"], &format!("{NESTED} cat"));
    let nested = holder.line();
    terminate(&holder.child);
    assert_eq!(store.run(&["lock", "deploy", "true"]).code, Some(0));
    assert!(!is_running(&nested));
    holder.end();
}

#[test]
fn a_command_whose_guard_is_killed_ends_before_the_lock_is_free() {
    let store = Store::start();
    let kills = format!("{NESTED} cat; kill -KILL $PPID; sleep 60");
    let mut killed = Locked::start(&store, &["--lease", "3s"], &kills);
    let nested = killed.line();
    assert_eq!(killed.end().code(), Some(137));
    assert!(!is_running(&nested));
}

#[test]
#[ignore = "slow"]
fn losing_the_lock_terminates_descendants_on_a_terminal() {
    let store = Store::start();
    let typed = format!("{TASKSTORE} lock deploy --lease 3s -E 9 -- sh -c \"$NESTED wait\"");
    let mut terminal = Command::new("script");
    terminal.args(["-qec", &typed, "/dev/null"]);
    terminal
        .env("NESTED", NESTED)
        .env("TASKSTORE_ENDPOINTS", store.address())
        .stdin(Stdio::null())
        .stdout(Stdio::piped());
    let mut child = terminal.spawn().unwrap();
    let lines = BufReader::new(child.stdout.take().unwrap()).lines();
    let mut typed = Locked { child, lines };
    let nested = typed.line().trim().to_owned();
    assert!(is_running(&nested));
    store.process.signal(Signal::STOP).unwrap();
    let ended = typed.end();
    store.process.signal(Signal::CONT).unwrap();
    assert!(!is_running(&nested));
    assert_eq!(ended.code(), Some(9));
}
