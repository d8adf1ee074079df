//! Socket calls that do nothing in the simulator.

use std::io;
use std::net::SocketAddr;

use crate::net::{TcpListener, TcpStream};

pub fn local_address(listener: &TcpListener) -> Option<SocketAddr> {
    #[cfg(not(simulation))]
    if let Ok(address) = listener.local_addr() {
        return Some(address);
    }
    let _ = listener;
    None
}

/// The kernel caps `connections` at `net.core.somaxconn`.
pub fn set_backlog(listener: &TcpListener, connections: i32) -> io::Result<()> {
    #[cfg(all(unix, not(simulation)))]
    socket2::SockRef::from(listener).listen(connections)?;
    let _ = (listener, connections);
    Ok(())
}

/// Sets `TCP_NOTSENT_LOWAT`: writes block while this much is not yet sent.
pub fn limit_unsent(socket: &TcpStream, bytes: u32) -> io::Result<()> {
    #[cfg(all(unix, not(simulation)))]
    crate::os::limit_unsent(socket, bytes)?;
    let _ = (socket, bytes);
    Ok(())
}
