//! Adopts the volumes of a cluster that was deleted or lost its status. Each volume is first inspected read-only.
//!
//! The members of the newest membership on any volume are then started. Both of its voter sets need a quorum of intact
//! volumes. If that membership may be uncommitted, the newest committed one is treated the same way, as in joint
//! consensus.

use std::collections::BTreeSet;

use crds::MemberId;
use crds::job::{AdoptStep, Job};

use crate::plan::draft::Draft;
use crate::plan::init::from_pvcs;
use crate::plan::init::start::{self, Volumes};
use crate::plan::maintenance::healing;
use crate::plan::roster::MemberRole;
use crate::plan::waiting::Waiting;
use crate::world::{Phase, Report, StartMode, VolumeState, quorum};

pub fn plan(draft: &mut Draft<'_>, cluster_id: &str, members: &[MemberId]) {
    for member in members {
        healing::certificate(draft, *member);
    }
    for member in members {
        healing::pod(draft, *member, StartMode::Inspect, MemberRole::Learner);
    }
    let (mut reports, mut unreported) = (Vec::new(), Vec::new());
    for member in members.iter().copied() {
        match inspected(draft, member) {
            Some(report) => reports.push((member, report)),
            None => unreported.push(member),
        }
    }
    match unreported.is_empty() {
        true => decide(draft, cluster_id, &reports),
        false => draft.wait(Waiting::Inspection(unreported)),
    }
}

/// Returns `None` until the member has read its whole volume, because a partial report could hide the newest
/// membership.
fn inspected<'a>(draft: &Draft<'a>, member: MemberId) -> Option<&'a Report> {
    let volume = draft.observed.volume_of(member)?;
    let report = draft.observed.report_of(member)?;
    let is_volume_affinity = report.volume_uid == volume.uid;
    let is_read = match report.phase {
        Phase::Blank | Phase::Damaged => true,
        Phase::Removed => is_volume_affinity,
        // An initialized member without Raft state is still opening its log.
        Phase::Empty => is_volume_affinity && (!report.initialized || report.raft.is_some()),
        Phase::Recovering | Phase::Serving => is_volume_affinity && report.raft.is_some(),
        Phase::Unknown | Phase::Starting | Phase::Stopping | Phase::TooOld { .. } => false,
    };
    is_read.then_some(report)
}

fn decide(draft: &mut Draft<'_>, cluster_id: &str, reports: &[(MemberId, &Report)]) {
    if from_pvcs::begin(draft, reports) {
        return;
    }
    let mut undamaged = reports.to_vec();
    undamaged.retain(|(_, report)| {
        use Phase::{Blank, Damaged, Removed, Unknown};
        !matches!(report.phase, Damaged | Blank | Unknown | Removed)
    });
    let found = undamaged.iter().filter_map(|(_, it)| it.raft.as_ref());
    let found = found.filter(|raft| !raft.membership.voters.is_empty());
    let committed = found.clone().filter(|raft| raft.is_committed);
    let committed = committed
        .map(|raft| &raft.membership)
        .max_by_key(|it| it.log_id);
    let newest = found
        .map(|raft| &raft.membership)
        .max_by_key(|it| it.log_id);
    let undamaged: BTreeSet<MemberId> = undamaged.iter().map(|(member, _)| *member).collect();
    let Some(newest) = newest else {
        resume_bootstrap(draft, cluster_id, reports);
        return offer_recovery(draft, cluster_id, reports);
    };
    let configurations = [committed, Some(newest)].into_iter().flatten();
    let halves = configurations.clone();
    for half in halves.flat_map(|known| [&known.voters, &known.joint]) {
        let present = half.intersection(&undamaged).count();
        let needed = quorum::needed(half.len());
        if !half.is_empty() && present < needed {
            draft.wait(Waiting::AdoptionQuorum(half.clone(), present, needed));
            return offer_recovery(draft, cluster_id, reports);
        }
    }
    if !start::plan(draft, cluster_id, &members(reports), contents(reports)) {
        return;
    }
    let set: BTreeSet<MemberId> = configurations.flat_map(|known| known.members()).collect();
    let founders: Vec<MemberId> = set.intersection(&undamaged).copied().collect();
    draft.begin(Job::Adopt(AdoptStep::Start(founders.clone())));
    draft.set_identity(cluster_id, founders, true);
    draft.plan.progress.membership = Some(committed.unwrap_or(newest).clone());
}

/// Resumes a bootstrap that never reached `initialize`. All founders must be present, because a missing one could have
/// been initialized.
fn resume_bootstrap(draft: &mut Draft<'_>, cluster_id: &str, reports: &[(MemberId, &Report)]) {
    let mut rejected = reports.iter();
    if let Some((member, report)) = rejected.find(|(_, report)| report.phase == Phase::Damaged) {
        // The damaged volume may hold the only remaining data, if an interrupted recovery reassigned it to a member
        // that never started.
        return draft.wait(Waiting::Damaged(*member, report.damage.clone()));
    }
    if !reports.iter().all(|(_, report)| report.is_empty()) {
        return draft.wait(Waiting::NothingToAdopt);
    }
    let is_emptied = |(member, report): &(MemberId, &Report)| {
        let volume = draft.observed.volume_of(*member);
        report.phase == Phase::Blank && volume.is_some_and(|it| it.state == VolumeState::Formatted)
    };
    let volumes = match reports.iter().any(is_emptied) {
        true => Volumes::Blank,
        false => Volumes::Unused {
            is_complete: reports.len() == draft.replicas(),
        },
    };
    start::plan(draft, cluster_id, &members(reports), volumes);
}

/// Names the volumes that a recovery could start from, and says if the bucket is ahead of them.
fn offer_recovery(draft: &mut Draft<'_>, cluster_id: &str, reports: &[(MemberId, &Report)]) {
    if from_pvcs::offer(draft, reports) {
        start::plan(draft, cluster_id, &members(reports), contents(reports));
    }
}

fn members(reports: &[(MemberId, &Report)]) -> Vec<MemberId> {
    reports.iter().map(|(member, _)| *member).collect()
}

/// Returns the end of the longest log.
fn contents(reports: &[(MemberId, &Report)]) -> Volumes {
    let ends = reports.iter().filter_map(|(member, report)| {
        let incarnation = report
            .stamped
            .as_ref()
            .map_or(member.incarnation(), |it| it.incarnation);
        Some((incarnation, report.raft.as_ref()?.position?.last.index))
    });
    let (incarnation, last_index) = ends.max().unwrap_or_default();
    Volumes::Used {
        incarnation,
        last_index,
    }
}
