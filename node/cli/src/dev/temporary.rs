//! `taskstore dev --temporary`: a store for one test, which leaves nothing behind even if the test is killed.

use std::io;

use rustix::process::{Signal, getpid, kill_process};
use tempfile::TempDir;

use super::DevArgs;

/// Selects free ports and a new data directory, which is deleted on drop.
pub fn configure(args: &mut DevArgs) -> io::Result<TempDir> {
    let dir = TempDir::with_prefix("taskstore-")?;
    args.data_dir = dir.path().into();
    (args.client_port, args.health_port) = (0, 0);
    Ok(dir)
}

/// Blocks. The store must already handle signals.
pub fn stop_when_stdin_closes() {
    let _ = io::copy(&mut io::stdin(), &mut io::sink());
    let _ = kill_process(getpid(), Signal::TERM);
}
