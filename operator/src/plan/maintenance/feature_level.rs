//! Finalizes an upgrade: raises the store's feature level once every member supports a higher one. This locks out older
//! images for good, so it waits for `spec.featureLevel` or for a week, and while an image change is pending.
//!
//! A store with a pinned image is the exception. It can change its image only once it is finalized.

use crds::status::Upgrade;
use crds::time::whole_seconds;
use jiff::SignedDuration;
use taskstore_proto::level::Level;

use crate::actions::MemberAction;
use crate::plan::draft::Draft;
use crate::plan::pod_diff::{PodChange, outdated};
use crate::plan::waiting::Waiting;

/// Long enough for weekly jobs to have run on the new version.
const FINALIZE_AFTER: SignedDuration = SignedDuration::from_hours(7 * 24);

pub fn plan(draft: &mut Draft<'_>) {
    let spec = &draft.cluster.spec;
    let upgrade = &mut draft.plan.progress.upgrade;
    upgrade.take_if(|upgrade| upgrade.image != spec.image);
    if let Some(upgrade) = upgrade.as_mut().filter(|_| spec.feature_level.is_some()) {
        upgrade.finalize_at = None;
    }
    let needs_image = |pod| {
        matches!(
            draft.desired.pod.change(pod),
            Some(PodChange::Image | PodChange::Template)
        )
    };
    if let Some(image) = draft.desired.pinned_image
        && draft.observed.pods.values().any(needs_image)
    {
        return unpin(draft, image);
    }
    let Some(leader) = draft.serving().filter(|_| draft.operation().is_none()) else {
        return;
    };
    let (current, available) = (leader.raft.feature_level, leader.raft.feature_level_max);
    if available == Level::UNKNOWN || !outdated(draft.cluster, draft.observed, draft.now).is_empty()
    {
        return;
    }
    let limit = spec.feature_level.map_or(available, Level);
    let level = available.min(match current < Level::FIRST_HELD {
        true => limit.max(Level::FIRST_SERVED),
        false => limit,
    });
    let is_held = (Level::FIRST_HELD..available).contains(&current);
    let upgrade = is_held.then(|| held(draft, available));
    let finalize_at = upgrade.as_ref().and_then(|it| it.finalize_at.clone());
    draft.plan.progress.upgrade = upgrade;
    if level > current && finalize_at.is_none_or(|at| draft.is_due_at(at.0)) {
        let leader = leader.id;
        draft.act(MemberAction::RaiseFeatureLevel { leader, level });
    }
}

/// Finalizes a store whose pods wait for another image, or reports why it cannot.
fn unpin(draft: &mut Draft<'_>, image: &str) {
    let (image, level) = (image.to_owned(), Level::FIRST_SERVED);
    let available = draft.serving().map(|it| (it.id, it.raft.feature_level_max));
    let limit = draft.cluster.spec.feature_level.map(Level);
    let waiting = match available.filter(|(_, available)| *available != Level::UNKNOWN) {
        None => Waiting::Finalization,
        Some((_, available)) if available < level => Waiting::NoRollingUpdate { image, available },
        Some(_) if limit.is_some_and(|it| it < level) => Waiting::LevelHeld { image },
        Some((leader, _)) => {
            draft.plan.progress.upgrade = None;
            draft.act(MemberAction::RaiseFeatureLevel { leader, level });
            Waiting::Finalization
        }
    };
    draft.wait(waiting);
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
