//! The substitutes for `linux.rs`, which documents each item. Hints and tuning are left out.

use std::fs::File;
use std::os::unix::fs::MetadataExt;
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::time::Duration;
use std::{io, thread};

use rustix::fs::{FallocateFlags, fallocate};
use rustix::io::Errno;
use rustix::process::{Pid, Signal, getpid, getppid, kill_process};
use rustix::time::ClockId;

use super::{Advice, Process};

/// On macOS, this clock keeps running during sleep.
pub const BOOT_CLOCK: ClockId = ClockId::Monotonic;
pub const SPARE_SIGNAL: Signal = Signal::ALARM;
/// `OPEN_MAX` of macOS.
pub const OPEN_FILES_MAX: Option<u64> = Some(10_240);

const PARENT_POLL_INTERVAL: Duration = Duration::from_millis(50);

pub fn advise(_: &File, _: Advice) -> io::Result<()> {
    Ok(())
}

pub fn read_cached(_: &File, _: &mut [u8], _: u64) -> bool {
    false
}

/// On macOS, each `fallocate` adds to the space that the file has, and truncates a longer file.
pub fn preallocate(file: &File, bytes: u64) -> io::Result<()> {
    const BLOCK_BYTES: u64 = 512;
    let found = file.metadata()?;
    if found.len().min(found.blocks() * BLOCK_BYTES) >= bytes {
        return Ok(());
    }
    match fallocate(file, FallocateFlags::empty(), 0, bytes.max(found.len())) {
        Err(Errno::NOTSUP) => Err(Errno::OPNOTSUPP.into()),
        done => Ok(done?),
    }
}

pub fn sync_file_system(_: &File) -> io::Result<()> {
    rustix::fs::sync();
    Ok(())
}

/// On macOS, `nice` would slow down the whole process.
pub fn lower_thread_priority(_: i32) -> io::Result<()> {
    Ok(())
}

pub fn thread_id() -> u32 {
    1
}

pub fn thread_cpu_ticks(_: u32) -> Option<u64> {
    None
}

pub fn disable_huge_pages() -> io::Result<()> {
    Ok(())
}

pub fn limit_unsent(_: &tokio::net::TcpStream, _: u32) -> io::Result<()> {
    Ok(())
}

pub fn read_proc(_: &str) -> io::Result<String> {
    Err(io::ErrorKind::Unsupported.into())
}

pub fn own_binary() -> io::Result<PathBuf> {
    std::env::current_exe()
}

pub fn adopt_orphans() -> io::Result<()> {
    Ok(())
}

pub fn signal_on_parent_exit(signal: Signal) -> io::Result<()> {
    let parent = getppid();
    let watch = move || {
        while getppid() == parent {
            thread::sleep(PARENT_POLL_INTERVAL);
        }
        kill_process(getpid(), signal)
    };
    thread::Builder::new().spawn(watch).map(drop)
}

/// A shell cannot trap a signal that its parent ignores. `sigaction` would need unsafe code.
pub fn is_ignored(signal: Signal) -> bool {
    let script = format!("trap 'exit 1' {0}; kill -{0} $$; exit 0", signal.as_raw());
    let status = Command::new("/bin/sh").args(["-c", &script]).status();
    status.is_ok_and(|status| status.success())
}

pub fn processes() -> io::Result<Vec<Process>> {
    let mut ps = Command::new("/bin/ps");
    ps.args(["-A", "-o", "pid=", "-o", "ppid=", "-o", "state="]);
    let ps = ps.stdout(Stdio::piped()).spawn()?;
    let ps_id = Pid::from_child(&ps);
    let table = ps.wait_with_output()?.stdout;
    let parse = |line: &str| {
        let mut fields = line.split_whitespace();
        let mut pid = || Pid::from_raw(fields.next()?.parse().ok()?);
        let (id, parent) = (pid()?, pid()?);
        let is_live = id != ps_id && !fields.next()?.starts_with('Z');
        is_live.then_some(Process {
            id,
            parent,
            started: 0,
        })
    };
    Ok(String::from_utf8_lossy(&table)
        .lines()
        .filter_map(parse)
        .collect())
}
