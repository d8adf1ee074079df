//! Backups and point-in-time restore, on S3, Google Cloud Storage, Azure or a local directory.
//!
//! ```text
//! write:   snapshot ─▶ hashed parts ─▶ read back and verified ─▶ manifest (conditional create)
//! log:     committed entries ─▶ hash-chained segments, every few seconds
//! restore: manifest ─▶ parts ─▶ snapshot ─▶ + segments up to the target ─▶ state of a new incarnation
//! standby: a restore that keeps following the log, until it has fenced the primary
//!
//! <prefix>/<cluster id>/<incarnation>/backups/<name>/<snapshot id>/00000.part, 00001.part, …
//!                                    /backups/<name>/manifest.json
//!                                    /deleted/<name>.json
//!                                    /heartbeat
//!                                    /log/<first index>.segment
//! ```
//!
//! A directory is a backup only if it has a manifest. That is written last, with a conditional create, so two members
//! writing the same backup end up with one, and a crash leaves a complete backup or none. Parts are stored under their
//! snapshot's id, so attempts from different snapshots never overwrite each other. Each lineage (cluster id and
//! incarnation) has its own directory, which only its members write to. With encryption `keys`, every part and log
//! segment is encrypted before it leaves the member; the manifest is not.

pub mod bucket;
pub mod check;
pub mod delete;
pub mod download;
pub mod encryption;
pub mod error;
pub mod heartbeat;
pub mod layout;
pub mod list;
pub mod log;
pub mod manifest;
pub mod names;
pub mod parts;
pub mod predecessors;
pub mod progress;
mod rate_limit;
pub mod recoverable;
pub mod restore;
pub mod restore_test;
pub mod retention;
pub mod standby;
mod tip;
mod tombstone;
pub mod usage;
pub mod verify;
pub mod write;

#[cfg(any(test, feature = "testing"))]
pub mod testing;
#[cfg(test)]
pub(crate) mod tests;
