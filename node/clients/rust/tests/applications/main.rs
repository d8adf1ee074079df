//! Tests what an application meets besides the store: installation, reverse proxies, typed queues and test helpers.

mod install;
mod proxies;
mod typed;
