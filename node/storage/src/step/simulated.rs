//! Passes steps to the simulator's disk.

use std::io;
use std::sync::Arc;

use super::{FileOp, Step};

type Operation<'a> = &'a mut dyn FnMut() -> io::Result<()>;
type RunStep = dyn Fn(Step, FileOp<'_>, Operation<'_>) -> io::Result<()> + Send + Sync;

/// The simulator provides one to each member.
#[derive(Clone)]
pub struct Disk {
    /// Runs the operation once, or fails without running it.
    pub run: Arc<RunStep>,
    pub before_read: Arc<dyn Fn() + Send + Sync>,
    pub free_bytes: Arc<dyn Fn() -> u64 + Send + Sync>,
    pub volume_bytes: Arc<dyn Fn() -> u64 + Send + Sync>,
}

pub fn run_step<T>(
    step: Step,
    act: FileOp<'_>,
    operation: impl FnOnce() -> io::Result<T>,
) -> io::Result<T> {
    let disk = host::provided::<Disk>().expect("every member has a disk");
    let (mut operation, mut done) = (Some(operation), None);
    (disk.run)(step, act, &mut || {
        done = operation.take().map(|run| run()).transpose()?;
        Ok(())
    })?;
    Ok(done.expect("the operation has run"))
}
