//! The kernel's side of connections: packets in flight, receive buffers, and what happens when an end goes away.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::Range;
use std::task::Waker;

use bytes::BytesMut;

use crate::machine::Machine;
use crate::process::Process;
use crate::world::World;

/// Bytes in flight and unread, per direction.
pub const BUFFER_BYTES: usize = 64 << 10;
const RETRANSMIT_MS: Range<u64> = 200..2_000;
/// One packet in this many arrives in two parts.
const SPLIT_ONE_IN: u8 = 16;
/// The second part is short, so that the varying length of a TLS signature cannot change what the first one holds.
const TAIL_BYTES: Range<usize> = 1..16;
/// A throughput limit applies from the first write of this size on, and so never to a TLS handshake.
const BULK_BYTES: usize = 4 << 10;

/// One end of a connection. The lowest bit tells the two ends apart.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct EndId(u64);

impl EndId {
    pub fn peer(self) -> EndId {
        EndId(self.0 ^ 1)
    }
}

#[derive(Default)]
pub struct Pipes {
    pub ends: BTreeMap<EndId, End>,
    /// When the first incoming packet of an end is due.
    due: BTreeSet<(u64, EndId)>,
    connections: u64,
}

pub struct End {
    pub process: Process,
    machine: Machine,
    pub phase: Phase,
    /// With the times at which they were sent and are due.
    incoming: VecDeque<(Range<u64>, Packet)>,
    /// Under a throughput limit, when the link has carried all incoming bytes.
    busy_until_us: Option<u64>,
    pub received: BytesMut,
    /// Incoming and received bytes.
    pub buffered_bytes: usize,
    pub reader: Option<Waker>,
    pub writer: Option<Waker>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Phase {
    Open,
    /// The peer sends nothing more.
    Finished,
    Reset,
    /// The socket no longer exists, so data for it causes a reset.
    Closed,
}

pub enum Packet {
    Data(BytesMut),
    Finish,
    Reset,
}

/// Returns the client's end of a new connection.
pub fn open(world: &mut World, client: Process, server: Process) -> EndId {
    let pipes = &mut world.network.pipes;
    pipes.connections += 1;
    let id = EndId(pipes.connections * 2);
    for (id, process) in [(id, client), (id.peer(), server)] {
        let end = End {
            process,
            machine: world.processes[process.0].machine,
            phase: Phase::Open,
            incoming: VecDeque::new(),
            busy_until_us: None,
            received: BytesMut::new(),
            buffered_bytes: 0,
            reader: None,
            writer: None,
        };
        pipes.ends.insert(id, end);
    }
    id
}

impl World {
    pub(super) fn end(&mut self, id: EndId) -> &mut End {
        let end = self.network.pipes.ends.get_mut(&id);
        end.expect("a connection exists until both ends are closed")
    }

    /// Wakes a task in its process's next turn.
    pub(super) fn wake(&mut self, process: Process, task: Option<Waker>) {
        if let Some(task) = task {
            let process = &mut self.processes[process.0];
            process.input.push(task);
            process.idle_until_ms = process.idle_until_ms.min(self.now_ms);
        }
    }
}

pub fn send(world: &mut World, from: EndId, packet: Packet) {
    let (now_ms, source, to) = (world.now_ms, world.end(from).machine, from.peer());
    let target = world.end(to).machine;
    let (limit, mut sent_ms) = (world.bytes_per_second(target), now_ms);
    let end = world.end(to);
    if let Packet::Data(bytes) = &packet {
        end.buffered_bytes += bytes.len();
        if let Some(limit) = limit
            && (end.busy_until_us.is_some() || bytes.len() >= BULK_BYTES)
        {
            let start_us = end.busy_until_us.unwrap_or(0).max(now_ms * 1_000);
            let end_us = start_us + bytes.len() as u64 * 1_000_000 / limit;
            (end.busy_until_us, sent_ms) = (Some(end_us), end_us / 1_000);
        } else if let Some((time, Packet::Data(last))) = end.incoming.back_mut()
            && time.start == now_ms
        {
            return last.extend_from_slice(bytes);
        }
    }
    let is_first = end.incoming.is_empty();
    let due_ms = sent_ms + world.latency_ms(source, target);
    world.end(to).incoming.push_back((now_ms..due_ms, packet));
    if is_first {
        world.network.pipes.due.insert((due_ms, to));
    }
}

/// Delivers the next packet, if one is due by `until_ms`.
pub fn deliver_next(world: &mut World, until_ms: u64) -> bool {
    let due = &mut world.network.pipes.due;
    let Some((due_ms, id)) = due.first().copied().filter(|due| due.0 <= until_ms) else {
        return false;
    };
    due.pop_first();
    world.now_ms = world.now_ms.max(due_ms);
    if !world.network.pipes.ends.contains_key(&id) {
        return true;
    }
    let (source, target) = (world.end(id.peer()).machine, world.end(id).machine);
    let next_ms = match world.is_reachable(source, target) {
        true => arrive(world, id),
        false => Some(world.now_ms + world.rng.u64(RETRANSMIT_MS)),
    };
    world.network.pipes.due.extend(next_ms.map(|at| (at, id)));
    true
}

/// Returns when the packet after this one is due.
fn arrive(world: &mut World, id: EndId) -> Option<u64> {
    world.note(id);
    let is_split = world.rng.u8(..SPLIT_ONE_IN) == 0;
    let (now_ms, tail_bytes) = (world.now_ms, world.rng.usize(TAIL_BYTES));
    let end = world.end(id);
    let (time, packet) = end.incoming.pop_front()?;
    match (packet, end.phase) {
        (Packet::Data(bytes), Phase::Closed | Phase::Reset) => {
            end.buffered_bytes -= bytes.len();
            send(world, id, Packet::Reset);
        }
        (Packet::Data(mut bytes), _) => {
            if is_split && bytes.len() > tail_bytes {
                let tail = Packet::Data(bytes.split_off(bytes.len() - tail_bytes));
                end.incoming.push_front((time.start..now_ms + 1, tail));
            }
            end.received.unsplit(bytes);
        }
        (Packet::Finish, Phase::Open) => end.phase = Phase::Finished,
        (Packet::Reset, Phase::Open | Phase::Finished) => end.phase = Phase::Reset,
        (Packet::Finish | Packet::Reset, _) => {}
    }
    let end = world.end(id);
    let (process, reader) = (end.process, end.reader.take());
    let writer = end.writer.take_if(|_| end.phase == Phase::Reset);
    let next_ms = end.incoming.front().map(|(time, _)| time.end);
    world.wake(process, reader);
    world.wake(process, writer);
    next_ms
}

pub fn close(world: &mut World, id: EndId) {
    let end = world.end(id);
    let has_unread = !end.received.is_empty();
    end.phase = Phase::Closed;
    if world.end(id.peer()).phase == Phase::Closed {
        let ends = &mut world.network.pipes.ends;
        drop((ends.remove(&id), ends.remove(&id.peer())));
        return;
    }
    let last = if has_unread {
        Packet::Reset
    } else {
        Packet::Finish
    };
    send(world, id, last);
}

pub fn close_all(world: &mut World, process: Process) {
    for id in open_ends(world, |end| end.process == process) {
        close(world, id);
    }
}

/// Forgets a machine's sockets and what they had yet to send, without notifying the peers.
pub fn lose_all(world: &mut World, machine: Machine) {
    for id in open_ends(world, |end| end.machine == machine) {
        world.end(id).phase = Phase::Closed;
        let peer = world.end(id.peer());
        peer.incoming.clear();
        peer.buffered_bytes = peer.received.len();
    }
}

pub fn reset(world: &mut World, machines: &[Machine]) {
    for id in open_ends(world, |end| machines.contains(&end.machine)) {
        for to in [id, id.peer()] {
            let end = world.end(to);
            end.incoming.clear();
            end.buffered_bytes = end.received.len();
            send(world, to.peer(), Packet::Reset);
        }
    }
}

fn open_ends(world: &World, is_wanted: impl Fn(&End) -> bool) -> Vec<EndId> {
    let ends = world.network.pipes.ends.iter();
    let ends = ends.filter(|(_, end)| end.phase != Phase::Closed && is_wanted(end));
    ends.map(|(id, _)| *id).collect()
}
