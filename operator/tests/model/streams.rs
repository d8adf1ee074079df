//! Tests which members the operator keeps status streams to.

use crate::world::{World, m};
use operator::clients::streams;

#[test]
fn only_the_leader_and_members_it_cannot_report_on_are_watched() {
    let world = World::settled_with(3);
    let (cluster, mut observed) = world.look().expect("there is a cluster");
    let wanted = |observed: &_, cluster: &_| -> Vec<_> {
        streams::wanted(observed, cluster).into_keys().collect()
    };
    assert_eq!(wanted(&observed, &cluster), [m(1)]);
    // A member that is not Ready may be fenced, and this process has never had a report from it.
    let pod = observed.pods.values_mut().find(|pod| pod.member == m(2));
    pod.expect("it has a pod").ready = false;
    observed.members.remove(&m(2));
    assert_eq!(wanted(&observed, &cluster), [m(1), m(2)]);
    let mut fenced = cluster.clone();
    fenced.spec.fenced = vec![m(3)];
    assert_eq!(wanted(&observed, &fenced), [m(1), m(2), m(3)]);
    // Only a member itself can report which CAs it trusts.
    let mut observed = world.observe();
    let authority = observed.credentials.authority.as_mut();
    authority.expect("it is known").step = Some(crds::status::RotationStep::OldSigns);
    assert_eq!(wanted(&observed, &cluster), [m(1), m(2), m(3)]);
}

#[test]
fn a_member_is_watched_until_it_reports_that_its_fence_is_lifted() {
    let (cluster, mut observed) = World::settled_with(3).look().expect("there is a cluster");
    // The fence was so brief that the pod stayed Ready.
    let known = observed.members.get_mut(&m(3)).expect("it is known");
    let mut report = known.report.as_deref().expect("it has reported").clone();
    report.is_fenced = true;
    known.report = Some(report.into());
    assert!(streams::wanted(&observed, &cluster).contains_key(&m(3)));
}
