//! Fault injection for members. Each fault lasts until the others have completed some writes without the member.

use cluster::Signal;

use super::history::History;
use crate::support::Cluster;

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

    /// Injects the fault at the leader, or sometimes at any member, and ends it.
    pub async fn inject(self, cluster: &mut Cluster, history: &History, rng: &mut fastrand::Rng) {
        let any = rng.usize(..3);
        let member = match rng.u8(..4) {
            0 => any,
            _ => cluster.leader().await,
        };
        let began = history.now();
        let others = [(member, (member + 1) % 3), (member, (member + 2) % 3)];
        match self {
            Fault::Killed => cluster.kill(member),
            Fault::Paused => cluster.signal(member, Signal::STOP).unwrap(),
            Fault::CutOff => cluster.partition(others.to_vec()),
            Fault::HalfCutOff => cluster.partition(vec![others[any % 2]]),
        }
        history.writes(WRITES).await;
        println!("{began} to {} µs: member {member} {self:?}", history.now());
        match self {
            Fault::Killed => cluster.start(member),
            Fault::Paused => cluster.signal(member, Signal::CONT).unwrap(),
            Fault::CutOff | Fault::HalfCutOff => cluster.partition(Vec::new()),
        }
        cluster.until_ready(member).await;
        history.writes(WRITES).await;
    }
}
