//! The public interface of a member: the client and admin protocols, generated from `proto/`, and clients for
//! both.
//!
//! ```no_run
//! # async fn example() -> Result<(), Box<dyn std::error::Error>> {
//! use taskstore_api::{Endpoints, TaskStoreClient, Trust, v1};
//!
//! let endpoints = Endpoints { addresses: vec!["127.0.0.1:7400".into()], trust: Trust::Plain };
//! let client = TaskStoreClient::connect(&endpoints)?;
//! let task = v1::NewTask { payload: "hello".into(), ..Default::default() };
//! client.create(v1::CreateRequest { namespace: "shop".into(), queue: "mail".into(), task: Some(task) }).await?;
//! # Ok(())
//! # }
//! ```

pub mod admin;
mod client;
mod codec;
mod direct;
mod endpoints;
mod error;
pub mod frames;
mod incarnation;
mod lease;
mod line;
mod lock;
mod method;
pub mod quiet;
mod reach;
mod records;
mod stream;
pub mod tls;
mod token;
#[cfg(feature = "opentelemetry")]
mod trace;
mod watch;
mod worker;
mod write;

use std::sync::{Mutex, MutexGuard, PoisonError};

pub use client::{CALL_DEADLINE, TaskStoreClient};
pub use endpoints::{Endpoints, Identity, Pem, Trust};
pub use error::CallError;
pub use lock::Lock;
pub use method::{Method, Paged};
pub use records::{Record, Records};
pub use taskstore_proto::{DESCRIPTORS, ERROR_BYTES_MAX};
pub use watch::{Change, Watch, Watched};
pub use worker::{Failure, Worker};
pub use write::Write;

/// Carries an incarnation. On an answer of the client port it is that of the answering member. On a request
/// it is the latest that the caller has heard of, and a member of an earlier one refuses the request with
/// WRONG_INCARNATION.
pub const INCARNATION_HEADER: &str = "taskstore-incarnation";

/// Carries the id of the store on the answer to a stream of calls.
pub const STORE_HEADER: &str = "taskstore-store";

#[allow(missing_docs, clippy::all)]
#[rustfmt::skip]
pub mod v1;

/// Locks a mutex, also after a panic of its last holder. Each holder in this crate leaves a valid value at every step.
fn locked<T>(value: &Mutex<T>) -> MutexGuard<'_, T> {
    value.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Compiles the programs on the pages about tasks and records as doctests.
#[cfg(doctest)]
#[doc = include_str!("../../../../docs/tasks.md")]
#[doc = include_str!("../../../../docs/records.md")]
struct Pages;
