//! Finalizes an upgrade: raises the store's feature level once every member supports a higher one. This locks out older
//! images for good, so it waits for `spec.featureLevel` or for a week, and while an image change is pending.

use crds::status::Upgrade;
use crds::time::whole_seconds;
use jiff::SignedDuration;
use taskstore_proto::level::Level;

use crate::actions::MemberAction;
use crate::plan::draft::Draft;
use crate::plan::pod_diff::outdated;

/// Long enough for weekly jobs to have run on the new version.
const FINALIZE_AFTER: SignedDuration = SignedDuration::from_hours(7 * 24);

pub fn plan(draft: &mut Draft<'_>) {
    let spec = &draft.cluster.spec;
    let upgrade = &mut draft.plan.progress.upgrade;
    upgrade.take_if(|upgrade| upgrade.image != spec.image);
    if let Some(upgrade) = upgrade.as_mut().filter(|_| spec.feature_level.is_some()) {
        upgrade.finalize_at = None;
    }
    let Some(leader) = draft.serving().filter(|_| draft.operation().is_none()) else {
        return;
    };
    let (current, available) = (leader.raft.feature_level, leader.raft.feature_level_max);
    if available == Level::UNKNOWN || !outdated(draft.cluster, draft.observed, draft.now).is_empty()
    {
        return;
    }
    let level = spec
        .feature_level
        .map_or(available, |it| available.min(Level(it)));
    let is_held = (Level::FIRST_HELD..available).contains(&current);
    let upgrade = is_held.then(|| held(draft, available));
    let finalize_at = upgrade.as_ref().and_then(|it| it.finalize_at.clone());
    draft.plan.progress.upgrade = upgrade;
    if level > current && finalize_at.is_none_or(|at| draft.is_due_at(at.0)) {
        let leader = leader.id;
        draft.act(MemberAction::RaiseFeatureLevel { leader, level });
    }
}

fn held(draft: &Draft<'_>, available: Level) -> Upgrade {
    let (spec, known) = (&draft.cluster.spec, draft.plan.progress.upgrade.clone());
    let running = known
        .filter(|it| it.available_level == available.0)
        .and_then(|it| it.finalize_at);
    let finalize_at =
        running.unwrap_or(whole_seconds((draft.now + FINALIZE_AFTER).as_millisecond()));
    Upgrade {
        available_level: available.0,
        finalize_at: spec.feature_level.is_none().then_some(finalize_at),
        image: spec.image.clone(),
    }
}
