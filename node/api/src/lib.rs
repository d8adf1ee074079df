//! The crate that Rust applications depend on to use TaskStore. Start with [`TaskStoreClient`], [`Worker`] or
//! [`Records`].
//!
//! It only re-exports the client in `node/clients/rust`, and keeps the name and path of the dependency stable.

pub use taskstore_client::*;
