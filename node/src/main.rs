//! The `taskstore` binary: a cluster member and the command-line client. A write flows through a member like this:
//!
//! ```text
//! clients ─▶ server ─▶ service ─▶ raft ─▶ storage/log ──fsync──▶ disk
//!                         ▲         │           │ committed
//!                         │         ▼           ▼
//!                      outcome ◀─ storage/machine ─▶ state::apply (rows in memory)
//!                                                       │ payloads
//!                                                       ▼
//!                             snapshot files ◀─── storage/tiers (memory, then sled)
//! ```
//!
//! The log is the source of truth, and the in-memory state serves requests. At startup, a member loads the newest
//! snapshot and replays the log after it. Payloads stay in their files; newer ones are in memory, or spill to
//! disk. A snapshot never contains an entry that the local log could still lose.
//!
//! Each layer is a crate, so imports run one way: `cli` ▶ `app` ▶ `server` ▶ `member` ▶ `service`, `backup` ▶
//! `raft` ▶ `storage` ▶ `state`.
//!
//! Invariants:
//! - I1 nothing is acknowledged before it is fsynced on a quorum.
//! - I2 apply is deterministic.
//! - I3 the applied index moves in the same step as its effects.
//! - I4 a member id is never reused; a wiped disk never rejoins under its old id.
//! - I5 corruption is never mistaken for a torn tail: a member whose acknowledged log cannot be read does
//!   not start Raft. The only exception is a last frame, within 20 ms of its fsync, whose damage looks like
//!   missing sectors. If it was acknowledged to a current leader, its heartbeats reveal the loss.
//! - I6 any failed write, fsync or rename of log, vote or identity exits the process.
//! - I7 a settle, or a write fenced by a record lock, needs the current lease token; tokens only increase.
//! - I8 a create (by id), a settle (by token) and a claim (by claim id) are idempotent.
//! - I9 every queue, page, payload, batch, connection count and buffer has a limit; the shared ones are in `limits`.
//! - I10 reads are linearizable unless the caller asks otherwise.

use std::process::ExitCode;

/// mimalloc returns the memory of short-lived batches, state copies and responses to the OS.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> ExitCode {
    cli::main()
}
