//! Fault injection for members. Each fault lasts until the others have completed some writes without the member.

use load::proxies::Proxies;
use rustix::process::{Pid, Signal, kill_process};

use super::history::History;
use crate::harness::Cluster;

/// Writes that are done during a fault, and again after it.
const WRITES: usize = 25;

#[derive(Debug, Clone, Copy)]
pub enum Fault {
    Killed,
    Paused,
    /// The member and the others do not hear each other. Clients still reach it.
    CutOff,
    /// The member has lost one of the two others.
    HalfCutOff,
}

impl Fault {
    pub const ALL: [Fault; 4] = [
        Fault::Killed,
        Fault::Paused,
        Fault::CutOff,
        Fault::HalfCutOff,
    ];
}

pub struct Faults {
    pub cluster: Cluster,
    pub proxies: Proxies,
}

impl Faults {
    /// Lets the fault happen to the leader, or sometimes to any member, and ends it.
    pub async fn happen(&mut self, fault: Fault, history: &History, rng: &mut fastrand::Rng) {
        let any = rng.usize(..3);
        let member = match rng.u8(..4) {
            0 => any,
            _ => self.cluster.leader().await,
        };
        let began = history.now();
        let others = [(member, (member + 1) % 3), (member, (member + 2) % 3)];
        match fault {
            Fault::Killed => self.cluster.kill(member),
            Fault::Paused => self.signal(member, Signal::STOP),
            Fault::CutOff => self.proxies.cut(others.to_vec()),
            Fault::HalfCutOff => self.proxies.cut(vec![others[any % 2]]),
        }
        history.writes(WRITES).await;
        println!("{began} to {} µs: member {member} {fault:?}", history.now());
        match fault {
            Fault::Killed => {
                self.cluster.start(member);
                let pid = self.cluster.members[member].child.id();
                self.proxies.set_process(member, pid);
            }
            Fault::Paused => self.signal(member, Signal::CONT),
            Fault::CutOff | Fault::HalfCutOff => self.proxies.cut(Vec::new()),
        }
        self.cluster.until(member, |status| status.ready).await;
        history.writes(WRITES).await;
    }

    fn signal(&self, member: usize, signal: Signal) {
        let process = Pid::from_child(&self.cluster.members[member].child);
        kill_process(process, signal).unwrap();
    }
}
