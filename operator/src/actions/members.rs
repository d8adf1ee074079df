//! Admin calls to members. The member checks the preconditions of each.

use std::collections::BTreeSet;

use crds::MemberId;
use crds::status::Survivor;

use super::info::{Recheck, Row};
use crate::described_enum::described_enum;
use crate::world::{Guard, list, short};

const OF_LEARNERS: &str =
    "learners do not vote, and the change is rejected if the membership has changed";

described_enum! {
    #[derive(Clone, Debug, PartialEq)]
    MemberAction, row -> Row {
        /// Rechecks the survivors of a quorum loss.
        ConfirmLoss(survivors: Vec<Survivor>) => {
            let ids = survivors.iter().map(|survivor| &survivor.id);
            Row::new("ConfirmLoss", format!("confirm that the only survivors are {}", list(ids)), "the check is read-only")
        };

        Format { member: MemberId, volume_uid: String } => Row::new("Format", format!("format {}", short(*member)),
            "the member only formats an empty directory, and only if its identity matches").no_news();

        Initialize { on: MemberId, voters: Vec<MemberId> } => Row::new("Initialize",
            format!("initialize on {} with {}", short(*on), list(voters)),
            "every attempt uses the same recorded voters, and only empty formatted disks accept it");

        Reserve { leader: MemberId, count: u32 } => Row::new("ReserveMembers",
            format!("reserve {count} members at {}", short(*leader)), "the reservation is idempotent per operation");

        AddLearners(guard: Guard, members: Vec<MemberId>) => Row::new("AddLearners",
            format!("add learners {} at {}", list(members), at(guard)), OF_LEARNERS);

        RemoveLearners(guard: Guard, members: Vec<MemberId>) => Row::new("RemoveLearners",
            format!("remove learners {} at {}", list(members), at(guard)), OF_LEARNERS);

        SetVoters(guard: Guard, voters: BTreeSet<MemberId>) => Row::new("SetVoters",
            format!("set voters {} at {}", list(voters), at(guard)),
            "it is one joint consensus change while the PDB blocks evictions, rejected if the membership or term has \
             changed")
            .after([Recheck::Voters(voters.clone())]);

        TransferLeader(guard: Guard, to: MemberId) => Row::new("TransferLeader",
            format!("transfer leadership from {} to {}", short(guard.leader), short(*to)),
            "it is a normal Raft election, rejected if the term has changed");

        SetFenced { member: MemberId, fenced: bool } => match fenced {
            true => Row::new("SetFenced", format!("fence {}", short(*member)),
                "it remains a voter, another voter can lead, and the spec was rechecked"),
            false => Row::new("SetFenced", format!("unfence {}", short(*member)), "the spec was rechecked"),
        }.heals();

        RaiseFeatureLevel { leader: MemberId, level: u32 } => Row::new("RaiseFeatureLevel",
            format!("raise feature level to {level} at {}", short(*leader)),
            "the leader rejects it unless every member supports the level, and the spec was rechecked");

        /// Sends the access rules: to each founder before initialization, and to the leader afterwards.
        SetAccess {
            member: MemberId,
            /// Hash of the rules. `None` disables authorization.
            rules: Option<String>
        } => {
            let words = match rules {
                Some(_) => "apply access rules",
                None => "disable authorization",
            };
            Row::new("SetAccess", format!("{words} on {}", short(*member)),
                "the spec was rechecked, and a store that rejects the rules keeps its previous ones").order()
        };
    }
}

fn at(guard: &Guard) -> String {
    format!("{}.{}", guard.log_id.term, guard.log_id.index)
}
