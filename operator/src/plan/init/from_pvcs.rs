//! Recovers a store from volumes that came back under new PVCs: from a snapshot, a backup tool or a rebound
//! PersistentVolume. The user lists the PVCs in `spec.recovery.fromClaims`.
//!
//! ```text
//! label PVCs ─▶ inspect, as in an adoption ─▶ pick the most recent log ─▶ Rewrite ─▶ Start
//! ```
//!
//! The volumes may be copies from different times, and the originals may still be in use. So no member ID is reused:
//! like a restored store, this one gets its own identity and a higher incarnation. The other PVCs are retained.
//! With `spec.recovery.stopBefore`, the rewrite drops that entry and all later ones.
//!
//! Each adopted PVC is annotated with its own UID. If the cluster is later recreated with the same spec, the annotation
//! shows that the recovery already happened, and the newer volumes are adopted instead.

use std::collections::BTreeSet;

use crds::MemberId;
use crds::job::{ClaimsStep, Job, RecoveryTarget};
use settings::entry_name::EntryName;

use crate::actions::VolumeAction;
use crate::plan::draft::Draft;
use crate::plan::init::FIRST_INCARNATION;
use crate::plan::recover::incarnation::{record_incarnation, stop_inspections};
use crate::plan::waiting::Waiting;
use crate::world::{Phase, Report, Volume, VolumeState, uid};

/// Labels the listed PVCs as this cluster's. Returns true while that is in progress.
pub fn take(draft: &mut Draft<'_>) -> bool {
    let (cluster, observed) = (draft.cluster, draft.observed);
    let named = &cluster.spec.recovery.from_claims;
    let is_left = |claim: &&String| {
        let known = observed.volumes.get(*claim);
        known.is_none_or(|volume| !volume.is_taken || !is_own(draft, volume))
    };
    let left: Vec<&String> = named.iter().filter(is_left).collect();
    if left.is_empty() || is_spent(draft) {
        return false;
    }
    let others = observed.volumes.values();
    let others = others.filter(|volume| volume.state != VolumeState::Retired);
    let mut names: Vec<String> = others.map(|volume| volume.name.clone()).collect();
    names.retain(|name| !named.contains(name));
    if !names.is_empty() {
        draft.wait(Waiting::UnlistedVolumes(names));
        return true;
    }
    // Pods that inspect the volumes under their old labels, or were restored with them, still hold the locks.
    if !stop_inspections(draft, |_| true) {
        return true;
    }
    if let Some(Job::Adopt(_)) = draft.job() {
        draft.finish();
    }
    for (number, claim) in (draft.next_number()..).zip(left) {
        draft.act(VolumeAction::Take {
            claim: claim.clone(),
            member: MemberId::new(FIRST_INCARNATION, number),
        });
    }
    true
}

/// Whether an earlier cluster has recovered from the listed PVCs, which reassigns one and retires the others. The spec
/// is new if it stops before an entry of the store that they hold now.
fn is_spent(draft: &Draft<'_>) -> bool {
    let recovery = &draft.cluster.spec.recovery;
    let named = recovery.from_claims.iter();
    let mut named = named.filter_map(|claim| draft.observed.volumes.get(claim));
    let is_named_store =
        |entry: EntryName| named.clone().any(|it| it.cluster_id == entry.cluster_id);
    let is_used = |it: &Volume| {
        it.state == VolumeState::Retired || it.member.incarnation() > FIRST_INCARNATION
    };
    !recovery.stop_entry().is_some_and(is_named_store)
        && named.any(|volume| volume.is_taken && !is_own(draft, volume) && is_used(volume))
}

fn is_own(draft: &Draft<'_>, volume: &Volume) -> bool {
    uid(draft.cluster) == volume.cluster_id
}

/// Starts from the volume with the most recent log. Returns false if a normal adoption applies instead.
pub fn begin(draft: &mut Draft<'_>, reports: &[(MemberId, &Report)]) -> bool {
    let (observed, named) = (draft.observed, &draft.cluster.spec.recovery.from_claims);
    let is_taken = |member: MemberId| {
        let volume = observed.volume_of(member);
        volume.is_some_and(|volume| volume.is_taken && is_own(draft, volume))
    };
    let is_rejected = |report: &Report| matches!(report.phase, Phase::Damaged | Phase::Blank);
    // A volume that was not adopted this way, or that its member accepts, belongs to a running store that has only lost
    // its status.
    let mut all = reports.iter();
    if !all.all(|(member, report)| is_taken(*member) && is_rejected(report)) {
        return false;
    }
    let (mut found, mut is_any_unusable) = (Vec::new(), false);
    for (member, report) in reports {
        let claim = observed
            .volume_of(*member)
            .map(|volume| volume.name.clone());
        let Some(claim) = claim.filter(|claim| named.contains(claim)) else {
            continue;
        };
        let position = report.raft.as_ref().and_then(|raft| raft.position);
        if let Some((store, position)) = report.stamped.as_ref().zip(position) {
            found.push((store, position.last, *member));
            continue;
        }
        let what = match report.phase {
            Phase::Blank => "it is empty".into(),
            _ => report.damage.clone(),
        };
        draft.wait(Waiting::PvcUnusable { claim, what });
        is_any_unusable = true;
    }
    if is_any_unusable {
        return true;
    }
    let stores: BTreeSet<&String> = found.iter().map(|(store, ..)| &store.cluster_id).collect();
    if stores.len() > 1 {
        let ids = stores.into_iter().cloned().collect();
        draft.wait(Waiting::PvcsOfSeveralStores(ids));
        return true;
    }
    let furthest = found
        .into_iter()
        .max_by_key(|(store, last, member)| (store.incarnation, *last, std::cmp::Reverse(*member)));
    let Some((store, _, source)) = furthest else {
        return false;
    };
    if let Some(entry) = draft.cluster.spec.recovery.stop_entry()
        && (&entry.cluster_id, entry.incarnation) != (&store.cluster_id, store.incarnation)
    {
        draft.wait(Waiting::StopInAnotherStore(entry, store.clone()));
        return true;
    }
    let new = draft.next_member(store.incarnation);
    draft.begin(Job::RecoverClaims(ClaimsStep::Rewrite(RecoveryTarget {
        new,
        source,
    })));
    record_incarnation(draft, uid(draft.cluster), new);
    true
}

/// Suggests `spec.recovery.fromClaims` when an adoption is not possible. Returns false if no volume is readable.
pub fn offer(draft: &mut Draft<'_>, reports: &[(MemberId, &Report)]) -> bool {
    let claims = reports.iter().filter_map(|(member, report)| {
        let is_readable = report.stamped.is_some() || report.phase == Phase::Recovering;
        let volume = draft.observed.volume_of(*member);
        Some(volume.filter(|_| is_readable)?.name.clone())
    });
    let claims: Vec<String> = claims.collect();
    let is_possible = !claims.is_empty();
    if is_possible {
        draft.wait(Waiting::RecoverablePvcs(claims));
    }
    is_possible
}
