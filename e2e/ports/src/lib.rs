//! TCP ports for the servers that tests and benchmarks start.
//!
//! A port that is only free now can be taken before the server binds it, by any socket that asks for an ephemeral port.
//! A reserved port stays bound to a socket that does not listen, so the kernel gives it to no one else.

use socket2::{Domain, Socket, Type};
use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

/// Reserves different ports, on all addresses, until this process exits.
///
/// A server can bind one if it sets `SO_REUSEADDR`, as those in Rust and Go do by default.
pub fn reserve<const N: usize>() -> io::Result<[u16; N]> {
    let mut ports = [0; N];
    for port in &mut ports {
        // The machine may lack IPv6.
        let socket =
            bind(Ipv6Addr::UNSPECIFIED.into()).or_else(|_| bind(Ipv4Addr::UNSPECIFIED.into()))?;
        let address = socket.local_addr()?.as_socket();
        *port = address.ok_or(io::ErrorKind::AddrNotAvailable)?.port();
        std::mem::forget(socket);
    }
    Ok(ports)
}

fn bind(ip: IpAddr) -> io::Result<Socket> {
    let address = SocketAddr::new(ip, 0);
    let socket = Socket::new(Domain::for_address(address), Type::STREAM, None)?;
    if ip.is_ipv6() {
        socket.set_only_v6(false)?;
    }
    socket.set_reuse_address(true)?;
    socket.bind(&address.into())?;
    Ok(socket)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::net::{TcpListener, TcpStream};

    #[test]
    fn a_reserved_port_is_never_given_out_as_an_ephemeral_port() {
        let reserved = reserve::<16>().unwrap();
        // Linux picks from about 7,000 ports, so this would hit one of 16 unreserved ports over 20 times.
        for _ in 0..10_000 {
            let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
            let port = listener.local_addr().unwrap().port();
            assert!(!reserved.contains(&port), "{port} was given out");
        }
    }

    #[test]
    fn a_server_can_start_and_restart_on_a_reserved_port() {
        let [port] = reserve().unwrap();
        let address = (Ipv4Addr::LOCALHOST, port);
        for _ in 0..2 {
            assert!(TcpStream::connect(address).is_err());
            let server = TcpListener::bind(address).unwrap();
            let _client = TcpStream::connect(address).unwrap();
            server.accept().unwrap();
        }
    }
}
