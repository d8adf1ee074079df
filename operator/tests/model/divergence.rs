//! Tests that members with different states are reported, and that the report changes nothing else.

use crds::conditions::get;
use crds::{ConditionType, TaskStoreClusterStatus};
use operator::clients::streams;
use operator::status::transitions;
use operator::world::Names;
use operator::world::comparison::{Mismatch, Verdict};

use crate::world::{World, m};

/// Member 3 differs from the others.
pub fn diverged() -> World {
    let mut world = World::settled_with(3);
    world.objects.verdict = Verdict::Diverged(Mismatch {
        index: 20,
        last_equal_index: Some(10),
        sides: vec![[m(1), m(2)].into(), [m(3)].into()],
    });
    world.run();
    world
}

fn is_reported(world: &World) -> bool {
    let status = world.status();
    let has_condition = get(&status.conditions, ConditionType::Diverged).is_some();
    assert_eq!(has_condition, status.divergence.is_some());
    has_condition
}

fn agree(world: &mut World) {
    world.objects.verdict = Verdict::Equal(world.voters().into_iter().collect());
    world.run();
}

#[test]
fn the_condition_and_a_warning_name_both_sides() {
    let (before, world) = (World::settled_with(3).status(), diverged());
    let condition = world.condition(ConditionType::Diverged);
    assert_eq!(
        (&*condition.status, &*condition.reason),
        ("True", "StatesDiffer")
    );
    let start = "[demo-1-1, demo-1-2] and [demo-1-3] had different states at log index 20, and were last equal at 10";
    assert!(
        condition.message.starts_with(start),
        "{}",
        condition.message
    );
    let events = transitions::between(&before, &world.status(), Names("demo"));
    let events = Vec::from_iter(events.iter().map(|it| (&*it.reason, it.warns)));
    assert_eq!(events, [("StatesDiffer", true)]);
}

/// Argo CD, kstatus and `kubectl wait` read Ready, Reconciling, Stalled and the observed generation.
#[test]
fn no_action_and_no_other_part_of_status_changes() {
    let changes: [fn(&mut World); 6] = [
        |_| {},
        |world| world.edit(|cluster| cluster.spec.image = Some("next:1".into())),
        |world| world.edit(|cluster| cluster.spec.replicas = 5),
        |world| assert!(world.evict(m(1))),
        |world| world.lose_volume(m(1)),
        |world| {
            world.back_up(|_| {});
            world.create_backup("one");
        },
    ];
    for change in changes {
        let mut reported = diverged();
        let mut healthy = reported.clone();
        healthy.objects.verdict = Verdict::Unknown;
        healthy.cluster.as_mut().unwrap().status = Some(rest(reported.status()));
        let [with, without] = [&mut reported, &mut healthy].map(|world| {
            change(world);
            world.run();
            world.run_after(600);
            let kinds = world.done.iter().map(|it| it.info(Names("demo")).message);
            (Vec::from_iter(kinds), world.summary())
        });
        assert!(is_reported(&reported) && !is_reported(&healthy));
        assert_eq!(with.0, without.0);
        let others = with.1.into_iter().filter(|it| !it.starts_with("Diverged"));
        assert_eq!(Vec::from_iter(others), without.1);
        assert_eq!(
            rest(reported.status()).conditions,
            healthy.status().conditions
        );
        assert_eq!(reported.condition(ConditionType::Ready).status, "True");
    }
}

fn rest(mut status: TaskStoreClusterStatus) -> TaskStoreClusterStatus {
    crds::conditions::remove(&mut status.conditions, ConditionType::Diverged);
    status.divergence = None;
    status
}

#[test]
fn it_outlasts_the_operator_and_equal_hashes_until_a_side_is_replaced() {
    let mut world = diverged();
    let recorded = world.status().divergence;
    world.replace_operator();
    world.run();
    agree(&mut world);
    assert_eq!(world.status().divergence, recorded);
    world.lose_volume(m(3));
    world.run();
    world.run_after(600);
    assert_eq!(world.voters(), [m(1), m(2), m(4)]);
    assert!(is_reported(&world), "the new member was not compared yet");
    agree(&mut world);
    assert!(!is_reported(&world));
}

#[test]
fn every_running_member_is_compared() {
    let mut world = World::settled_with(3);
    let compared = |world: &World| {
        let (cluster, observed) = world.look().expect("there is a cluster");
        Vec::from_iter(streams::compared(&observed, &cluster).into_keys())
    };
    assert_eq!(compared(&world), [m(1), m(2), m(3)]);
    world.lose_volume(m(2));
    assert_eq!(compared(&world), [m(1), m(3)]);
}
