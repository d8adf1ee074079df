//! Three members in one process, with real Raft and real sockets, whose power fails at the same moment.

use std::collections::BTreeMap;
use std::time::Duration;

use raft::certs::Authority;
use raft::consensus::Role;
use raft::membership::ChangeError;
use storage::start::StartError;
use storage::types::MemberId;

use crate::member::{CLUSTER, Machine, Member};

/// How long a member may take to win an election before the test asks another one.
const ELECTION_TIMEOUT: Duration = Duration::from_millis(100);

pub struct Cluster {
    machines: Vec<Machine>,
    pub running: BTreeMap<u64, Member>,
    is_lying: bool,
}

impl Cluster {
    /// Starts three members and initializes the cluster.
    pub async fn start(rng: &mut fastrand::Rng, is_lying: bool) -> Cluster {
        let authority = Authority::new(CLUSTER).unwrap();
        let mut cluster = Cluster {
            machines: (1..=3)
                .map(|number| Machine::new(number, &authority))
                .collect(),
            running: BTreeMap::new(),
            is_lying,
        };
        cluster.boot(rng, None).await.unwrap();
        cluster.initialize().await.unwrap();
        cluster
    }

    /// Sends the initial voters to the founder. The operator also repeats this until a leader confirms it, because the
    /// power may fail before the founder has persisted it.
    pub async fn initialize(&self) -> Result<(), ChangeError> {
        let machines = self.machines.iter();
        let voters: BTreeMap<MemberId, String> = machines
            .map(|machine| (machine.member_id(), machine.name.0.clone()))
            .collect();
        self.running[&1].consensus.initialize(voters).await
    }

    /// Starts all members except `without` from what their disks hold.
    pub async fn boot(
        &mut self,
        rng: &mut fastrand::Rng,
        without: Option<u64>,
    ) -> Result<(), StartError> {
        let machines = self.machines.iter();
        for machine in machines.filter(|machine| Some(machine.number) != without) {
            let member = machine.boot(rng.u64(..), self.is_lying).await?;
            self.running.insert(machine.number, member);
        }
        Ok(())
    }

    /// Cuts the power of all machines at once. Each disk loses an arbitrary part of what was not synced. The
    /// processes then end, but nothing that they still write reaches the disks of the next boot.
    pub async fn cut(&mut self, rng: &mut fastrand::Rng) {
        for member in self.running.values() {
            member.power_off();
        }
        for machine in &mut self.machines {
            let Some(member) = self.running.get(&machine.number) else {
                continue;
            };
            machine.lose_power(member, rng);
        }
        let ended = std::mem::take(&mut self.running).into_values();
        futures::future::join_all(ended.map(Member::end)).await;
    }

    /// Returns a member that leads and has applied everything committed. Asks members to stand for election
    /// until one leads.
    pub async fn leader(&self, rng: &mut fastrand::Rng) -> u64 {
        loop {
            let numbers: Vec<u64> = self.running.keys().copied().collect();
            let asked = &self.running[&numbers[rng.usize(0..numbers.len())]];
            // An error means that the engine of this member has ended. The caller of this function notices,
            // because no leader comes.
            let _ = asked.consensus.raft().trigger().elect(true).await;
            let leads = self.running.iter().map(|(number, member)| {
                let mut role = member.consensus.watch_role();
                Box::pin(async move {
                    let leads = role.wait_for(|role| matches!(role, Role::Leads { .. }));
                    if leads.await.is_err() {
                        std::future::pending::<()>().await;
                    }
                    *number
                })
            });
            let first = futures::future::select_all(leads);
            let Ok((leader, ..)) = tokio::time::timeout(ELECTION_TIMEOUT, first).await else {
                continue;
            };
            let confirmed = self.running[&leader].consensus.confirm_leadership();
            if let Ok(Ok(())) = tokio::time::timeout(ELECTION_TIMEOUT, confirmed).await {
                return leader;
            }
        }
    }

    /// Returns each running member's view of the others, to explain a failure.
    pub fn views(&self) -> String {
        let members = self.running.values();
        let views = members.map(|member| member.consensus.watch_metrics().current().to_string());
        views.collect::<Vec<_>>().join("\n")
    }

    /// Returns as soon as a member is about to replace its log by a snapshot of the leader.
    pub async fn installing(&self) {
        while !self.running.values().any(Member::is_installing) {
            tokio::time::sleep(Duration::from_micros(500)).await;
        }
    }

    /// Returns the members' state hashes once all have applied the same entries.
    pub async fn hashes(&self) -> Vec<u128> {
        loop {
            let seen: Vec<(u64, u128)> = self
                .running
                .values()
                .map(|member| (member.applied(), member.store.read(|state| state.hash())))
                .collect();
            if seen.iter().all(|(applied, _)| *applied == seen[0].0) {
                return seen.into_iter().map(|(_, hash)| hash).collect();
            }
            let behind = seen.iter().map(|(applied, _)| *applied).max();
            for member in self.running.values() {
                let mut progress = member.store.progress();
                let caught_up =
                    progress.wait_for(|now| now.applied.map(|applied| applied.index) >= behind);
                caught_up.await.unwrap();
            }
        }
    }
}
