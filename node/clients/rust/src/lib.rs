//! The Rust client for TaskStore. Applications depend on it through the `taskstore-api` crate.
//!
//! [`Worker`] and [`Records`] are built on [`TaskStoreClient`], which makes every call idempotent, retries it and fails
//! over between members. Each attempt goes through `transport`, which multiplexes calls over one gRPC stream per
//! member. [`v1`] has the protocol's messages and gRPC stubs, and [`admin`] is the operator's client for the admin port.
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

mod client;
mod endpoints;
mod error;
mod lease;
mod method;
mod mounted;
mod records;
pub mod testing;
#[cfg(feature = "opentelemetry")]
mod trace;
mod transport;
mod typed_queue;
#[allow(missing_docs, clippy::all)]
#[rustfmt::skip]
pub mod v1;
mod worker;
mod workflow;

use std::sync::{Mutex, MutexGuard, PoisonError};

pub use client::{CALL_DEADLINE, TaskStoreClient};
pub use endpoints::{Endpoints, Identity, Pem, Trust};
pub use error::CallError;
pub use method::{Method, Paged};
pub use records::lock::Lock;
pub use records::transaction::Write;
pub use records::watch::{Change, Watch, Watched};
pub use records::{Record, Records};
pub use taskstore_proto::{DESCRIPTORS, ERROR_BYTES_MAX};
pub use taskstore_wire::{INCARNATION_HEADER, STORE_HEADER, admin, frames, quiet, tls};
pub use typed_queue::TypedQueue;
pub use worker::{Busy, Context, Failure, Health, Outcome, Router, Worker};
pub use workflow::Steps;

/// Locks a mutex, ignoring poisoning. Every critical section in this crate leaves its value valid at each step.
fn locked<T>(value: &Mutex<T>) -> MutexGuard<'_, T> {
    value.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Compiles the manual's Rust examples as doctests.
#[cfg(doctest)]
#[doc = include_str!("../../../../docs/rust.md")]
#[doc = include_str!("../../../../docs/records.md")]
struct Manual;
