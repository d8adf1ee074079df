//! `taskstore lock`: runs a command while it holds the lease of a record, as `flock` does with a file.
//!
//! ```text
//! taskstore lock ──▶ guard ──▶ command ──▶ what it starts
//! ```
//!
//! While the command runs, the lease is extended after each third of its length. When two thirds are over
//! without an answer of the store, or when `taskstore lock` is killed, the guard sends SIGTERM to the command and
//! all that it has started, and SIGKILL before the lease ends. So nothing is left when another machine gets the
//! lock.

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
use self::command::Ended;
use self::signals::Signals;

const A_DAY: Duration = Duration::from_hours(24);
/// Exit codes as of shells.
const NOT_FOUND: u8 = 127;
const NOT_RUN: u8 = 126;
const BY_SIGNAL: i32 = 128;

/// Returns the exit code of the command, or 128 and the number of the signal that ended it.
pub async fn run(args: LockArgs) -> anyhow::Result<ExitCode> {
    if let Some(holder) = args.guard_of.and_then(Pid::from_raw) {
        return guard::run(args, holder).await;
    }
    // A signal also ends the wait for the lock.
    let mut signals = Signals::listen()?;
    let client = args.connection.client().await?;
    let records = Records::new(client.clone(), args.namespace.as_str());
    let lock = tokio::select! {
        lock = acquire(&records, &args) => lock?,
        signal = signals.next() => return Ok(code(BY_SIGNAL + signal.as_raw())),
    };
    let Some(lock) = lock else {
        eprintln!("taskstore: the lock {} is taken", args.name);
        return Ok(args.conflict_exit_code.into());
    };
    let mut guarded = command::guarded(&args);
    guarded
        .env(environment::NAME, &args.name)
        .env(environment::TOKEN, lock.token().to_string());
    let ended = command::run(guarded, &mut signals, lock.lost(), args.lease).await;
    if !lock.is_lost()
        && let Err(error) = release(&client, &records, &args, lock).await
    {
        eprintln!("taskstore: the lock {} ends by itself: {error}", args.name);
    }
    Ok(match ended? {
        Ended::With(status) => code(status),
        Ended::Lost => args.conflict_exit_code.into(),
    })
}

/// Waits for the lock, also while the store has no leader. Returns `None` if it was not free in time.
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
            None => A_DAY,
        };
        let locked = records.try_lock(&args.name, &holder, args.lease, wait);
        match locked.await {
            Ok(None) if args.wait.is_none() => {}
            Err(error) if is_transient(&error) && !wait.is_zero() => {
                eprintln!("taskstore: {error}; trying again");
            }
            locked => return locked,
        }
    }
}

/// Whether the same request can succeed later. The client has tried for a while already.
pub fn is_transient(error: &CallError) -> bool {
    matches!(error.code, Code::Unavailable | Code::DeadlineExceeded)
}

/// Ends the lock. Its record goes, too, unless somebody has put a value there for the next holder.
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
        match delete.send().await {
            Err(error) if !error.is_lease_lost() => return Err(error),
            _ => {}
        }
    }
    lock.release().await
}

fn code(code: i32) -> ExitCode {
    u8::try_from(code).unwrap_or(u8::MAX).into()
}
