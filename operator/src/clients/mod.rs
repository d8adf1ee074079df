//! Clients for the members' admin ports and for the API server.

pub mod api_server;
pub mod backups;
pub mod calls;
mod capacity;
pub mod comparisons;
pub mod issuer;
pub mod members;
pub mod objects;
pub mod report;
mod slow_entry;
mod standby;
pub mod streams;
