//! Lowers the memory in effect. Members size their buffers at startup, so `rollout` then restarts them.

use crds::autoscaling::ScaleDown;
use crds::backup::BackupPhase;
use crds::quantity;
use jiff::SignedDuration;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;

use super::range;
use super::sizing::{budget, fits};
use crate::plan::draft::Draft;
use crate::plan::loss::round_up;
use crate::plan::pod_diff::outdated;
use crate::world::capacity::Capacity;
use crate::world::sizes::Resource::Memory;

pub fn plan(draft: &mut Draft<'_>) {
    forget_last(draft);
    if let Some(bytes) = range::fallback(draft) {
        return lower(draft, bytes);
    }
    let Some(capacity) = draft
        .serving()
        .and_then(|it| draft.observed.capacity(it.id))
    else {
        return;
    };
    let (cluster, size) = (draft.cluster, draft.desired.memory);
    let (min, current) = (size.min, size.current);
    let max = size.allowed();
    if current > max && fits(cluster, Memory, max, capacity.usage()) {
        // The user has lowered or removed the maximum.
        return lower(draft, max);
    }
    if let Some(before) = outgrown_from(draft, capacity) {
        return draft.set_size(Memory, before, None);
    }
    // A pending scale-up is cancelled first.
    let smaller = size.target.map_or(min.max(current / 2), |_| current);
    let is_underused = size.max.is_some()
        && smaller < size.wanted()
        && draft.replicas() > 1
        && capacity.data_bytes <= budget(cluster, Memory, smaller) / 3;
    let known = draft
        .recorded
        .autoscaling
        .as_ref()
        .and_then(|it| it.underused_since.clone());
    let since = is_underused.then(|| known.unwrap_or(Time(round_up(draft.now))));
    draft.record_autoscaling(|it| it.underused_since.clone_from(&since));
    let after = cluster
        .spec
        .autoscaling
        .as_ref()
        .and_then(|it| it.scale_down_after_seconds());
    if let Some((since, after)) = since.zip(after)
        && draft.is_due_at(since.0 + SignedDuration::from_secs(after.cast_signed()))
        && draft.operation().is_none()
        && outdated(cluster, draft.observed, draft.now).is_empty()
    {
        lower(draft, smaller);
    }
}

/// Returns the limit to go back to if the data has outgrown a scale-down that no member has made yet. The rolling update
/// would otherwise wait for the user.
fn outgrown_from(draft: &Draft<'_>, capacity: &Capacity) -> Option<u64> {
    let (cluster, size) = (draft.cluster, draft.desired.memory);
    let pods = draft
        .voters()
        .into_iter()
        .filter_map(|it| draft.observed.pod_of(it));
    let before = pods.map(|pod| pod.hashed_limit()).min()??;
    let is_outgrown =
        capacity.data_bytes > budget(cluster, Memory, size.current) && size.target.is_none();
    (is_outgrown && before > size.current && before <= size.max?).then_some(before)
}

fn lower(draft: &mut Draft<'_>, to_bytes: u64) {
    let (from_bytes, at) = (draft.desired.memory.current, Time(round_up(draft.now)));
    let has_backups = draft.cluster.spec.backup.is_some();
    draft.set_size(Memory, to_bytes, None);
    draft.record_autoscaling(|it| {
        let earlier = it
            .scaled_down
            .as_ref()
            .and_then(|it| quantity::units(&it.from));
        let from = quantity::of_bytes(from_bytes.max(earlier.unwrap_or(0)));
        (it.underused_since, it.scaled_down) =
            (None, has_backups.then_some(ScaleDown { from, at }));
    });
}

/// A restore test starts from the backup before last, so it needs the earlier memory until two were taken.
fn forget_last(draft: &mut Draft<'_>) {
    let Some(last) = draft
        .recorded
        .autoscaling
        .as_ref()
        .and_then(|it| it.scaled_down.as_ref())
    else {
        return;
    };
    let backups = draft.observed.backups.objects.values().map(|it| &it.status);
    let later = backups
        .filter(|it| it.phase == BackupPhase::Completed && it.taken_at.as_ref() > Some(&last.at));
    let needed = draft
        .cluster
        .spec
        .backup
        .as_ref()
        .map_or(0, |it| it.keep.max_count().map_or(2, |count| count.min(2)));
    if later.count() >= usize::try_from(needed).unwrap_or(0) {
        draft.record_autoscaling(|it| it.scaled_down = None);
    }
}
