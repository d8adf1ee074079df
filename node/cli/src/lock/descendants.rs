//! Finds and terminates the descendants of a process. On Linux this includes orphans, which the kernel reparents to the
//! nearest subreaper.

use std::collections::HashMap;
use std::time::Duration;

use host::os::{self, Process};
use rustix::process::{Pid, Signal, kill_process};
use tokio::time::{Instant, sleep, timeout_at};

const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// Sends SIGTERM to all descendants, and SIGKILL to those that outlive the grace period.
pub async fn terminate(ancestor: Pid, grace: Duration) {
    let until = Instant::now() + grace;
    let mut known = Vec::new();
    let mut remaining = || {
        known = descendants(ancestor, &known);
        known.clone()
    };
    send(&remaining(), Signal::TERM);
    let ended = async {
        while !remaining().is_empty() {
            sleep(POLL_INTERVAL).await;
        }
    };
    if timeout_at(until, ended).await.is_ok() {
        return;
    }
    // A process may fork while the list is being read.
    loop {
        let left = remaining();
        if left.is_empty() {
            return;
        }
        send(&left, Signal::KILL);
        sleep(POLL_INTERVAL).await;
    }
}

/// Returns the oldest live child. Younger children are adopted orphans.
pub fn first_child(parent: Pid) -> Option<Pid> {
    let children = running()
        .into_iter()
        .filter(|process| process.parent == parent);
    let first = children.min_by_key(|process| (process.started, process.id.as_raw_pid()));
    first.map(|process| process.id)
}

/// Those that are `known` from the last poll still count if they have been orphaned since, as they are on macOS.
fn descendants(ancestor: Pid, known: &[Pid]) -> Vec<Pid> {
    let mut children: HashMap<Pid, Vec<Pid>> = HashMap::new();
    for process in running() {
        let parent = if known.contains(&process.id) {
            ancestor
        } else {
            process.parent
        };
        children.entry(parent).or_default().push(process.id);
    }
    let mut found = children.remove(&ancestor).unwrap_or_default();
    let mut at = 0;
    while let Some(next) = found.get(at) {
        let more = children.remove(next).unwrap_or_default();
        found.extend(more);
        at += 1;
    }
    found
}

fn send(processes: &[Pid], signal: Signal) {
    for id in processes {
        // The process may have exited already.
        let _ = kill_process(*id, signal);
    }
}

fn running() -> Vec<Process> {
    os::processes().unwrap_or_default()
}
