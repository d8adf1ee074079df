//! One member of a TaskStore cluster.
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
//! The log is the source of truth. The state in memory answers requests. A start loads it from the newest snapshot
//! and applies the log after that. Payloads are in the snapshot's file, and those that came after it in memory, or in
//! sled if they are many. A snapshot never holds an entry that the local log could still lose.
//!
//! Each part is a crate of its own, so that imports run one way: program ▶ `server` ▶ `member` ▶ `service`, `backup` ▶
//! `raft` ▶ `storage` ▶ `state`. This crate is the program: its commands, and how a member starts and stops.
//!
//! Invariants:
//! - I1 nothing is acknowledged before it is fsynced on a quorum.
//! - I2 apply is deterministic.
//! - I3 the applied index moves in the same step as its effects.
//! - I4 a member id is never re-used; a wiped disk never rejoins under its old id.
//! - I5 corruption is never taken for a torn tail: a member whose acknowledged log cannot be read does
//!   not start Raft. The only exception is a last frame, within 20 ms of its fsync, whose damage looks like
//!   missing sectors. If it was acknowledged to a leader that still leads, that leader's heartbeats show it.
//! - I6 any failed write, fsync or rename of log, vote or identity ends the process.
//! - I7 a settle needs the current lease token; tokens only grow.
//! - I8 a create (by id), a settle (by token) and a claim (by claim id) take effect once.
//! - I9 every queue, page, payload, batch, connection count and buffer has a cap, all in the crate `limits`.
//! - I10 reads are linearizable unless the caller asks otherwise.

pub mod app;
pub mod cli;
pub mod background;
