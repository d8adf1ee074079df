//! Clients for the members' admin ports and for the API server.

pub mod api_server;
pub mod calls;
pub mod members;
pub mod objects;
pub mod orders;
pub mod report;
pub mod signer;
pub mod streams;
