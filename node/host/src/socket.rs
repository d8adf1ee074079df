//! Socket options that only limit kernel memory. They do nothing in the simulator and outside Linux.

use std::io;

use crate::net::{TcpListener, TcpStream};

/// The kernel caps `connections` at `net.core.somaxconn`.
pub fn set_backlog(listener: &TcpListener, connections: i32) -> io::Result<()> {
    #[cfg(all(target_os = "linux", not(feature = "simulation")))]
    socket2::SockRef::from(listener).listen(connections)?;
    let _ = (listener, connections);
    Ok(())
}

/// Sets `TCP_NOTSENT_LOWAT`: writes block while this much is not yet sent.
pub fn limit_unsent(socket: &TcpStream, bytes: u32) -> io::Result<()> {
    #[cfg(all(target_os = "linux", not(feature = "simulation")))]
    socket2::SockRef::from(socket).set_tcp_notsent_lowat(bytes)?;
    let _ = (socket, bytes);
    Ok(())
}
