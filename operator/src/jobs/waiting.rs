//! Why the operator waits, in a closed list, each with its reason and the words that people read in a condition.

use std::collections::BTreeSet;

use crds::{MemberId, Reason};
use jiff::Timestamp;

use super::reports::{Said, yes};
use crate::rows::rows;
use crate::world::{ClientSecret, Filled, clock, list, short};

pub struct Told {
    pub said: Said,
    /// Whether members or their data are in danger, which the condition Degraded then says as well.
    pub degrades: bool,
}

fn wait(reason: Reason, words: impl Into<String>) -> Told {
    let (said, degrades) = (yes(reason, words), false);
    Told { said, degrades }
}

fn harm(reason: Reason, words: String) -> Told {
    let (said, degrades) = (yes(reason, words), true);
    Told { said, degrades }
}

rows! {
    #[derive(Clone, Debug, PartialEq, Eq)]
    Waiting, told -> Told {
        Paused =>
            wait(Reason::PausedBySpec, "spec.paused is set; nothing is changed until it is taken back");

        EarlierObjects(names: Vec<String>) => wait(Reason::WaitingForPodDeletion, format!(
            "objects of an earlier cluster of this name are still being removed: {}", names.join(", "),
        ));

        VolumesOfSeveralClusters(ids: Vec<String>) => wait(Reason::AdoptionBlocked, format!(
            "volumes of several clusters carry this name ({}); label those that are not wanted with \
             taskstore.dev/retired=true or delete them", ids.join(", "),
        ));

        VolumesBeforeRestore(names: Vec<String>) => wait(Reason::AdoptionBlocked, format!(
            "an earlier cluster of this name has left its store ({}); the restore begins once those volumes are \
             labelled taskstore.dev/retired=true, or deleted", names.join(", "),
        ));

        VolumesBeforeClaims(names: Vec<String>) => wait(Reason::AdoptionBlocked, format!(
            "an earlier cluster of this name has left volumes that spec.recovery.fromClaims does not name ({}): take \
             the field back to adopt them, or name them too, or label them taskstore.dev/retired=true",
            names.join(", "),
        ));

        ClaimUnusable { claim: String, what: String } => wait(Reason::AdoptionBlocked, format!(
            "the store cannot begin with the claim {claim}: {what}; to go on without it, take it off \
             spec.recovery.fromClaims",
        ));

        ClaimsOfSeveralStores(ids: Vec<String>) => wait(Reason::AdoptionBlocked, format!(
            "the claims in spec.recovery.fromClaims hold several stores ({}): name those of one", ids.join(", "),
        ));

        /// Claims that can be named to begin with, because no quorum of their members can start on them.
        ClaimsToName(claims: Vec<String>) => wait(Reason::AdoptionBlocked, format!(
            "if nothing more comes back, set spec.recovery.fromClaims to [{}]: then a new incarnation begins with the \
             volume whose log reaches furthest, without what only other volumes had", claims.join(", "),
        ));

        LostStatusWithoutLeader => wait(Reason::AdoptionBlocked,
            "status was lost, and no member that runs on the existing volumes leads; waiting for a leader to say who \
             belongs to this cluster; when none can come, deleting the pods lets the volumes be read instead",
        );

        Inspection(members: Vec<MemberId>) => wait(Reason::WaitingForMembers, format!(
            "existing volumes are being read: {}; a volume that is lost for good is left out once it is deleted or \
             labelled taskstore.dev/retired=true", list(members),
        ));

        AdoptionQuorum(voters: BTreeSet<MemberId>, present: usize, needed: usize) =>
            wait(Reason::AdoptionBlocked, format!(
                "only {present} undamaged volumes of the last configuration ({}) are present, {needed} are needed",
                list(voters),
            ));

        NothingToAdopt => wait(Reason::AdoptionBlocked,
            "existing volumes were formatted but hold no configuration, and not all of a first set are present; delete \
             them to start anew",
        );

        PodsGone(members: Vec<MemberId>) => wait(Reason::WaitingForPodDeletion, format!(
            "waiting for earlier pods to be gone: {}", list(members),
        ));

        PodsStarting(members: Vec<MemberId>, trouble: Option<String>) => {
            let trouble = trouble.as_ref().map_or(String::new(), |trouble| format!(": {trouble}"));
            wait(Reason::WaitingForPods, format!("waiting for pods to start: {}{trouble}", list(members)))
        };

        Unschedulable {
            members: Vec<MemberId>,
            trouble: String,
            /// Whether the spec requires a node without another member, and that is what is missing.
            lacks_node: bool
        } => {
            let missing = match lacks_node {
                true => "; spec.scheduling.spread is Required: add a node, because each member needs one without another",
                false => "",
            };
            wait(Reason::WaitingForPods, format!("pods cannot be scheduled: {}: {trouble}{missing}", list(members)))
        };

        FailedPodPause(member: MemberId) => wait(Reason::WaitingForPods, format!(
            "the pod of {} ended right after its start; it is made again in a moment", short(*member),
        ));

        Reports(members: Vec<MemberId>) => wait(Reason::WaitingForMembers, format!(
            "waiting for members to report: {}", list(members),
        ));

        VolumeLost(member: MemberId) => harm(Reason::VolumeLost, format!(
            "the volume of {} is gone, empty or another one; an id never gets a second volume", short(*member),
        ));

        /// The claims of these members are others than before, and nobody leads. A backup tool may have restored them.
        VolumesExchanged(members: Vec<MemberId>) => harm(Reason::VolumeLost, format!(
            "the claims of {} are others than before, and no member starts on them by itself; to begin a new store with \
             their volumes, delete this cluster while spec.storage.whenDeleted is Retain, and create it again with the \
             claims in spec.recovery.fromClaims", list(members),
        ));

        VolumesGoing(members: Vec<MemberId>) => wait(Reason::VolumeLost, format!(
            "somebody has deleted the claims of {}, whose volumes go as soon as their pods end: none is ended by the \
             operator; with three members or more delete the pod of one, and of the next once its successor has caught \
             up, else scale out first", list(members),
        ));

        KeptAwake(members: Vec<MemberId>) => harm(Reason::VolumeLost, format!(
            "the cluster does not go to sleep: somebody has deleted the claims of {}, whose volumes go as soon as \
             their pods end; take spec.hibernated back, and the members can be replaced", list(members),
        ));

        Damaged(member: MemberId, what: String) =>
            harm(Reason::MemberDamaged, format!("{} refuses its disk: {what}", short(*member)));

        TooOld(members: Vec<MemberId>, known: u32, needed: u32) => harm(Reason::MemberTooOld, format!(
            "{} cannot start: the image knows feature levels up to {known}, and the store runs at {needed}; nothing \
             is wrong with the volume, and an image that knows the level goes on from there", list(members),
        ));

        VolumeRetired(member: MemberId) => harm(Reason::VolumeRetired, format!(
            "the volume of {} is labelled taskstore.dev/retired while {0} belongs to the store; its pod is not made \
             again until the label is taken off", short(*member),
        ));

        /// A Secret that the spec names for the client port is missing or useless.
        ClientSecret(name: String, state: ClientSecret) => wait(Reason::WaitingForCertificates, match state {
            ClientSecret::Missing => {
                format!("the Secret {name} that spec.tls names is not there; no member can start without it")
            }
            ClientSecret::Invalid(what) => format!("the Secret {name} that spec.tls names is of no use: {what}"),
            ClientSecret::Good => format!("the Secret {name} is good"),
        });

        Leader => wait(Reason::WaitingForLeader, "waiting for a leader");

        Initialized => wait(Reason::WaitingForLeader, "initialize was called; waiting for the first leader");

        CatchUp(members: Vec<MemberId>) => wait(Reason::WaitingForCatchUp, format!(
            "waiting for new members to catch up: {}", list(members),
        ));

        HandOver { from: MemberId, to: MemberId } => wait(Reason::WaitingForHandOver, format!(
            "{} leads and is about to go; handing over to {}", short(*from), short(*to),
        ));

        NoSuccessor(leader: MemberId) => wait(Reason::WaitingForHandOver, format!(
            "{} leads and is about to go, and no remaining member is caught up to take over", short(*leader),
        ));

        Rejoin(member: MemberId) => wait(Reason::WaitingForCatchUp, format!(
            "waiting for {} to be Ready and caught up with the changed spec", short(*member),
        ));

        App(member: MemberId, trouble: String, until: Timestamp) => wait(Reason::WaitingForPods, format!(
            "waiting for the containers beside {} to be Ready with the changed spec, at most until {}: {trouble}",
            short(*member), clock(*until),
        ));

        TurnBlocked { next: MemberId, by: Vec<MemberId> } => wait(Reason::WaitingForMembers, format!(
            "{} takes the changed spec once all other voters are alive, caught up and Ready; waiting for {}",
            short(*next), list(by),
        ));

        Turns(members: Vec<MemberId>) => wait(Reason::RollingOut, format!(
            "members that take the changed spec after that, one at a time: {}", list(members),
        ));

        QuorumForRemoval { alive: usize, needed: usize } => wait(Reason::WaitingForQuorum, format!(
            "only {alive} of the members that would remain are alive, {needed} are needed",
        ));

        VotersDown(members: Vec<MemberId>) => wait(Reason::WaitingForMembers, format!(
            "voters are down or not Ready: {}; evictions wait until they are back", list(members),
        ));

        ReplacementPause { member: MemberId, at: Timestamp } => wait(Reason::WaitingForReplacement, format!(
            "{} is replaced at {}, unless it is well again before", short(*member), clock(*at),
        ));

        ReplacementLimit { member: MemberId, max: i32, at: Timestamp } => wait(Reason::ReplacementLimit, format!(
            "{} is to be replaced, and as many replacements as spec.replacement.maxPerHour allows ({max}) began within \
             the last hour; it is replaced at {}, unless it is well again before", short(*member), clock(*at),
        ));

        NothingToReplaceFrom(member: MemberId) => wait(Reason::NothingToReplaceFrom, format!(
            "{} is the only voter: there is no other to replace it from", short(*member),
        ));

        /// `void` is the nonce that the spec carries instead.
        Acknowledgement(source: MemberId, nonce: String, void: Option<String>) => {
            let given = void.as_ref().map_or(String::new(), |void| {
                format!("; what it carries now ({void}) is about another situation")
            });
            wait(Reason::WaitingForAcknowledgement, format!(
                "a majority of voters is lost; nothing is done about it unless spec.recovery.acknowledge is set to \
                 {nonce}: then the store goes on from {} alone, without what status.recovery.lossBound says{given}",
                short(*source),
            ))
        };

        Incarnations(member: MemberId) => wait(Reason::Recovering, format!(
            "{} asks the bucket which incarnations were taken", short(*member),
        ));

        /// Pods of the lost incarnation whose end nobody confirms.
        Unconfirmed { members: Vec<MemberId>, source: MemberId } => {
            let ids = members.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ");
            wait(Reason::WaitingForPodDeletion, match members.contains(source) {
                true => format!(
                    "the store is to go on from {}, whose own pod is not gone; take back spec.recovery.acknowledge to \
                     choose anew", short(*source),
                ),
                false => format!(
                    "nobody confirms that the pods of {} are gone: delete their nodes, or list {ids} in \
                     spec.recovery.acceptUnconfirmed; they may still serve whoever reaches them", list(members),
                ),
            })
        };

        Rewrite(from: MemberId) =>
            wait(Reason::Recovering, format!("the volume of {} is being rewritten", short(*from)));

        RestoreOrder { name: String, has_ended: bool } => wait(Reason::WaitingForRestore, match has_ended {
            false => format!("the cluster begins with what the TaskStoreRestore {name} has ordered; waiting for it"),
            true => format!(
                "the TaskStoreRestore {name} has failed or was for another cluster; delete this one and order another \
                 restore",
            ),
        });

        /// How far a member has filled its volume from a bucket.
        Restore(member: MemberId, filled: Option<Filled>) => {
            let member = short(*member);
            let words = match filled {
                Some(Filled::Refused(words)) => format!("nothing was restored: {words}"),
                Some(Filled::Reading { percent: 100 }) =>
                    format!("{member} has read the backup, and goes through the log behind it"),
                Some(Filled::Reading { percent }) =>
                    format!("{member} reads the bucket into its volume, {percent} % so far"),
                Some(Filled::Failing(words)) => format!("{member} tries again to read the bucket: {words}"),
                Some(Filled::Outlived(highest)) =>
                    format!("{member} makes way for one above incarnation {highest}, which the bucket knows of"),
                Some(Filled::Done { .. }) | None => format!("{member} fills its volume from the bucket"),
            };
            let is_refused = matches!(filled, Some(Filled::Refused(_)));
            wait(if is_refused { Reason::RestoreRefused } else { Reason::Restoring }, words)
        };

        /// A member is to be fenced, and no other voter could lead.
        Successor(member: MemberId) => wait(Reason::WaitingForSuccessor, format!(
            "{} is fenced once another voter is alive and caught up that spec.fenced does not name", short(*member),
        ));

        VolumesGrowing(members: Vec<MemberId>) => wait(Reason::WaitingForVolumes, format!(
            "waiting for the volumes of {} to grow", list(members),
        ));

        GrowthRefused { members: Vec<MemberId>, words: String, way_out: WayOut } => {
            let otherwise = way_out.words();
            harm(Reason::VolumeGrowthRefused, format!(
                "the volumes of {} stay as large as they are: {words}; let the storage class expand volumes, or \
                 {otherwise}", list(members),
            ))
        };

        Budget => wait(Reason::WaitingForBudget,
            "waiting for the status of the disruption budget to show the pods as they are now",
        );

        Evictions => wait(Reason::WaitingForEvictions,
            "waiting for evictions that were granted before the budget closed",
        );

        JointConfiguration =>
            wait(Reason::WaitingForMembership, "a half-done configuration change is being finished");
    }
}

rows! {
    /// How a store gets larger volumes whose class does not let them grow.
    #[derive(Clone, Copy, Debug, PartialEq, Eq)]
    WayOut, words -> &'static str {
        /// Any one member can be had again from the others.
        Successors =>
            "delete the claim and the pod of one member, and of the next once its successor has caught up: successors \
             get volumes of the new size";
        ScaleOut => "scale out to 3 first: here is the only copy of the store";
        /// The volume holds nothing yet that the bucket lacks.
        Order => "delete the cluster and order the restore again with a larger storage.size";
    }
}

impl Waiting {
    pub fn reason(&self) -> Reason {
        self.told().said.1
    }

    pub fn words(&self) -> String {
        self.told().said.2
    }
}
