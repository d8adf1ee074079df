//! Models writes that were acknowledged to clients, and the disks that hold them. No action of an operator may
//! lose any.

use std::collections::BTreeMap;

use crds::MemberId;
use operator::world::Observed;

use super::raft::{Disk, Raft, serves};

/// Returns how many of the writes are on a member's disk.
pub fn held(objects: &Observed, disks: &BTreeMap<String, Disk>, member: MemberId) -> u64 {
    let volume = objects.volume_of(member);
    let disk = volume.and_then(|volume| disks.get(&volume.uid));
    disk.map_or(0, |disk| disk.held)
}

impl Raft {
    /// Replicates the leader's writes to every member that keeps up. More writes are acknowledged only while a
    /// quorum of every half can store them.
    pub fn serve_clients(
        &mut self,
        objects: &Observed,
        disks: &mut BTreeMap<String, Disk>,
        is_more: bool,
    ) {
        let (Some(leader), Some(config)) = (self.leader, self.config.clone()) else {
            return;
        };
        assert_eq!(
            held(objects, disks, leader),
            self.acknowledged,
            "{leader} leads without all acknowledged writes"
        );
        let keeps_up = |member: &MemberId| {
            serves(objects, disks, *member) && (*member == leader || !self.slow.contains(member))
        };
        let halves = [&config.voters, &config.joint];
        let is_held = halves
            .iter()
            .filter(|half| !half.is_empty())
            .all(|half| half.iter().filter(|voter| keeps_up(voter)).count() * 2 > half.len());
        let members = config.members().into_iter();
        let members: Vec<MemberId> = members.filter(keeps_up).collect();
        self.acknowledged += u64::from(is_more && is_held);
        for member in members {
            let volume = objects.volume_of(member).expect("it serves");
            let disk = disks.get_mut(&volume.uid).expect("it serves");
            disk.held = self.acknowledged;
        }
    }
}
