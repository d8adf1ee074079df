//! Transport tests with real loopback sockets, real certificates and a scripted Raft.

mod appends;
mod calls;
mod golden;
mod handshakes;
mod rig;
mod snapshots;
mod tls;
