//! The networking code that members, the operator and the Rust client share: gRPC stubs, stream framing, TLS and the
//! client for the admin port. `taskstore-api` re-exports all but `codec`, `dial` and `ports`, so the rest is public
//! API.

pub mod admin;
pub mod codec;
pub mod dial;
pub mod frames;
pub mod ports;
pub mod quiet;
pub mod tls;
#[allow(missing_docs, clippy::all)]
#[rustfmt::skip]
pub mod v1;

/// Header with an incarnation, the cluster's epoch. A response has the member's own. A request has the highest that
/// the client has seen, and a member of an older incarnation rejects it with WRONG_INCARNATION.
pub const INCARNATION_HEADER: &str = "taskstore-incarnation";

/// Response header of a `Calls` stream, with the id of the store.
pub const STORE_HEADER: &str = "taskstore-store";
