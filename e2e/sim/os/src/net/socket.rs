//! The parts of tokio's socket API that the product uses.

use std::collections::VecDeque;
use std::future::poll_fn;
use std::io::{self, ErrorKind};
use std::net::SocketAddr;
use std::pin::Pin;
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use bytes::Buf;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use super::lookup_host;
use super::pipe::{self, BUFFER_BYTES, EndId, Packet, Phase};
use crate::process::Process;
use crate::sleep;
use crate::world::{World, world};

const SYN_RETRANSMIT: Duration = Duration::from_secs(1);

pub struct Listener {
    pub process: Process,
    backlog: VecDeque<(EndId, SocketAddr)>,
    acceptor: Option<Waker>,
}

#[derive(Debug)]
pub struct TcpListener(SocketAddr);

impl TcpListener {
    /// Binds the port on the process's own address.
    pub async fn bind(address: impl Into<SocketAddr>) -> io::Result<TcpListener> {
        let (world, process) = (&mut *world(), Process::current());
        let address = SocketAddr::new(world.processes[process.0].ip, address.into().port());
        if world.network.listeners.contains_key(&address) {
            return Err(ErrorKind::AddrInUse.into());
        }
        let listener = Listener {
            process,
            backlog: VecDeque::new(),
            acceptor: None,
        };
        world.network.listeners.insert(address, listener);
        Ok(TcpListener(address))
    }

    pub async fn accept(&self) -> io::Result<(TcpStream, SocketAddr)> {
        poll_fn(|context| {
            let listeners = &mut world().network.listeners;
            let listener = listeners.get_mut(&self.0).expect("it is bound");
            let Some((id, peer)) = listener.backlog.pop_front() else {
                listener.acceptor = Some(context.waker().clone());
                return Poll::Pending;
            };
            Poll::Ready(Ok((TcpStream { id, peer }, peer)))
        })
        .await
    }
}

impl Drop for TcpListener {
    fn drop(&mut self) {
        let world = &mut *world();
        let listener = world.network.listeners.remove(&self.0);
        for (id, _) in listener.into_iter().flat_map(|it| it.backlog) {
            pipe::close(world, id);
        }
    }
}

#[derive(Debug)]
pub struct TcpStream {
    id: EndId,
    peer: SocketAddr,
}

/// What `connect` accepts.
pub trait Address {
    fn host_and_port(&self) -> String;
}

impl Address for &str {
    fn host_and_port(&self) -> String {
        self.to_string()
    }
}

impl Address for SocketAddr {
    fn host_and_port(&self) -> String {
        self.to_string()
    }
}

impl Address for &[SocketAddr] {
    fn host_and_port(&self) -> String {
        self[0].to_string()
    }
}

impl TcpStream {
    pub async fn connect(address: impl Address) -> io::Result<TcpStream> {
        let peer = lookup_host(&address.host_and_port()).await?.next();
        let peer = peer.ok_or(ErrorKind::NotFound)?;
        let backend = backend(&mut world(), peer).ok_or(ErrorKind::ConnectionRefused)?;
        loop {
            let round_trip = round_trip(&mut world(), backend);
            sleep(round_trip.unwrap_or(SYN_RETRANSMIT)).await;
            if round_trip.is_some() {
                let id = establish(&mut world(), backend).ok_or(ErrorKind::ConnectionRefused)?;
                return Ok(TcpStream { id, peer });
            }
        }
    }

    pub fn peer_addr(&self) -> io::Result<SocketAddr> {
        Ok(self.peer)
    }

    pub fn set_nodelay(&self, _: bool) -> io::Result<()> {
        Ok(())
    }
}

fn backend(world: &mut World, address: SocketAddr) -> Option<SocketAddr> {
    match world.network.virtual_ips.get(&address.ip()) {
        Some(backends) => Some(SocketAddr::new(
            *world.rng.choice(backends)?,
            address.port(),
        )),
        None => Some(address),
    }
}

/// `None` if no response would arrive.
fn round_trip(world: &mut World, to: SocketAddr) -> Option<Duration> {
    let own = world.processes[Process::current().0].machine;
    let other = *world.network.addresses.get(&to.ip())?;
    let is_open = world.is_reachable(own, other) && world.is_reachable(other, own);
    is_open.then(|| Duration::from_millis(2 * world.latency_ms(own, other)))
}

fn establish(world: &mut World, to: SocketAddr) -> Option<EndId> {
    let (client, server) = (
        Process::current(),
        world.network.listeners.get(&to)?.process,
    );
    let from = SocketAddr::new(world.processes[client.0].ip, 0);
    let id = pipe::open(world, client, server);
    let listener = world.network.listeners.get_mut(&to)?;
    listener.backlog.push_back((id.peer(), from));
    let acceptor = listener.acceptor.take();
    world.wake(server, acceptor);
    Some(id)
}

impl AsyncRead for TcpStream {
    fn poll_read(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        into: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let world = &mut *world();
        let end = world.end(self.id);
        match end.phase {
            _ if !end.received.is_empty() => {}
            Phase::Open => {
                end.reader = Some(context.waker().clone());
                return Poll::Pending;
            }
            Phase::Finished => return Poll::Ready(Ok(())),
            Phase::Reset | Phase::Closed => {
                return Poll::Ready(Err(ErrorKind::ConnectionReset.into()));
            }
        }
        let bytes = end.received.len().min(into.remaining());
        into.put_slice(&end.received[..bytes]);
        end.received.advance(bytes);
        end.buffered_bytes -= bytes;
        let peer = world.end(self.id.peer());
        let (process, writer) = (peer.process, peer.writer.take());
        world.wake(process, writer);
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for TcpStream {
    fn poll_write(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        let world = &mut *world();
        if world.end(self.id).phase == Phase::Reset {
            return Poll::Ready(Err(ErrorKind::BrokenPipe.into()));
        }
        let free_bytes = BUFFER_BYTES - world.end(self.id.peer()).buffered_bytes;
        if free_bytes == 0 {
            world.end(self.id).writer = Some(context.waker().clone());
            return Poll::Pending;
        }
        let bytes = &bytes[..bytes.len().min(free_bytes)];
        pipe::send(world, self.id, Packet::Data(bytes.into()));
        Poll::Ready(Ok(bytes.len()))
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        pipe::send(&mut world(), self.id, Packet::Finish);
        Poll::Ready(Ok(()))
    }
}

impl Drop for TcpStream {
    fn drop(&mut self) {
        pipe::close(&mut world(), self.id);
    }
}
