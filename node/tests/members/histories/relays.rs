//! Proxies the connections between members and can partition them, dropping traffic silently.
//!
//! Members know each other by the relays' ports. All loopback connections come from one address, so a relay identifies
//! the calling member by the process that owns the socket.

use std::fs;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};

use member::config::Ports;
use tokio::io::copy_bidirectional;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;

use crate::harness::Cluster;

pub const RELAY_PORT: u16 = 7404;

/// Two members, by their places in the cluster.
type Pair = (usize, usize);

pub struct Relays {
    cut: watch::Sender<Vec<Pair>>,
    processes: Arc<Mutex<Vec<u32>>>,
}

impl Relays {
    pub async fn start(cluster: &Cluster) -> Relays {
        let relays = Relays {
            cut: watch::Sender::default(),
            processes: Arc::default(),
        };
        relays.find_members(cluster);
        for (to, member) in cluster.members.iter().enumerate() {
            let listener = TcpListener::bind((member.address, RELAY_PORT)).await;
            let (listener, processes) = (listener.unwrap(), Arc::clone(&relays.processes));
            let address = SocketAddr::from((member.address, Ports::default().peer));
            let cut = relays.cut.subscribe();
            tokio::spawn(async move {
                while let Ok((near, _)) = listener.accept().await {
                    let processes = processes.lock().unwrap().clone();
                    // A caller that has already gone has no process.
                    if let Some(from) = caller(&near, &processes) {
                        tokio::spawn(carry(near, address, (from, to), cut.clone()));
                    }
                }
            });
        }
        relays
    }

    /// Notes the processes of the members. Call this after a member was started again.
    pub fn find_members(&self, cluster: &Cluster) {
        let processes = cluster.members.iter().map(|member| member.child.id());
        *self.processes.lock().unwrap() = processes.collect();
    }

    /// Partitions these pairs of members, and heals all others.
    pub fn cut(&self, pairs: Vec<Pair>) {
        self.cut.send_replace(pairs);
    }
}

async fn carry(
    mut near: TcpStream,
    to: SocketAddr,
    (from, into): Pair,
    mut cut: watch::Receiver<Vec<Pair>>,
) {
    let is_cut = |cut: &Vec<Pair>| cut.contains(&(from, into)) || cut.contains(&(into, from));
    let mut now = cut.clone();
    if now.wait_for(|cut| !is_cut(cut)).await.is_err() {
        return;
    }
    let Ok(mut far) = TcpStream::connect(to).await else {
        return;
    };
    let mut copy = std::pin::pin!(copy_bidirectional(&mut near, &mut far));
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

/// Returns which of the processes is at the other end of a connection.
fn caller(near: &TcpStream, processes: &[u32]) -> Option<usize> {
    let (here, there) = (near.local_addr().ok()?, near.peer_addr().ok()?);
    let ends = format!("{} {}", in_table(there)?, in_table(here)?);
    let table = fs::read_to_string("/proc/net/tcp").ok()?;
    let socket = table.lines().find(|line| line.contains(&ends))?;
    let socket = format!("socket:[{}]", socket.split_whitespace().nth(9)?);
    processes.iter().position(|process| {
        let files = fs::read_dir(format!("/proc/{process}/fd"));
        let mut files = files.into_iter().flatten().flatten();
        files.any(|file| fs::read_link(file.path()).is_ok_and(|to| to.as_os_str() == &*socket))
    })
}

/// Writes an address as the system's table of connections does.
fn in_table(address: SocketAddr) -> Option<String> {
    let SocketAddr::V4(address) = address else {
        return None;
    };
    let ip = u32::from_ne_bytes(address.ip().octets());
    Some(format!("{ip:08X}:{:04X}", address.port()))
}
