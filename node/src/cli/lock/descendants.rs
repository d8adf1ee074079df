//! Finds and terminates the descendants of a process. This includes orphans, which the kernel reparents to the nearest
//! subreaper.

use std::collections::HashMap;
use std::fs;
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process};
use tokio::time::{Instant, sleep, timeout_at};

const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// Sends SIGTERM to all descendants, and SIGKILL to those that outlive the grace period.
pub async fn terminate(ancestor: Pid, grace: Duration) {
    let until = Instant::now() + grace;
    send(&descendants(ancestor), Signal::TERM);
    let ended = async {
        while !descendants(ancestor).is_empty() {
            sleep(POLL_INTERVAL).await;
        }
    };
    if timeout_at(until, ended).await.is_ok() {
        return;
    }
    // A process may fork while the list is being read.
    loop {
        let left = descendants(ancestor);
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

fn descendants(ancestor: Pid) -> Vec<Pid> {
    let mut children: HashMap<Pid, Vec<Pid>> = HashMap::new();
    for process in running() {
        children.entry(process.parent).or_default().push(process.id);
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

struct Process {
    id: Pid,
    parent: Pid,
    /// Clock ticks since boot.
    started: u64,
}

/// Lists the live processes in this PID namespace.
fn running() -> Vec<Process> {
    let entries = fs::read_dir("/proc").into_iter().flatten().flatten();
    let stats = entries.filter_map(|entry| {
        let id: i32 = entry.file_name().to_str()?.parse().ok()?;
        let stat = fs::read_to_string(entry.path().join("stat")).ok()?;
        parse_stat(Pid::from_raw(id)?, &stat)
    });
    stats.collect()
}

/// Parses `/proc/ID/stat`. Returns `None` for a zombie.
fn parse_stat(id: Pid, stat: &str) -> Option<Process> {
    // The second field is the process name in parentheses, and may contain any character.
    let (_, fields) = stat.rsplit_once(')')?;
    let fields: Vec<&str> = fields.split_whitespace().collect();
    let has_exited = matches!(*fields.first()?, "Z" | "X");
    let process = Process {
        id,
        parent: Pid::from_raw(fields.get(1)?.parse().ok()?)?,
        started: fields.get(19)?.parse().ok()?,
    };
    (!has_exited).then_some(process)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_process_name_may_contain_parentheses() {
        let id = Pid::from_raw(7).unwrap();
        let stat = |state: &str| {
            format!("7 (a) b 1) {state} 3 7 7 0 -1 0 0 0 0 0 0 0 0 0 20 0 1 0 4711 0")
        };
        let process = parse_stat(id, &stat("S")).unwrap();
        assert_eq!((process.parent.as_raw_pid(), process.started), (3, 4711));
        assert!(parse_stat(id, &stat("Z")).is_none());
    }
}
