//! The calls that only Linux has.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};

use rustix::fs::{Advice as Fadvise, FallocateFlags, fadvise, fallocate};
use rustix::io::{ReadWriteFlags, preadv2};
use rustix::process::{self, Pid, Signal};
use rustix::time::ClockId;

use super::{Advice, Process};

/// A monotonic clock that keeps running while the machine is suspended.
pub const BOOT_CLOCK: ClockId = ClockId::Boottime;
/// A signal that no terminal or supervisor sends.
pub const SPARE_SIGNAL: Signal = Signal::POWER;
/// The highest soft limit on open files if there is no hard limit.
pub const OPEN_FILES_MAX: Option<u64> = None;

pub fn advise(file: &File, advice: Advice) -> io::Result<()> {
    Ok(match advice {
        Advice::DontNeed => fadvise(file, 0, None, Fadvise::DontNeed),
        // The kernel cannot drop dirty pages, so it starts writing them.
        Advice::WriteBack { offset, length } => {
            fadvise(file, offset, Some(length), Fadvise::DontNeed)
        }
        Advice::Random => fadvise(file, 0, None, Fadvise::Random),
        Advice::Normal => fadvise(file, 0, None, Fadvise::Normal),
    }?)
}

/// Fills the buffer from the page cache, without waiting for the disk. Returns whether all of it was there.
pub fn read_cached(file: &File, buffer: &mut [u8], offset: u64) -> bool {
    let bytes = buffer.len();
    let buffers = &mut [io::IoSliceMut::new(buffer)];
    preadv2(file, buffers, offset, ReadWriteFlags::NOWAIT) == Ok(bytes)
}

/// Reserves space for the first `bytes` of the file, and keeps its content. A file system may fail with `EOPNOTSUPP`.
pub fn preallocate(file: &File, bytes: u64) -> io::Result<()> {
    Ok(fallocate(file, FallocateFlags::empty(), 0, bytes)?)
}

pub fn sync_file_system(file: &File) -> io::Result<()> {
    Ok(rustix::fs::syncfs(file)?)
}

pub fn lower_thread_priority(niceness: i32) -> io::Result<()> {
    Ok(process::nice(niceness).map(drop)?)
}

/// The kernel's id of the calling thread, which is never 0.
pub fn thread_id() -> u32 {
    thread_local!(static ID: Pid = rustix::thread::gettid());
    ID.with(|id| id.as_raw_pid().unsigned_abs())
}

/// The CPU time of a thread of this process, in clock ticks.
pub fn thread_cpu_ticks(id: u32) -> Option<u64> {
    let stat = read_proc(&format!("self/task/{id}/stat")).ok()?;
    let (_, fields) = stat.rsplit_once(')')?;
    let user_and_system = fields.split_whitespace().skip(11).take(2);
    user_and_system.map(|it| it.parse::<u64>().ok()).sum()
}

pub fn disable_huge_pages() -> io::Result<()> {
    Ok(rustix::thread::disable_transparent_huge_pages(true)?)
}

pub fn limit_unsent(socket: &tokio::net::TcpStream, bytes: u32) -> io::Result<()> {
    socket2::SockRef::from(socket).set_tcp_notsent_lowat(bytes)
}

/// Reads a file in `/proc`, such as `self/status`.
pub fn read_proc(path: &str) -> io::Result<String> {
    let bytes = fs::read(Path::new("/proc").join(path))?;
    Ok(String::from_utf8_lossy(&bytes).into_owned())
}

/// The path stays valid if the binary is replaced.
pub fn own_binary() -> io::Result<PathBuf> {
    Ok("/proc/self/exe".into())
}

/// Makes this process the subreaper of its descendants.
pub fn adopt_orphans() -> io::Result<()> {
    Ok(process::set_child_subreaper(Some(process::getpid()))?)
}

pub fn signal_on_parent_exit(signal: Signal) -> io::Result<()> {
    Ok(process::set_parent_process_death_signal(Some(signal))?)
}

pub fn is_ignored(signal: Signal) -> bool {
    has(
        ignored(&read_proc("self/status").unwrap_or_default()),
        signal,
    )
}

/// Parses the mask of ignored signals from `/proc/ID/status`. Returns 0 if it is missing.
fn ignored(status: &str) -> u64 {
    let mask = status.lines().find_map(|line| line.strip_prefix("SigIgn:"));
    mask.and_then(|mask| u64::from_str_radix(mask.trim(), 16).ok())
        .unwrap_or(0)
}

fn has(mask: u64, signal: Signal) -> bool {
    mask & 1 << (signal.as_raw() - 1) != 0
}

/// Lists the live processes in this PID namespace.
pub fn processes() -> io::Result<Vec<Process>> {
    let stats = fs::read_dir("/proc")?.flatten().filter_map(|entry| {
        let id: i32 = entry.file_name().to_str()?.parse().ok()?;
        parse_stat(Pid::from_raw(id)?, &read_proc(&format!("{id}/stat")).ok()?)
    });
    Ok(stats.collect())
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

    #[test]
    fn an_ignored_signal_is_found_in_the_mask() {
        let mask = ignored("Name:\tx\nSigIgn:\t0000000000001001\nSigCgt:\tff\n");
        assert!(has(mask, Signal::HUP));
        assert!(!has(mask, Signal::TERM));
        assert_eq!(ignored(""), 0);
    }
}
