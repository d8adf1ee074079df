//! The TaskStore protocol: message types and limits, generated from the `.proto` files in `taskstore/v1`.
//!
//! `codegen` turns those files into the types in [`v1`], and into the gRPC stubs, request validation, JSON tables and
//! Python types of other crates. This crate has no networking dependency, so the state machine can use it.
//! [`level`] has the table of feature levels.

pub mod level;
mod non_empty;
#[allow(missing_docs, clippy::all)]
#[rustfmt::skip]
pub mod v1;

/// The protocol as an encoded `google.protobuf.FileDescriptorSet`, with comments and imports.
pub const DESCRIPTORS: &[u8] = include_bytes!("v1.descriptors");

/// The name under which members know the token that the operator generates for apps.
pub const DEFAULT_TOKEN_NAME: &str = "default-app";

/// Maximum size of the error text that the store keeps for a failed attempt.
pub const ERROR_BYTES_MAX: usize = 4_096;
/// Maximum size of a request on a `Calls` stream. A larger one would delay the calls behind it.
pub const STREAM_REQUEST_BYTES_MAX: usize = 256 << 10;
/// Maximum number of in-flight calls on a `Calls` stream.
pub const STREAM_CALLS_MAX: usize = 1_024;
