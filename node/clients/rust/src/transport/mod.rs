//! Sends one attempt of a call to one member. Retries and failover are in `client.rs`.

pub(crate) mod cluster_view;
pub(crate) mod connection;
pub(crate) mod leader;
pub(crate) mod overdue;
pub(crate) mod period;
mod probe;
mod proxy;
pub(crate) mod slots;
mod stream;
mod target;
pub(crate) mod token;
