//! The addresses and ports of members.

use std::net::{IpAddr, Ipv6Addr};

use raft::loopback::own_address;
use taskstore_wire::ports::Ports;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Network {
    /// Each member has its own IPv4 loopback address, with the default ports.
    Direct,
    /// Like `Direct`, but a proxy has each member's default peer port, so that members can be partitioned.
    Proxied,
    /// IPv6 has a single loopback address, so the members differ by port.
    Ipv6,
}

impl Network {
    /// Returns where a new member listens.
    pub(crate) fn allocate(self) -> (IpAddr, Ports) {
        let mut ports = Ports::default();
        match self {
            Network::Direct => {}
            Network::Proxied => ports.peer = 7404,
            Network::Ipv6 => {
                [ports.client, ports.admin, ports.peer, ports.health] =
                    ports::reserve().expect("no port is free");
                return (Ipv6Addr::LOCALHOST.into(), ports);
            }
        }
        (own_address().into(), ports)
    }
}
