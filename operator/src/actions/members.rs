//! Admin calls to members. The member checks the preconditions of each.

use std::collections::BTreeSet;

use crds::MemberId;
use crds::standby::Promote;
use crds::status::Survivor;
use taskstore_proto::level::Level;

use super::info::{ActionInfo, Recheck};
use crate::described_enum::described_enum;
use crate::world::Guard;
use crate::world::capacity::Snapshot;

const LEARNERS_ONLY: &str =
    "learners do not vote, and the change is rejected if the membership has changed";

described_enum! {
    #[derive(Clone, Debug, PartialEq)]
    MemberAction, info(names) -> ActionInfo {
        /// Rechecks the survivors of a quorum loss.
        ConfirmLoss(survivors: Vec<Survivor>) => {
            let ids = survivors.iter().map(|survivor| &survivor.id);
            ActionInfo::new("ConfirmLoss", format!("confirm that the only survivors are {}", names.list(ids)), "the check is read-only")
                .log_only()
        };

        Format { member: MemberId, volume_uid: String } => ActionInfo::new("Format", format!("format {}", names.of(*member)),
            "the member only formats an empty directory, and only if its identity matches").no_event();

        Initialize { on: MemberId, voters: Vec<MemberId> } => ActionInfo::new("Initialize",
            format!("initialize on {} with {}", names.of(*on), names.list(voters)),
            "every attempt uses the same recorded voters, and only empty formatted disks accept it")
            .note(format!("initialize the store with voters {}", names.list(voters)));

        Reserve { leader: MemberId, count: u32 } => ActionInfo::new("ReserveMembers",
            format!("reserve {count} members at {}", names.of(*leader)), "the reservation is idempotent per operation")
            .log_only();

        AddLearners(guard: Guard, members: Vec<MemberId>) => ActionInfo::new("AddLearners",
            format!("add learners {} at {}", names.list(members), at(guard)), LEARNERS_ONLY)
            .note(format!("add learners {}", names.list(members)));

        RemoveLearners(guard: Guard, members: Vec<MemberId>) => ActionInfo::new("RemoveLearners",
            format!("remove learners {} at {}", names.list(members), at(guard)), LEARNERS_ONLY)
            .note(format!("remove learners {}", names.list(members)));

        SetVoters(guard: Guard, voters: BTreeSet<MemberId>) => ActionInfo::new("SetVoters",
            format!("set voters {} at {}", names.list(voters), at(guard)),
            "it is one joint consensus change while the PDB blocks evictions, rejected if the membership or term has \
             changed")
            .note(format!("set voters to {}", names.list(voters)))
            .recheck_first([Recheck::Voters(voters.clone())]);

        TransferLeader(guard: Guard, to: MemberId) => ActionInfo::new("TransferLeader",
            format!("transfer leadership from {} to {}", names.of(guard.leader), names.of(*to)),
            "it is a normal Raft election, rejected if the term has changed");

        SetFenced { member: MemberId, fenced: bool } => match fenced {
            true => ActionInfo::new("SetFenced", format!("fence {}", names.of(*member)),
                "it remains a voter, another voter can lead, and the spec was rechecked"),
            false => ActionInfo::new("SetFenced", format!("unfence {}", names.of(*member)), "the spec was rechecked"),
        }.heals();

        RaiseFeatureLevel { leader: MemberId, level: Level } => ActionInfo::new("RaiseFeatureLevel",
            format!("raise feature level to {level} at {}", names.of(*leader)),
            "the leader rejects it unless every member supports the level, and the spec was rechecked")
            .note(format!("raise feature level to {level}"));

        SetTakeover { leader: MemberId, is_allowed: bool } => {
            let message = match is_allowed {
                true => "allow a standby to take over",
                false => "stop allowing a standby to take over",
            };
            let message = format!("{message}, at {}", names.of(*leader));
            ActionInfo::new("SetTakeover", message, "it is rejected once a takeover has begun")
        };

        Promote { member: MemberId, promote: Promote, drain_seconds: u64 } => ActionInfo::new("Promote",
            format!("promote the standby {} by {promote:?}, with a drain of {drain_seconds} s", names.of(*member)),
            "the bucket elects a single successor, and the request is idempotent");

        Recover(member: MemberId) => ActionInfo::new("RecoverPredecessor",
            format!("let {} take over once the predecessor is silent", names.of(*member)),
            "the member gives up if the predecessor writes, and the bucket elects a single successor");

        /// Sends the access rules: to each founder before initialization, and to the leader afterwards.
        SetAccess {
            member: MemberId,
            /// Hash of the rules. `None` disables authorization.
            rules: Option<String>
        } => {
            let message = match rules {
                Some(_) => "apply access rules",
                None => "disable authorization",
            };
            ActionInfo::new("SetAccess", format!("{message} on {}", names.of(*member)),
                "the spec was rechecked, and a store that rejects the rules keeps its previous ones")
                // Each new operator sends the rules to every store.
                .log_only().tracked_in_memory()
        };

        /// Sends `spec.quotas`. An empty list removes all quotas.
        SetQuotas { leader: MemberId, is_empty: bool } => {
            let verb = if *is_empty { "remove" } else { "apply" };
            ActionInfo::new("SetQuotas", format!("{verb} quotas on {}", names.of(*leader)),
                "the spec was rechecked, and a quota deletes nothing").tracked_in_memory()
        };

        Snapshot(snapshot: Snapshot) => ActionInfo::new("Snapshot", format!("take a snapshot on {}", names.of(snapshot.member)),
            "a snapshot changes no data").no_event().tracked_in_memory();
    }
}

fn at(guard: &Guard) -> String {
    format!("{}.{}", guard.log_id.term, guard.log_id.index)
}
