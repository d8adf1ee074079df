//! Calls to members. The member checks the guard of each.

use std::collections::BTreeSet;

use crds::MemberId;
use crds::status::Survivor;

use super::row::{Recheck, Row};
use crate::rows::rows;
use crate::world::{Guard, list, short};

const OF_LEARNERS: &str =
    "learners do not vote, and the change is refused when the configuration moved";

rows! {
    #[derive(Clone, Debug, PartialEq)]
    MemberAction, row -> Row {
        /// Asks the survivors of a lost majority again, and changes nothing.
        ConfirmLoss(survivors: Vec<Survivor>) => {
            let ids = survivors.iter().map(|survivor| &survivor.id);
            Row::new("ConfirmLoss", format!("confirm that only {} are left", list(ids)), "it only asks")
        };

        Format { member: MemberId, volume_uid: String } => Row::new("Format", format!("format {}", short(*member)),
            "the member refuses unless its directory is empty and all four values match").no_news();

        Initialize { on: MemberId, voters: Vec<MemberId> } => Row::new("Initialize",
            format!("initialize on {} with {}", short(*on), list(voters)),
            "the same recorded set every time, on empty stamped disks only");

        Reserve { leader: MemberId, count: u32 } => Row::new("ReserveMembers",
            format!("reserve {count} members at {}", short(*leader)), "the same operation gets the same numbers");

        AddLearners(guard: Guard, members: Vec<MemberId>) => Row::new("AddLearners",
            format!("add learners {} at {}", list(members), at(guard)), OF_LEARNERS);

        RemoveLearners(guard: Guard, members: Vec<MemberId>) => Row::new("RemoveLearners",
            format!("remove learners {} at {}", list(members), at(guard)), OF_LEARNERS);

        SetVoters(guard: Guard, voters: BTreeSet<MemberId>) => Row::new("SetVoters",
            format!("set voters {} at {}", list(voters), at(guard)),
            "one joint change under a closed budget, refused when the configuration or the term moved")
            .after([Recheck::Voters(voters.clone())]);

        TransferLeader(guard: Guard, to: MemberId) => Row::new("TransferLeader",
            format!("transfer leadership from {} to {}", short(guard.leader), short(*to)),
            "Raft elects; the term it was decided in must still hold");

        SetFenced { member: MemberId, fenced: bool } => match fenced {
            true => Row::new("SetFenced", format!("fence {}", short(*member)),
                "it keeps its seat and its vote, another voter that can lead is there, and the spec was read again"),
            false => Row::new("SetFenced", format!("unfence {}", short(*member)), "the spec was read again"),
        }.heals();

        RaiseFeatureLevel { leader: MemberId, level: u32 } => Row::new("RaiseFeatureLevel",
            format!("raise feature level to {level} at {}", short(*leader)),
            "the leader refuses it unless every member knows the level, and the spec was read again");

        /// Says who may do what: to a founder before its store begins, and later to the leader.
        SetAccess {
            member: MemberId,
            /// Hash of the rules. None: the store is open.
            rules: Option<String>
        } => {
            let words = match rules {
                Some(_) => "the rules of access",
                None => "that everybody may do everything",
            };
            Row::new("SetAccess", format!("tell {} {words}", short(*member)),
                "the spec was read again, and a store that refuses the rules keeps its last ones").order()
        };
    }
}

fn at(guard: &Guard) -> String {
    format!("{}.{}", guard.log_id.term, guard.log_id.index)
}
