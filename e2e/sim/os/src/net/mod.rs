//! The network: DNS, addresses, virtual IPs and the links between machines.
//!
//! A connection is a pair of bounded, ordered byte pipes. A cut link holds their bytes until it is restored, as TCP
//! retransmits them. A closed port refuses connections, and a machine that is down is silent.

mod pipe;
mod socket;

use std::collections::BTreeMap;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use self::pipe::Pipes;
pub(crate) use self::pipe::deliver_next;
use self::socket::Listener;
pub use self::socket::{TcpListener, TcpStream};
use crate::machine::Machine;
use crate::process::Process;
use crate::sleep;
use crate::world::{World, world};

/// How long a resolver waits for a DNS server that does not respond.
const DNS_TIMEOUT: Duration = Duration::from_secs(10);

#[derive(Default)]
pub struct Network {
    /// The highest latency of a healthy link.
    latency_ms_max: u64,
    names: BTreeMap<String, IpAddr>,
    addresses: BTreeMap<IpAddr, Machine>,
    virtual_ips: BTreeMap<IpAddr, Vec<IpAddr>>,
    faults: BTreeMap<u64, LinkFault>,
    next_fault: u64,
    listeners: BTreeMap<SocketAddr, Listener>,
    pipes: Pipes,
}

#[derive(Debug, Clone)]
pub enum LinkFault {
    /// Nothing gets from any machine of the first list to one of the second.
    Cut(Vec<Machine>, Vec<Machine>),
    /// Everything from and to these machines takes up to this much longer.
    Delay(Vec<Machine>, Duration),
    /// Each connection to these machines carries this many bytes per second.
    Throughput(Vec<Machine>, u64),
    /// These machines cannot reach the DNS server.
    NoDns(Vec<Machine>),
}

/// Ends its fault when it is dropped.
pub struct Injected(u64);

impl LinkFault {
    pub fn inject(self) -> Injected {
        let network = &mut world().network;
        network.next_fault += 1;
        network.faults.insert(network.next_fault, self);
        Injected(network.next_fault)
    }
}

impl Drop for Injected {
    fn drop(&mut self) {
        world().network.faults.remove(&self.0);
    }
}

impl Network {
    pub fn new(rng: &mut fastrand::Rng) -> Network {
        Network {
            latency_ms_max: rng.u64(1..=5),
            ..Network::default()
        }
    }
}

impl World {
    /// Whether a packet that `from` has sent can arrive.
    fn is_reachable(&self, from: Machine, to: Machine) -> bool {
        let is_cut = |fault: &LinkFault| matches!(fault, LinkFault::Cut(a, b) if a.contains(&from) && b.contains(&to));
        self.machines[to.0].is_up() && !self.network.faults.values().any(is_cut)
    }

    fn bytes_per_second(&self, to: Machine) -> Option<u64> {
        self.network.faults.values().find_map(|fault| match fault {
            LinkFault::Throughput(slow, limit) if slow.contains(&to) => Some(*limit),
            _ => None,
        })
    }

    fn latency_ms(&mut self, from: Machine, to: Machine) -> u64 {
        let delays = self.network.faults.values().map(|fault| match fault {
            LinkFault::Delay(slow, by) if slow.contains(&from) || slow.contains(&to) => {
                by.as_millis() as u64
            }
            _ => 0,
        });
        let latency_ms_max = self.network.latency_ms_max + delays.sum::<u64>();
        self.rng.u64(1..=latency_ms_max)
    }
}

/// Whether packets pass in both directions.
pub fn are_connected(one: Machine, other: Machine) -> bool {
    let world = world();
    world.is_reachable(one, other) && world.is_reachable(other, one)
}

/// Gives a machine an address. Packets for an address without a machine are lost.
pub fn assign(ip: IpAddr, machine: Machine) {
    world().network.addresses.insert(ip, machine);
}

pub fn unassign(ip: IpAddr) {
    world().network.addresses.remove(&ip);
}

/// Replaces the DNS records, and the backends among which each virtual IP spreads its connections.
pub fn publish(names: BTreeMap<String, IpAddr>, virtual_ips: BTreeMap<IpAddr, Vec<IpAddr>>) {
    let network = &mut world().network;
    (network.names, network.virtual_ips) = (names, virtual_ips);
}

/// Resets every connection of these machines, as a proxy or NAT gateway does when it restarts.
pub fn reset_connections(machines: &[Machine]) {
    pipe::reset(&mut world(), machines);
}

/// Keepalive is not simulated, so an idle connection to a machine that is down stays open.
pub fn set_keepalive(_: &TcpStream, _: Duration, _: Duration, _: u32) -> io::Result<()> {
    Ok(())
}

/// Resolves `host:port`.
pub async fn lookup_host(address: &str) -> io::Result<impl Iterator<Item = SocketAddr> + use<>> {
    if let Ok(address) = address.parse() {
        return Ok(std::iter::once(address));
    }
    let is_down = {
        let world = world();
        let own = world.processes[Process::current().0].machine;
        let mut faults = world.network.faults.values();
        faults.any(|fault| matches!(fault, LinkFault::NoDns(cut) if cut.contains(&own)))
    };
    if is_down {
        sleep(DNS_TIMEOUT).await;
        return Err(io::Error::other("temporary failure in name resolution"));
    }
    let found = address.rsplit_once(':').and_then(|(name, port)| {
        let ip = *world().network.names.get(name)?;
        Some(SocketAddr::new(ip, port.parse().ok()?))
    });
    let unknown = || io::Error::other("name or service not known");
    found.map(std::iter::once).ok_or_else(unknown)
}

pub(crate) fn close_sockets(world: &mut World, process: Process) {
    let listeners = &mut world.network.listeners;
    listeners.retain(|_, listener| listener.process != process);
    pipe::close_all(world, process);
}

pub(crate) fn lose_connections(world: &mut World, machine: Machine) {
    pipe::lose_all(world, machine);
}
