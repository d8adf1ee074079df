//! Tests that a store never looks healthy while a restart would take it down, and never looks down while it serves.

use crds::cluster::VolumePolicy;
use crds::conditions::{get, is_true};
use crds::job::{Job, RolloutStep};
use crds::{ConditionType, MemberId};
use jiff::Timestamp;
use operator::plan::plan;
use operator::status::{self, Debounce, transitions};
use operator::world::{Lifecycle, Link, Observed, Owner, VolumeState, recorded};

use crate::world::text;
use crate::world::{World, m};

const CLAIMS: &str = "[demo-1-1, demo-1-2, demo-1-3]";

/// Returns `STATUS REASON: MESSAGE`, or nothing if the condition is absent.
pub fn says(world: &World, kind: ConditionType) -> String {
    let status = world.status();
    let known = get(&status.conditions, kind);
    known.map_or(String::new(), |it| {
        format!("{} {}: {}", it.status, it.reason, it.message)
    })
}

#[track_caller]
pub fn assert_says(world: &World, kind: ConditionType, start: &str, words: &str) {
    let said = says(world, kind);
    assert!(said.starts_with(start) && said.contains(words), "{said}");
}

pub fn pods(world: &World) -> Vec<String> {
    let pods = world.objects.present_pods();
    pods.map(|pod| pod.uid.clone()).collect()
}

/// Puts a member's disk under a new PVC. Its pod keeps the old UID, as one that Velero restored does.
fn recreate_pvc(world: &mut World, member: MemberId) {
    let uid = world.fresh("uid");
    let mut volumes = world.objects.volumes.values_mut();
    let volume = volumes.find(|it| it.member == member).expect("a volume");
    let disk = world.disks.remove(&volume.uid).expect("a disk");
    world.disks.insert(uid.clone(), disk);
    volume.uid = uid;
}

/// Restores a namespace as Velero does: with pods, new UIDs, and neither owners nor status.
fn restored(replicas: i32) -> World {
    let mut world = World::settled_with(replicas);
    for member in Vec::from_iter(world.objects.pods.values().map(|pod| pod.member)) {
        recreate_pvc(&mut world, member);
        world.pod_mut(member).owner = Owner::Nobody;
    }
    world.create(replicas, VolumePolicy::Retain, VolumePolicy::Retain);
    world.objects.cluster_id = None;
    world.replace_operator();
    world
}

fn set_from_claims(world: &mut World) {
    let claims = world.objects.volumes.keys().cloned().collect();
    world.edit(|cluster| cluster.spec.recovery.from_claims = claims);
}

/// Follows the advice to delete the cluster and create it again.
fn recreate(world: &mut World) {
    world.delete_cluster();
    world.run();
    world.create(3, VolumePolicy::Retain, VolumePolicy::Retain);
    set_from_claims(world);
}

#[track_caller]
fn assert_recovers(world: &mut World, replicas: i32) {
    world.run();
    let status = world.status();
    assert_says(world, ConditionType::Progressing, "False Settled", "");
    assert_eq!(status.ready_replicas, replicas);
    assert_eq!(status.identity.map(|it| it.incarnation), Some(2));
}

#[test]
fn restored_pods_keep_running_until_the_user_sets_from_claims() {
    for (replicas, claims) in [(1, "[demo-1-1]"), (3, CLAIMS)] {
        let mut world = restored(replicas);
        let before = pods(&world);
        let how = format!("set spec.recovery.fromClaims to {claims}");
        world.reconcile();
        for kind in [ConditionType::Stalled, ConditionType::Degraded] {
            assert_says(&world, kind, "True VolumesRecreated", &how);
        }
        world.edit(|cluster| cluster.spec.image = Some("taskstore:2".into()));
        world.run();
        assert_says(&world, ConditionType::Ready, "False", "");
        assert!(
            world
                .objects
                .pods
                .values()
                .all(|it| it.image == "taskstore:1")
        );
        assert_eq!(pods(&world), before);

        set_from_claims(&mut world);
        assert_recovers(&mut world, replicas);
    }
}

#[test]
fn a_restored_cluster_can_also_be_recreated_with_from_claims() {
    let mut world = restored(3);
    world.run();
    recreate(&mut world);
    assert_recovers(&mut world, 3);
}

/// The backup tool restored the status, or it was rebuilt from the new PVCs.
#[test]
fn restored_pods_with_a_status_are_not_restarted() {
    for is_rebuilt in [false, true] {
        let mut world = World::settled_with(3);
        let mut known = world.status();
        for member in &mut known.members {
            recreate_pvc(&mut world, member.id);
            if is_rebuilt {
                member.pvc_uid = world.objects.volume_of(member.id).map(|it| it.uid.clone());
            }
        }
        world.write_status(known);
        let before = pods(&world);
        world.set_template("app:1", "run");
        world.run();
        assert_eq!(pods(&world), before);
        for kind in [ConditionType::Stalled, ConditionType::Degraded] {
            assert_says(&world, kind, "True VolumesRecreated", CLAIMS);
        }

        world.objects.pods.clear();
        world.run();
        assert_says(&world, ConditionType::Ready, "False NoLeader", CLAIMS);
        assert_says(
            &world,
            ConditionType::Stalled,
            "True VolumesRecreated",
            CLAIMS,
        );
        recreate(&mut world);
        assert_recovers(&mut world, 3);
    }
}

#[test]
fn a_single_restored_member_is_replaced() {
    let mut world = World::settled_with(3);
    recreate_pvc(&mut world, m(2));
    // The model only knows of losses that stop a member.
    world.lost.insert(m(2));
    world.edit(|cluster| cluster.status = None);
    world.run();
    assert_says(
        &world,
        ConditionType::Degraded,
        "True VolumeLost",
        "demo-1-2",
    );
    world.run_after(600);
    assert_says(
        &world,
        ConditionType::MembershipStable,
        "True",
        "demo-1-1, demo-1-3, demo-1-4",
    );
}

#[test]
fn a_store_that_is_down_names_the_action_that_brings_it_back() {
    fn damage(world: &mut World) {
        let disks = world.disks.values_mut();
        disks.for_each(|disk| disk.damage = Some("a frame is bad".into()));
    }
    fn lose(world: &mut World, count: u32) {
        (1..=count).for_each(|number| world.lose_volume(m(number)));
    }
    fn kill_nodes(world: &mut World) {
        ["n1", "n2", "n3"].iter().for_each(|it| world.kill_node(it));
    }
    fn break_image(world: &mut World) {
        world.edit(|cluster| cluster.spec.image = Some("bad:1".into()));
        world.objects.pods.clear();
    }
    fn lose_secret(world: &mut World) {
        world.edit(|cluster| cluster.spec.tls.secret_name = Some("own".into()));
        world.objects.pods.clear();
    }
    fn retire(world: &mut World) {
        (1..=3).for_each(|number| world.label_volume(m(number), VolumeState::Retired));
        world.objects.pods.clear();
    }
    for (fault, action, is_stalled) in [
        (damage as fn(&mut World), CLAIMS, true),
        (|world| lose(world, 3), "restore a backup", true),
        (|world| lose(world, 2), "spec.recovery.acknowledge to", true),
        (retire, "remove the label taskstore.dev/retired", true),
        (
            kill_nodes,
            "demo-1-1, demo-1-2, demo-1-3 shortly, bring back their nodes or network",
            false,
        ),
        (
            break_image,
            "get the pods of demo-1-1, demo-1-2, demo-1-3 running",
            true,
        ),
        (lose_secret, "fix Secret own", false),
    ] {
        let mut world = World::settled_with(3);
        fault(&mut world);
        world.run();
        world.run_after(60);
        assert_says(&world, ConditionType::Ready, "False NoLeader", action);
        assert_says(&world, ConditionType::Degraded, "True", "");
        let stalled = is_true(&world.status().conditions, ConditionType::Stalled);
        assert_eq!(stalled, is_stalled, "{action}");
    }
}

/// Writes the status for a changed view, as a reconcile does. Returns the end of the grace period.
pub fn glimpse(
    world: &mut World,
    debounce: &mut Debounce,
    change: impl FnOnce(&mut Observed),
) -> Option<Timestamp> {
    let (cluster, mut observed) = world.look().expect("there is a cluster");
    change(&mut observed);
    let plan = plan(&cluster, &observed, world.now);
    let mut next = status::next(&cluster, &observed, &plan, None, world.now);
    let held = debounce.apply(recorded(&cluster), &mut next, &observed, world.now);
    world.write_status(next);
    held
}

/// Only the leader's stream is open.
fn leader_report(observed: &mut Observed) -> &mut operator::world::Raft {
    for number in [2, 3] {
        observed.members.get_mut(&m(number)).expect("it runs").link = Link::Unwatched;
    }
    let leader = observed.members.get_mut(&m(1)).expect("it runs");
    let report = leader.report.as_mut().expect("it reports");
    report.raft.as_mut().expect("it has joined")
}

#[test]
fn ready_outlasts_a_change_of_leader_or_voters_but_not_an_outage() {
    let changes: [fn(&mut Observed); 3] = [
        |seen| leader_report(seen).is_committed = false,
        |seen| leader_report(seen).leads = false,
        |seen| (seen.pods.values_mut().skip(1)).for_each(|pod| pod.ready = false),
    ];
    for change in changes {
        let (mut world, debounce) = (World::settled_with(3), &mut Debounce::default());
        glimpse(&mut world, debounce, |_| {});
        let before = world.status();
        // Each change gets its own grace period.
        for _ in 0..2 {
            let end = glimpse(&mut world, debounce, change);
            world.tick(9);
            assert_eq!(glimpse(&mut world, debounce, change), end);
            let now = world.status();
            for kind in [ConditionType::Ready, ConditionType::Quorate] {
                assert_eq!(get(&now.conditions, kind), get(&before.conditions, kind));
            }
            assert_eq!(
                (&now.summary, &now.members),
                (&before.summary, &before.members)
            );
            assert_eq!(transitions::between(&before, &now, text::NAMES), []);
            assert_eq!(glimpse(&mut world, debounce, |_| {}), None);
        }
        world.now = glimpse(&mut world, debounce, change).expect("a requeue");
        assert_eq!(glimpse(&mut world, debounce, change), None);
        assert_says(&world, ConditionType::Ready, "False", "");
    }
}

#[test]
fn stopped_pods_and_new_operators_get_no_grace_period() {
    for (mut debounce, stopped) in [(Debounce::Ready, 2), (Debounce::default(), 0)] {
        let mut world = World::settled_with(3);
        glimpse(&mut world, &mut debounce, |seen| {
            leader_report(seen).leads = false;
            let pods = seen.pods.values_mut().take(stopped);
            pods.for_each(|pod| pod.lifecycle = Lifecycle::Deleting);
        });
        assert_says(&world, ConditionType::Ready, "False NoLeader", "");
    }
}

/// Runs the world, and returns the reasons of its Events. A warning ends with `!`.
fn events(world: &mut World) -> String {
    let mut reasons = Vec::new();
    for _ in 0..60 {
        let before = world.status();
        world.turn();
        world.done.clear();
        world.reconcile();
        let actions = world.done.iter().map(|action| action.info(text::NAMES));
        reasons.extend(
            actions
                .filter(|it| it.emits_event)
                .map(|it| it.kind.to_owned()),
        );
        let changes = transitions::between(&before, &world.status(), text::NAMES).into_iter();
        reasons.extend(changes.map(|it| it.reason + if it.warns { "!" } else { "" }));
    }
    reasons.dedup();
    reasons.join(" ")
}

#[test]
fn events_tell_what_happened_and_warn_only_of_problems() {
    let mut world = World::new();
    world.create(3, VolumePolicy::Retain, VolumePolicy::Retain);
    let mut reported = vec![events(&mut world)];
    world.edit(|cluster| cluster.spec.image = Some("taskstore:2".into()));
    reported.push(events(&mut world));
    world.kill_node("n3");
    reported.push(events(&mut world));
    world.kill_node("n2");
    reported.push(events(&mut world));
    ["n2", "n3"].iter().for_each(|it| world.revive_node(it));
    reported.push(events(&mut world));
    world.edit(|cluster| cluster.spec.tls.secret_name = Some("own".into()));
    reported.push(events(&mut world));
    assert_eq!(
        reported,
        [
            "CreateVolume CreatePod Initialize LeaderChanged Serving",
            "OperationStarted SetImage TransferLeader LeaderChanged SetImage OperationEnded",
            "MemberDown!",
            "NoLeader!",
            "LeaderChanged Serving",
            "SecretMissing!",
        ]
    );
}

/// A store whose rolling update waits for its second member to rejoin.
fn half_updated() -> World {
    let mut world = World::settled_with(3);
    world.edit(|cluster| cluster.spec.image = Some("taskstore:2".into()));
    let is_at = |world: &World, member| {
        let operation = world.status().operation;
        operation.is_some_and(|it| it.job == Job::Rollout(RolloutStep::Rejoin(member)))
    };
    for turn in 0.. {
        if is_at(&world, m(3)) {
            break;
        }
        assert!(turn < 100, "the second member is never updated");
        world.turn();
        world.reconcile();
    }
    world
}

#[test]
fn a_rolling_update_that_yields_to_scaling_is_reported_as_paused() {
    let mut world = half_updated();
    world.edit(|cluster| cluster.spec.replicas = 5);
    let all = events(&mut world);
    let operations = all.split(' ').filter_map(|it| it.strip_prefix("Operation"));
    assert_eq!(
        Vec::from_iter(operations),
        ["Paused", "Started", "Ended", "Started", "Ended"]
    );
}

#[test]
fn a_blocked_rolling_update_is_reported_as_paused() {
    let mut world = half_updated();
    // The leader comes last, and cannot restart while an updated member lags.
    world.raft.slow.insert(m(2));
    let blocked = events(&mut world);
    assert!(
        blocked.contains("OperationPaused") && !blocked.contains("OperationEnded"),
        "{blocked}"
    );
    world.raft.slow.clear();
    assert!(events(&mut world).ends_with("OperationEnded"));
}

#[test]
fn a_leadership_transfer_does_not_interrupt_backups() {
    let (mut world, debounce) = (World::settled_with(3), &mut Debounce::default());
    world.back_up(|_| {});
    world.run();
    glimpse(&mut world, debounce, |_| {});
    glimpse(&mut world, debounce, |seen| {
        leader_report(seen).leads = false
    });
    assert_eq!(world.condition(ConditionType::BackupReady).status, "True");
}

#[test]
fn a_bad_app_release_stops_at_one_pod() {
    // The second command needs new pods.
    for command in ["work", "other"] {
        let mut world = World::settled_with(3);
        world.set_template("app:1", "work");
        world.run();
        world.set_template("crashing:1", command);
        for _ in 0..5 {
            world.run_after(600);
        }
        let pods = world.objects.pods.values();
        assert_eq!(pods.filter(|pod| pod.app_problem().is_some()).count(), 1);
        for kind in [ConditionType::Stalled, ConditionType::Degraded] {
            assert_eq!(world.condition(kind).reason, "AppNotReady");
        }
        assert_eq!(world.condition(ConditionType::Ready).reason, "Serving");
        world.set_template("app:2", command);
        world.run();
        assert_eq!(
            world.condition(ConditionType::Progressing).reason,
            "Settled"
        );
        assert_eq!(world.condition(ConditionType::Degraded).status, "False");
    }
}

/// One such status is enough to end `kubectl wait --for=condition=Progressing=False`.
#[test]
#[ignore = "slow"]
fn an_interrupted_rollout_never_looks_finished() {
    const STEPS: usize = 40;
    let mut rolling = World::settled_with(5);
    rolling.edit(|cluster| cluster.spec.image = Some("taskstore:2".into()));
    let is_updated = |world: &World| {
        let mut pods = world.objects.pods.values();
        pods.all(|pod| pod.image == "taskstore:2")
    };
    for step in 0..STEPS {
        rolling.step();
        for lagging in 2..=5 {
            let mut world = rolling.clone();
            world.raft.slow.insert(m(lagging));
            for _ in 0..10 {
                world.step();
                let said = says(&world, ConditionType::Progressing);
                assert!(
                    said.starts_with("True") || is_updated(&world),
                    "m{lagging} lags from step {step}: {said}"
                );
            }
        }
    }
    assert!(is_updated(&rolling));
    assert_says(&rolling, ConditionType::Progressing, "False Settled", "");
}
