//! Records `status.defaultAccess` for the first time, which decides when a store from an earlier version closes.
//!
//! An open store whose spec says nothing stays open until it is upgraded or restored. Any other store is closed: a new
//! one, one on adopted volumes, and one whose status was lost.

use crds::access::DefaultAccess;
use crds::conditions::get;
use crds::{ConditionType, Reason};
use taskstore_proto::level::Level;

use crate::plan::draft::Draft;
use crate::world::default_access;

pub fn plan(draft: &mut Draft<'_>) {
    let (recorded, progress) = (draft.recorded, &draft.plan.progress);
    let is_new = recorded.identity.is_none() && progress.identity.is_some();
    let is_restored = progress.restored.is_some() && recorded.restored.is_none();
    let is_undecided = recorded.identity.is_some() && progress.default_access.is_none();
    let in_effect = if is_new || (is_undecided && is_restored) {
        default_access::wanted(draft.cluster)
    } else if !is_undecided {
        return;
    } else if was_closed(draft) {
        DefaultAccess::None
    } else if !default_access::is_implicit(draft.cluster) || is_upgraded(draft) {
        // From here on, it closes like any store that was open.
        DefaultAccess::Open
    } else {
        return;
    };
    draft.plan.progress.default_access = Some(in_effect);
}

fn was_closed(draft: &Draft<'_>) -> bool {
    let rules = get(&draft.recorded.conditions, ConditionType::AccessReady);
    let mut pods = draft.observed.pods.values();
    rules.is_some_and(|it| it.reason != Reason::RulesWaitForPods.as_str())
        || pods.any(|pod| pod.access.has_clients_ca)
}

/// Whether every member runs this version, and accepts the default tokens.
fn is_upgraded(draft: &Draft<'_>) -> bool {
    let (observed, level) = (draft.observed, Level::FIRST_WITH_DEFAULT_ACCESS);
    let mut pods = observed.present_pods();
    draft
        .serving()
        .is_some_and(|it| it.raft.feature_level_max >= level)
        && draft.operation().is_none()
        && pods.all(|pod| pod.access.has_default_tokens)
        && observed.credentials.default_secret.is_none()
}
