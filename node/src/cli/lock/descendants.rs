//! All processes that a command has started, also those whose parents have ended: the kernel gives them to the next
//! ancestor that asks for them.

use std::collections::HashMap;
use std::fs;
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process};
use tokio::time::{Instant, sleep, timeout_at};

/// Time between two looks for processes that are left.
const LOOK_EVERY: Duration = Duration::from_millis(20);

/// Ends all descendants of a process: with SIGTERM, and with SIGKILL what is left after the grace time.
pub async fn end(ancestor: Pid, grace: Duration) {
    let until = Instant::now() + grace;
    send(&of(ancestor), Signal::TERM);
    let ended = async {
        while !of(ancestor).is_empty() {
            sleep(LOOK_EVERY).await;
        }
    };
    if timeout_at(until, ended).await.is_ok() {
        return;
    }
    // A process may have started another one while the list was read.
    loop {
        let left = of(ancestor);
        if left.is_empty() {
            return;
        }
        send(&left, Signal::KILL);
        sleep(LOOK_EVERY).await;
    }
}

/// Returns the first process that this one has started, if that has not ended. Later children are adopted ones.
pub fn first_child(parent: Pid) -> Option<Pid> {
    let children = running().into_iter().filter(|row| row.parent == parent);
    let first = children.min_by_key(|row| (row.started, row.id.as_raw_pid()));
    first.map(|row| row.id)
}

fn of(ancestor: Pid) -> Vec<Pid> {
    let mut children: HashMap<Pid, Vec<Pid>> = HashMap::new();
    for row in running() {
        children.entry(row.parent).or_default().push(row.id);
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
        // A process that has ended meanwhile needs no signal.
        let _ = kill_process(*id, signal);
    }
}

struct Row {
    id: Pid,
    parent: Pid,
    /// Ticks since the machine has started.
    started: u64,
}

/// Lists the processes of this machine or container that have not ended.
fn running() -> Vec<Row> {
    let entries = fs::read_dir("/proc").into_iter().flatten().flatten();
    let stats = entries.filter_map(|entry| {
        let id: i32 = entry.file_name().to_str()?.parse().ok()?;
        let stat = fs::read_to_string(entry.path().join("stat")).ok()?;
        read(Pid::from_raw(id)?, &stat)
    });
    stats.collect()
}

/// Reads `/proc/ID/stat`. A process that has ended and was not waited for yet is left out.
fn read(id: Pid, stat: &str) -> Option<Row> {
    // The second field is the program's name in brackets, which may have any character.
    let (_, fields) = stat.rsplit_once(')')?;
    let fields: Vec<&str> = fields.split_whitespace().collect();
    let has_ended = matches!(*fields.first()?, "Z" | "X");
    let row = Row {
        id,
        parent: Pid::from_raw(fields.get(1)?.parse().ok()?)?,
        started: fields.get(19)?.parse().ok()?,
    };
    (!has_ended).then_some(row)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_program_may_have_any_name() {
        let id = Pid::from_raw(7).unwrap();
        let stat = |state: &str| {
            format!("7 (a) b 1) {state} 3 7 7 0 -1 0 0 0 0 0 0 0 0 0 20 0 1 0 4711 0")
        };
        let row = read(id, &stat("S")).unwrap();
        assert_eq!((row.parent.as_raw_pid(), row.started), (3, 4711));
        assert!(read(id, &stat("Z")).is_none());
    }
}
