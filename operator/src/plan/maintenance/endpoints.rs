//! Keeps a store with app pods reachable while no member's app is Ready.
//!
//! An overloaded app fails its readiness probe. That would empty the client Service, and cut off both the app pods and
//! the autoscaler that could relieve it. Publishing the members that are not Ready also publishes dead and fenced ones,
//! which clients skip, so it ends as soon as one pod is Ready.

use crate::actions::ObjectAction;
use crate::plan::draft::Draft;
use crate::world::{Drift, Owner, Pod, PublishedBy};

pub fn plan(draft: &mut Draft<'_>) {
    let observed = draft.observed;
    // Otherwise another patch is planned for this version.
    let service = observed.client_service.as_ref();
    let Some(service) = service.filter(|it| it.owner == Owner::Ours && it.drift == Drift::None)
    else {
        return;
    };
    let takeover = draft.leader.and_then(|it| observed.takeover(it.id));
    let rejects_clients =
        draft.recorded.successor.is_some() || takeover.is_some_and(|it| it.failed_check.is_some());
    let is_cut_off = draft.cluster.spec.members.is_some()
        && !rejects_clients
        && observed.present_pods().any(|pod| pod.ready)
        && !observed.present_pods().any(Pod::is_endpoint);
    let commits = draft.serving().is_some() && draft.plan.health.commit_stall.is_none();
    let is_on = match observed.unready_published_by {
        PublishedBy::Nobody if is_cut_off && commits => true,
        // An election does not end it.
        PublishedBy::Operator if !is_cut_off => false,
        _ => return,
    };
    let version = service.version.clone();
    draft.act(ObjectAction::PublishUnready { is_on, version });
}
