//! Tests single decisions on complete plans.

use crate::world::{self, World, m};
use crds::cluster::VolumePolicy;
use crds::conditions::get;
use crds::job::{Job, JoinStep, RolloutStep};
use crds::status::{Health, OperationKind};
use crds::{ConditionType, MemberId, TaskStoreCluster};
use jiff::SignedDuration;
use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use operator::actions::{
    Action, DeleteReason, MemberAction, ObjectAction, PodAction, VolumeAction,
};
use operator::plan::{DesiredPod, Plan, Waiting, outdated};
use operator::world::{Guard, Lifecycle, Owner, Phase, PodPhase, VersionedRef, VolumeState};

/// Returns the plan without the parts that every plan has: recorded progress, and the next check of certificates.
fn decided(world: &World) -> (Vec<Action>, Vec<Waiting>) {
    let seen = world.look().expect("there is a cluster");
    let Plan {
        progress,
        actions,
        waiting,
        ..
    } = world.plan_for(&seen);
    assert_eq!(
        progress,
        seen.0.status.clone().unwrap_or_default(),
        "nothing is to be recorded first"
    );
    (actions, waiting)
}

/// Runs reconciles until the change is recorded and only `last` remains to be done.
fn until(world: &mut World, is_last: impl Fn(&Action) -> bool) -> Action {
    for _ in 0..60 {
        world.turn();
        let seen = world.look().expect("there is a cluster");
        let plan = world.plan_for(&seen);
        if !plan.must_record(&seen.0)
            && let Some(found) = plan.actions.iter().find(|action| is_last(action))
        {
            return found.clone();
        }
        world.reconcile_once(&seen, usize::MAX);
    }
    panic!("it never came to it: {:#?}", world.waits());
}

fn sets_voters(action: &Action) -> bool {
    matches!(action, Action::Member(MemberAction::SetVoters(..)))
}

#[test]
fn a_settled_cluster_has_nothing_to_do() {
    assert_eq!(decided(&World::settled_with(3)), (vec![], vec![]));
}

#[test]
fn a_founder_that_has_not_read_its_volume_is_not_marked_formatted() {
    let mut world = World::new();
    world.create(3, VolumePolicy::Retain, VolumePolicy::Retain);
    until(&mut world, |action| {
        matches!(action, Action::Member(MemberAction::Format { .. }))
    });
    let mut seen = world.look().expect("there is a cluster");
    let uid = seen.1.volume_of(m(1)).expect("a volume").uid.clone();
    let known = seen
        .1
        .members
        .get_mut(&m(1))
        .and_then(|known| known.report.as_mut());
    let report = known.expect("it reports");
    (report.phase, report.volume_uid) = (Phase::Starting, uid);
    let plan = world.plan_for(&seen);
    assert!(
        !plan.actions.iter().any(|action| matches!(
            action,
            Action::Volume(VolumeAction::MarkFormatted(VersionedRef { member, .. })) | Action::Member(MemberAction::Format { member, .. }) if *member == m(1)
        )),
        "{:?}",
        plan.actions
    );
    let members = vec![m(1)];
    assert!(plan.waiting.contains(&Waiting::Reports(members)));
}

#[test]
fn a_learner_is_promoted_only_after_it_has_caught_up() {
    let mut world = World::settled_with(3);
    world.edit(|cluster| cluster.spec.replicas = 5);
    world.raft.slow.insert(m(5));
    world.run();
    assert_eq!(
        decided(&world),
        (vec![], vec![Waiting::CatchUp(vec![m(5)])])
    );

    world.raft.slow.clear();
    let config = world.raft.config.clone().unwrap();
    let promotion = until(&mut world, sets_voters);
    assert_eq!(
        promotion,
        Action::Member(MemberAction::SetVoters(
            Guard {
                leader: m(1),
                term: world.raft.term,
                log_id: config.log_id
            },
            (1..=5).map(m).collect()
        ))
    );
}

#[test]
fn a_failed_pod_is_deleted_by_uid_and_the_budget_closed_before_it() {
    let mut world = World::settled_with(3);
    world.tick(60);
    world.pod_mut(m(2)).phase = PodPhase::Ended;
    let pod = world.pod_mut(m(2)).seen();
    let version = world
        .objects
        .budget
        .as_ref()
        .unwrap()
        .object
        .version
        .clone();
    assert_eq!(
        decided(&world),
        (
            vec![
                Action::Object(ObjectAction::SetBudget {
                    min_available: 3,
                    version
                }),
                Action::Pod(PodAction::Delete(pod, DeleteReason::Ended)),
            ],
            vec![
                Waiting::VotersDown(vec![m(2)]),
                Waiting::ReplacementPause {
                    member: m(2),
                    at: world.now + SignedDuration::from_mins(5)
                },
            ],
        )
    );
}

/// Runs until the first half of a voter change is done, whose caller then disappears.
fn change_half(world: &mut World) {
    let change = until(world, sets_voters);
    let seen = world.look().expect("there is a cluster");
    world.raft.is_caller_gone = true;
    assert_eq!(world.effect(&seen, &change), Ok(()));
    world.raft.is_caller_gone = false;
    assert!(world.raft.config.as_ref().unwrap().is_joint());
}

#[test]
fn the_next_leader_completes_an_interrupted_joint_change() {
    let mut world = World::settled_with(3);
    world.lose_volume(m(2));
    world.run();
    world.tick(300);
    change_half(&mut world);
    world.raft.leader = Some(m(3));
    world.raft.term += 1;
    world.raft.spread(&world.objects, &mut world.disks);

    let transcript = world.run();
    assert!(
        transcript
            .iter()
            .any(|line| line.starts_with("set voters m1,m3,m4 at ")),
        "{transcript:#?}"
    );
    let config = world.raft.config.clone().unwrap();
    assert_eq!(config.voters, [m(1), m(3), m(4)].into());
    assert!(!config.is_joint());
    assert_eq!(decided(&world), (vec![], vec![]));
}

#[test]
fn a_member_elected_during_its_removal_transfers_leadership_first() {
    let mut world = World::settled_with(5);
    world.edit(|cluster| cluster.spec.replicas = 3);
    change_half(&mut world);
    let config = world.raft.config.clone().unwrap();
    let victim = *config.joint.difference(&config.voters).next().unwrap();
    world.raft.leader = Some(victim);
    world.raft.term += 1;

    let transcript = world.run();
    let handed = format!("transfer leadership from m{} ", victim.number());
    assert!(
        transcript.iter().any(|line| line.starts_with(&handed)),
        "{transcript:#?}"
    );
    let config = world.raft.config.clone().unwrap();
    assert!(!config.is_joint() && config.voters.len() == 3 && !config.contains(victim));
}

/// Returns the operation that runs after the leader has reported this health of a voter for an hour.
fn after_an_hour_of(health: Health) -> Option<OperationKind> {
    let mut world = World::settled_with(3);
    for _ in 0..2 {
        let mut seen = world.look().expect("there is a cluster");
        let leader = seen.1.members.get_mut(&m(1)).expect("it leads");
        let raft = leader
            .report
            .as_mut()
            .and_then(|report| report.raft.as_mut());
        let peers = &mut raft.expect("it has a configuration").peers;
        *peers.get_mut(&m(2)).expect("it is a peer") = health;
        world.reconcile_once(&seen, usize::MAX);
        world.tick(3600);
    }
    let status = world.cluster.and_then(|cluster| cluster.status);
    Some(status?.operation?.job.kind())
}

#[test]
fn an_unreachable_voter_is_replaced_but_an_unknown_one_is_not() {
    assert_eq!(
        after_an_hour_of(Health::Unreachable),
        Some(OperationKind::Replace)
    );
    for health in [Health::Unknown, Health::Lagging, Health::CaughtUp] {
        assert_eq!(after_an_hour_of(health), None, "{health:?}");
    }
}

fn is_any_lost(world: &World) -> bool {
    let members = world.status().members;
    members.iter().any(|member| member.lost_since.is_some())
}

/// Nobody observes members during a pause: a lost member may have come back, and be gone again for only a moment.
#[test]
fn the_loss_timer_restarts_after_a_pause() {
    let mut world = World::settled_with(3);
    world.kill_node("n2");
    world.run();
    world.tick(200);
    assert!(is_any_lost(&world));
    world.edit(|cluster| cluster.spec.paused = true);
    world.run();
    assert!(!is_any_lost(&world));
    world.tick(3_600);
    world.edit(|cluster| cluster.spec.paused = false);
    world.run();
    assert!(is_any_lost(&world));
    assert_eq!(world.plan().progress.operation, None);
}

#[test]
fn the_loss_timer_runs_only_while_there_is_a_leader() {
    let mut world = World::settled_with(3);
    world.kill_node("n2");
    world.run();
    world.tick(200);
    world.kill_node("n3");
    world.run();
    world.run_after(3600);
    assert!(!is_any_lost(&world));

    world.revive_node("n3");
    world.run();
    assert!(is_any_lost(&world));
    let plan = world.plan();
    assert_eq!(plan.progress.operation, None);
    assert_eq!(plan.wake_at, Some(world.now + SignedDuration::from_mins(5)));
    world.tick(300);
    let operation = world.plan().progress.operation;
    let operation = operation.expect("its time is up");
    assert_eq!(operation.job, Job::Replace(m(2), JoinStep::Reserve));
}

#[test]
fn pvcs_of_a_previous_cluster_are_not_owned_by_this_one() {
    let mut world = World::settled_with(1);
    let mut skipped_volumes = world.objects.volume_of(m(1)).expect("it has one").clone();
    skipped_volumes.name = "demo-1-9".into();
    skipped_volumes.uid = "earlier".into();
    skipped_volumes.member = m(9);
    skipped_volumes.cluster_id = "earlier".into();
    skipped_volumes.state = VolumeState::Retired;
    let volumes = &mut world.objects.volumes;
    volumes.insert(skipped_volumes.name.clone(), skipped_volumes);
    world.edit(|cluster| cluster.spec.storage.when_deleted = VolumePolicy::Delete);
    world.run();
    let owner = |name: &str| world.objects.volumes[name].owner;
    let owners = ["demo-1-1", "demo-1-9"].map(owner);
    assert_eq!(owners, [Owner::Ours, Owner::Nobody]);
}

#[test]
fn the_unhealthy_leave_first_in_a_scale_in() {
    let mut world = World::settled_with(5);
    // The nodes of these members are drained permanently.
    for member in [m(1), m(2)] {
        let node = world.pod_mut(member).node.clone().unwrap();
        world.cordoned.push(node);
        world.pod_mut(member).lifecycle = Lifecycle::Deleting;
    }
    world.run();
    world.edit(|cluster| cluster.spec.replicas = 3);
    let operation = world.plan().progress.operation.expect("it begins");
    assert_eq!(
        operation.job.fields().members,
        vec![m(1), m(2)],
        "the unhealthy go first"
    );
}

#[test]
fn the_youngest_of_the_most_crowded_zone_goes_first() {
    let mut world = World::settled_with(5);
    // Zone a has n1 and n4 with m1, m4 and m5. m2 runs in zone b, and m3 in zone c.
    let zones: Vec<_> = (1..=5)
        .map(|n| world.pod_mut(m(n)).zone.clone().unwrap())
        .collect();
    assert_eq!(zones, ["a", "b", "c", "a", "a"]);
    world.edit(|cluster| cluster.spec.replicas = 3);
    assert_eq!(
        world
            .plan()
            .progress
            .operation
            .expect("it begins")
            .job
            .fields()
            .members,
        vec![m(4), m(5)]
    );
}

/// Sorted by name, m10 would come before m2.
#[test]
fn the_youngest_is_the_one_with_the_highest_number() {
    let mut world = World::settled_with(7);
    for size in [3, 7] {
        world.edit(|cluster| cluster.spec.replicas = size);
        world.run();
    }
    for pod in world.objects.pods.values_mut() {
        pod.zone = Some("a".into());
    }
    world.edit(|cluster| cluster.spec.replicas = 5);
    let operation = world.plan().progress.operation.expect("it begins");
    assert_eq!(operation.job.fields().members, vec![m(10), m(11)]);
}

#[test]
fn voters_do_not_change_during_an_admitted_eviction() {
    let mut world = World::settled_with(5);
    world.edit(|cluster| cluster.spec.replicas = 3);
    until(&mut world, sets_voters);
    world.objects.budget.as_mut().unwrap().disrupted = 1;
    let (actions, waiting) = decided_step(&world);
    assert_eq!((actions, waiting), (vec![], vec![Waiting::Evictions]));
}

/// Returns actions and waits like `decided`, but the recorded step of the operation may change.
fn decided_step(world: &World) -> (Vec<Action>, Vec<Waiting>) {
    let plan = world.plan();
    (plan.actions, plan.waiting)
}

#[test]
fn a_leader_without_a_quorum_is_ignored() {
    let mut world = World::settled_with(3);
    world.edit(|cluster| cluster.spec.replicas = 1);
    let mut seen = world.look().unwrap();
    let leader = world.raft.leader.unwrap();
    let report = seen
        .1
        .members
        .get_mut(&leader)
        .unwrap()
        .report
        .as_mut()
        .unwrap();
    for peer in report.raft.as_mut().unwrap().peers.values_mut() {
        *peer = Health::Unreachable;
    }
    let plan = world.plan_for(&seen);
    assert_eq!(
        plan.progress,
        seen.0.status.clone().unwrap_or_default(),
        "no operation begins"
    );
    assert_eq!(plan.waiting, vec![Waiting::Leader]);
}

#[test]
fn a_deposed_leader_with_an_older_configuration_retires_nothing() {
    let mut world = World::settled_with(3);
    let before = world.observe();
    world.edit(|cluster| cluster.spec.replicas = 5);
    world.run();
    // An old report of the leader reaches an operator that knows the newer configuration from status.
    let mut seen = world.look().unwrap();
    seen.1.members = before.members;
    let plan = world.plan_for(&seen);
    let retires = plan
        .actions
        .iter()
        .any(|action| matches!(action, Action::Volume(VolumeAction::Retire(..))));
    assert!(!retires, "{:?}", plan.actions);
}

#[test]
fn an_empty_status_without_a_leader_does_not_start_a_new_cluster() {
    let mut world = World::settled_with(3);
    for number in 1..=3 {
        world.pod_mut(m(number)).lifecycle = Lifecycle::Deleting;
    }
    world.raft.leader = None;
    world.edit(|cluster| cluster.status = None);
    let mut seen = world.look().unwrap();
    for pod in seen.1.pods.values_mut() {
        pod.lifecycle = Lifecycle::Present;
    }
    let plan = world.plan_for(&seen);
    assert_eq!(plan.progress.identity, None);
    assert_eq!(plan.waiting, vec![Waiting::LostStatusWithoutLeader]);
}

#[test]
fn a_pdb_reopened_behind_the_cache_stops_a_voter_change() {
    let mut world = World::settled_with(3);
    world.edit(|cluster| cluster.spec.replicas = 5);
    let promotion = until(&mut world, sets_voters);
    let seen = world.look().expect("there is a cluster");
    world.objects.budget.as_mut().unwrap().min_available = 2;
    world.turn();
    assert_eq!(
        world.effect(&seen, &promotion),
        Err(world::Rejected("the budget is open"))
    );
}

#[test]
fn the_pdb_stays_closed_while_its_status_counts_a_removed_member() {
    let mut world = World::settled_with(3);
    let seen = world.look().expect("there is a cluster");
    let closed = Action::Object(ObjectAction::SetBudget {
        min_available: 5,
        version: seen.1.budget.as_ref().unwrap().object.version.clone(),
    });
    world.effect(&seen, &closed).unwrap();
    world.turn();
    world.objects.budget.as_mut().unwrap().healthy = 5;
    assert_eq!(decided(&world), (vec![], vec![Waiting::Budget]));

    let budget = world.objects.budget.as_mut().unwrap();
    budget.healthy = 3;
    let version = budget.object.version.clone();
    assert_eq!(
        decided(&world).0,
        vec![Action::Object(ObjectAction::SetBudget {
            min_available: 2,
            version
        })]
    );
}

#[test]
fn an_operation_wakes_the_operator_when_it_becomes_overdue() {
    let mut world = World::settled_with(3);
    world.edit(|cluster| cluster.spec.replicas = 5);
    world.raft.slow.insert(m(5));
    world.run();
    let seen = world.look().expect("there is a cluster");
    let status = seen.0.status.clone().unwrap();
    let deadline = status.operation.unwrap().deadline.unwrap().0;
    assert_eq!(world.plan_for(&seen).wake_at, Some(deadline));

    world.now = deadline;
    world.run();
    let progressing = world.condition(ConditionType::Progressing);
    assert_eq!(progressing.reason, "OperationOverdue");
}

#[test]
fn a_cancelled_scale_out_checks_for_just_added_learners() {
    let mut world = World::settled_with(3);
    world.edit(|cluster| cluster.spec.replicas = 5);
    let order = until(&mut world, |action| {
        matches!(action, Action::Member(MemberAction::AddLearners(..)))
    });
    let before = world.look().expect("there is a cluster");
    world.effect(&before, &order).unwrap();
    world.edit(|cluster| cluster.spec.replicas = 3);
    // The leader's report is older than the change that it has made.
    let mut seen = world.look().expect("still");
    seen.1.members = before.1.members;
    let plan = world.plan_for(&seen);
    assert!(plan.progress.operation.is_some(), "it is not over");

    world.run();
    assert_eq!(world.raft.config.clone().unwrap().learners, [].into());
}

#[test]
fn a_removed_learner_never_rejoins_under_its_id() {
    let mut world = World::settled_with(3);
    world.edit(|cluster| cluster.spec.replicas = 5);
    world.raft.slow.insert(m(5));
    world.run();
    world.edit(|cluster| cluster.spec.replicas = 3);
    let removal = until(&mut world, |action| {
        matches!(action, Action::Member(MemberAction::RemoveLearners(..)))
    });
    let seen = world.look().expect("there is a cluster");
    world.effect(&seen, &removal).unwrap();
    world.edit(|cluster| cluster.spec.replicas = 5);
    world.run();
    let voters = world.raft.config.clone().unwrap().voters;
    assert_eq!(voters, [1, 2, 3, 6, 7].map(m).into());
}

fn is_change(action: &Action) -> bool {
    matches!(
        action,
        Action::Pod(PodAction::SetImage { .. }) | Action::Pod(PodAction::Renew(..))
    )
}

#[test]
fn a_newer_renderer_alone_makes_no_pod_outdated() {
    let mut world = World::settled_with(3);
    for number in 1..=3 {
        let pod = world.pod_mut(m(number));
        pod.renderer_revision += 1;
        pod.template_hash = "rendered otherwise".into();
    }
    world.objects.default_image = "taskstore:2".into();
    assert_eq!(decided(&world), (vec![], vec![]));
    let (cluster, observed) = world.look().unwrap();
    let wanted = DesiredPod::of(&cluster, &observed, world.now);
    assert!(
        observed
            .pods
            .values()
            .all(|pod| wanted.change(pod).is_none())
    );
    // A pod rendered by an older revision is still recognized as outdated.
    world.pod_mut(m(2)).renderer_revision -= 1;
    let (cluster, observed) = world.look().unwrap();
    assert_eq!(outdated(&cluster, &observed, world.now), vec![m(2)]);
}

#[test]
fn a_store_is_not_settled_in_the_reconcile_that_applies_a_change() {
    let edits: [fn(&mut TaskStoreCluster); 2] = [
        |cluster| cluster.spec.storage.size = Quantity("20Gi".into()),
        |cluster| cluster.spec.fenced = vec![m(2)],
    ];
    for edit in edits {
        let mut world = World::settled_with(3);
        world.edit(edit);
        let (cluster, observed) = world.look().unwrap();
        let plan = world.plan_for(&(cluster.clone(), observed.clone()));
        assert_ne!(plan.actions, [], "there is something to do");
        let status = operator::status::next(&cluster, &observed, &plan, None, world.now);
        let progressing = get(&status.conditions, ConditionType::Progressing).unwrap();
        assert_eq!(progressing.status, "True", "{}", progressing.message);
    }
}

#[test]
fn fencing_an_unknown_id_is_reported_and_blocks_nothing() {
    let mut world = World::settled_with(3);
    world.edit(|cluster| {
        cluster.spec.fenced = vec![m(1), MemberId(2)];
        cluster.spec.replicas = 5;
    });
    let progressing = |world: &mut World| {
        world.run();
        world.condition(ConditionType::Progressing)
    };
    let reported = progressing(&mut world);
    assert_eq!(
        (reported.status.as_str(), reported.reason.as_str()),
        ("False", "UnknownMember")
    );
    assert!(
        reported.message.contains("lists 2,"),
        "{}",
        reported.message
    );
    assert_eq!(world.raft.config.as_ref().unwrap().voters.len(), 5);
    assert!(world.observe().was_fenced(m(1)));
    world.edit(|cluster| cluster.spec.fenced = vec![m(1)]);
    assert_eq!(progressing(&mut world).reason, "Settled");
}

#[test]
fn a_member_restarts_only_once_that_is_recorded_and_the_pdb_is_closed() {
    let mut world = World::settled_with(3);
    world.edit(|cluster| cluster.spec.image = Some("taskstore:2".into()));
    let seen = world.look().unwrap();
    let operation = world.plan_for(&seen).progress.operation.expect("it begins");
    assert_eq!(operation.job, Job::Rollout(RolloutStep::CloseBudget(m(2))));
    world.reconcile_once(&seen, usize::MAX);
    let (actions, waiting) = decided_step(&world);
    assert!(!actions.iter().any(is_change), "{actions:?}");
    assert!(waiting.contains(&Waiting::Budget), "{waiting:?}");
}

#[test]
fn a_rollout_waits_while_the_previous_container_has_the_old_image() {
    let mut world = World::settled_with(3);
    world.edit(|cluster| cluster.spec.image = Some("taskstore:2".into()));
    let change = until(&mut world, is_change);
    let seen = world.look().unwrap();
    world.effect(&seen, &change).unwrap();
    // The kubelet has not acted yet: the old container still runs, and Raft reports the member as alive.
    let leader = world.raft.leader.unwrap();
    assert!(world.observe().members[&leader].report.is_some());
    let (actions, waiting) = decided_step(&world);
    assert!(!actions.iter().any(is_change), "{actions:?}");
    assert!(waiting.contains(&Waiting::Rejoin(m(2))), "{waiting:?}");
}

#[test]
fn a_hung_member_is_updated_even_without_a_leader() {
    let mut world = World::settled_with(1);
    world.edit(|cluster| cluster.spec.image = Some("taskstore:2".into()));
    world.pod_mut(m(1)).ready = false;
    world.raft.leader = None;
    let mut seen = world.look().unwrap();
    let wanted = world.plan_for(&seen).progress.operation;
    assert_eq!(
        wanted.map(|operation| operation.job.fields().members),
        Some(vec![m(1)])
    );
    // Without reports, the operator does not know who leads.
    seen.1.members.clear();
    assert_eq!(world.plan_for(&seen).progress.operation, None);
}

#[test]
fn the_leader_transfers_to_a_caught_up_member_before_its_restart() {
    let mut world = World::settled_with(3);
    world.edit(|cluster| cluster.spec.image = Some("taskstore:2".into()));
    let change = until(&mut world, |action| {
        matches!(action, Action::Member(MemberAction::TransferLeader(..)))
    });
    let term = world.raft.term;
    let log_id = world.raft.config.as_ref().expect("it serves").log_id;
    let to = m(2);
    assert_eq!(
        change,
        Action::Member(MemberAction::TransferLeader(
            Guard {
                leader: m(1),
                term,
                log_id
            },
            to
        ))
    );
    // No other member could take over, so the leader stays, and the plan says why.
    world.raft.slow.extend([m(2), m(3)]);
    let (actions, waiting) = decided_step(&world);
    assert!(!actions.iter().any(is_change), "{actions:?}");
    let blocked = Waiting::UpdateBlocked {
        next: m(1),
        by: vec![m(2), m(3)],
    };
    assert!(waiting.contains(&blocked), "{waiting:?}");
}
