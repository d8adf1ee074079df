//! `taskstore lock`: runs a command while holding a record's lease, like `flock` with a file.
//!
//! ```text
//! taskstore lock ──▶ guard ──▶ command ──▶ its descendants
//! ```
//!
//! The lease is extended after each third of its duration. If two thirds pass without a response, or `taskstore lock`
//! is killed, the guard sends SIGTERM to the command and its descendants, and SIGKILL before the lease expires. So
//! nothing is still running when another holder gets the lock.

mod args;
mod command;
mod descendants;
pub mod environment;
mod guard;
mod signals;

use std::process::ExitCode;
use std::time::Duration;

use rustix::process::Pid;
use taskstore_api::{CallError, Lock, Records, TaskStoreClient, v1};
use tokio::time::Instant;
use tonic::Code;

pub use self::args::LockArgs;
use self::command::Outcome;
use self::signals::Signals;

const WAIT_ROUND: Duration = Duration::from_hours(24);
/// The shell's exit codes.
const NOT_FOUND: u8 = 127;
const NOT_EXECUTABLE: u8 = 126;
const SIGNAL_BASE: i32 = 128;

/// Returns the command's exit code, or 128 plus the number of the signal that killed it.
pub async fn run(args: LockArgs) -> anyhow::Result<ExitCode> {
    if let Some(holder) = args.guard_of.and_then(Pid::from_raw) {
        return guard::run(args, holder).await;
    }
    let mut guarded = command::guarded(&args)?;
    // A signal also interrupts the wait for the lock.
    let mut signals = Signals::listen()?;
    let client = args.connection.client().await?;
    let records = Records::new(client.clone(), args.namespace.as_str());
    let lock = tokio::select! {
        lock = acquire(&records, &args) => lock?,
        signal = signals.next() => return Ok(code(SIGNAL_BASE + signal.as_raw())),
    };
    let Some(lock) = lock else {
        eprintln!("taskstore: lock {} is held by another process", args.name);
        return Ok(args.conflict_exit_code.into());
    };
    guarded
        .env(environment::NAME, &args.name)
        .env(environment::TOKEN, lock.token().to_string());
    let outcome = command::run(guarded, &mut signals, lock.lost(), args.lease).await;
    if !lock.is_lost()
        && let Err(error) = release(&client, &records, &args, lock).await
    {
        eprintln!(
            "taskstore: cannot release lock {}, which will expire instead: {error}",
            args.name
        );
    }
    Ok(match outcome? {
        Outcome::Exited(status) => code(status),
        Outcome::LockLost => args.conflict_exit_code.into(),
    })
}

/// Waits for the lock, even through a failover. Returns `None` on timeout.
async fn acquire(records: &Records, args: &LockArgs) -> Result<Option<Lock>, CallError> {
    let holder = match &args.holder {
        Some(holder) => holder.clone(),
        None => {
            let host = rustix::system::uname();
            let host = host.nodename().to_string_lossy();
            format!("{host}, process {}", std::process::id())
        }
    };
    let began = Instant::now();
    loop {
        let wait = match args.wait {
            Some(wait) => wait.saturating_sub(began.elapsed()),
            None => WAIT_ROUND,
        };
        let locked = records.try_lock(&args.name, &holder, args.lease, wait);
        match locked.await {
            Ok(None) if args.wait.is_none() => {}
            Err(error) if is_transient(&error) && !wait.is_zero() => {
                eprintln!("taskstore: {error}; retrying");
            }
            locked => return locked,
        }
    }
}

/// Whether a retry may succeed although the client's own retries have failed.
pub fn is_transient(error: &CallError) -> bool {
    matches!(error.code, Code::Unavailable | Code::DeadlineExceeded)
}

/// Releases the lock and deletes its record, unless the record holds a value for the next holder.
async fn release(
    client: &TaskStoreClient,
    records: &Records,
    args: &LockArgs,
    lock: Lock,
) -> Result<(), CallError> {
    let request = v1::GetRecordsRequest {
        namespace: args.namespace.clone(),
        keys: vec![args.name.clone()],
        ..Default::default()
    };
    let found = client.get_records(request).await?.records.pop();
    if found.is_some_and(|record| record.value.is_empty()) {
        let delete = records.write().if_locked(&lock).delete(&args.name);
        match delete.try_send().await {
            Err(error) if !error.is_lease_lost() => return Err(error),
            _ => {}
        }
    }
    lock.release().await
}

fn code(code: i32) -> ExitCode {
    u8::try_from(code).unwrap_or(u8::MAX).into()
}
