//! Real members in one process: log on disk, sockets on the loopback, certificates. Tests of the crates above use them,
//! too.

pub mod cluster;
pub mod links;
