//! TCP proxies between local members, which can partition them by dropping traffic silently.
//!
//! Members know each other by the proxies' ports. All loopback connections come from one address, so a proxy identifies
//! the calling member by the process that owns the socket.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::{fs, io};

use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio::task::JoinHandle;

use crate::link::Link;

/// Two members, by index.
pub type Pair = (usize, usize);

#[derive(Default)]
pub struct Proxies {
    cut: watch::Sender<Vec<Pair>>,
    processes: watch::Sender<BTreeMap<usize, u32>>,
    listeners: BTreeMap<usize, JoinHandle<()>>,
    pub(crate) links: BTreeMap<usize, Arc<Link>>,
}

impl Proxies {
    /// Listens at `proxy`, and forwards to the member's peer port at `target`.
    pub fn add(&mut self, member: usize, proxy: SocketAddr, target: SocketAddr) -> io::Result<()> {
        let listener = std::net::TcpListener::bind(proxy)?;
        listener.set_nonblocking(true)?;
        let listener = TcpListener::from_std(listener)?;
        let (cut, processes) = (self.cut.subscribe(), self.processes.subscribe());
        let link = self.links.entry(member).or_default().clone();
        let accept = async move {
            while let Ok((inbound, _)) = listener.accept().await {
                let processes = processes.borrow().clone();
                // A caller that has already gone has no process.
                if let Some(from) = caller(&inbound, &processes) {
                    tokio::spawn(forward(
                        inbound,
                        target,
                        (from, member),
                        cut.clone(),
                        link.clone(),
                    ));
                }
            }
        };
        self.listeners.insert(member, tokio::spawn(accept));
        Ok(())
    }

    /// Closes the proxy of a member that is gone for good.
    pub fn remove(&mut self, member: usize) {
        self.processes.send_modify(|all| {
            all.remove(&member);
        });
        if let Some(listener) = self.listeners.remove(&member) {
            listener.abort();
        }
    }

    /// Call this whenever a member starts. Until then, its connections are closed.
    pub fn set_process(&self, member: usize, pid: u32) {
        self.processes.send_modify(|all| {
            all.insert(member, pid);
        });
    }

    /// Partitions these pairs of members, and heals all others.
    pub fn cut(&self, pairs: Vec<Pair>) {
        self.cut.send_replace(pairs);
    }
}

async fn forward(
    mut inbound: TcpStream,
    to: SocketAddr,
    (from, into): Pair,
    mut cut: watch::Receiver<Vec<Pair>>,
    link: Arc<Link>,
) {
    let is_cut = |cut: &Vec<Pair>| cut.contains(&(from, into)) || cut.contains(&(into, from));
    let mut now = cut.clone();
    if now.wait_for(|cut| !is_cut(cut)).await.is_err() {
        return;
    }
    let Ok(mut outbound) = TcpStream::connect(to).await else {
        return;
    };
    // Nagle's algorithm would add up to 40 ms to a commit.
    if inbound
        .set_nodelay(true)
        .and(outbound.set_nodelay(true))
        .is_err()
    {
        return;
    }
    let ((from_caller, to_caller), (from_member, to_member)) = (inbound.split(), outbound.split());
    let back = Link::default();
    let mut copy = std::pin::pin!(async {
        tokio::try_join!(
            link.copy(from_caller, to_member),
            back.copy(from_member, to_caller)
        )
    });
    loop {
        let silence = async { cut.wait_for(is_cut).await.is_ok() };
        tokio::select! {
            _ = &mut copy => return,
            is_silent = silence => if !is_silent { return },
        }
        if now.wait_for(|cut| !is_cut(cut)).await.is_err() {
            return;
        }
    }
}

/// Returns the member at the other end of a connection.
fn caller(inbound: &TcpStream, processes: &BTreeMap<usize, u32>) -> Option<usize> {
    let (here, there) = (inbound.local_addr().ok()?, inbound.peer_addr().ok()?);
    let ends = format!("{} {}", in_table(there)?, in_table(here)?);
    let table = fs::read_to_string("/proc/net/tcp").ok()?;
    let socket = table.lines().find(|line| line.contains(&ends))?;
    let socket = format!("socket:[{}]", socket.split_whitespace().nth(9)?);
    let owner = processes.iter().find(|(_, pid)| {
        let files = fs::read_dir(format!("/proc/{pid}/fd"));
        let mut files = files.into_iter().flatten().flatten();
        files.any(|file| fs::read_link(file.path()).is_ok_and(|to| to.as_os_str() == &*socket))
    });
    owner.map(|(member, _)| *member)
}

/// Formats an address as in `/proc/net/tcp`.
fn in_table(address: SocketAddr) -> Option<String> {
    let SocketAddr::V4(address) = address else {
        return None;
    };
    let ip = u32::from_ne_bytes(address.ip().octets());
    Some(format!("{ip:08X}:{:04X}", address.port()))
}
