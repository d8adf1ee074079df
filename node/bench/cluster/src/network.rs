//! The addresses and ports of members.

use std::net::{IpAddr, Ipv6Addr, TcpListener};
use std::sync::LazyLock;
use std::sync::atomic::{AtomicU16, Ordering};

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
                    [(); 4].map(|()| free_port());
                return (Ipv6Addr::LOCALHOST.into(), ports);
            }
        }
        (own_address().into(), ports)
    }
}

/// Returns a port below the ephemeral range, so that no outgoing connection takes it before the member binds it.
fn free_port() -> u16 {
    static NEXT: LazyLock<AtomicU16> = LazyLock::new(|| fastrand::u16(20_000..30_000).into());
    loop {
        let port = NEXT.fetch_add(1, Ordering::Relaxed);
        match TcpListener::bind((Ipv6Addr::LOCALHOST, port)) {
            Err(error) if error.kind() == std::io::ErrorKind::AddrInUse => {}
            // After any other error, the member fails and reports it.
            _ => return port,
        }
    }
}
