//! Tests members that respond, but whose disks are stalled or too slow.

use crds::catch_up::CatchUpState;
use crds::{ConditionType, MemberId, conditions};

use crate::catch_up::{after_minutes, progress};
use crate::world::{World, m};

fn lag(world: &mut World, member: MemberId, state: CatchUpState) {
    world.lost.insert(member);
    world.raft.slow.insert(member);
    world.raft.catching_up.insert(member, progress(state));
}

fn stall(world: &mut World, member: MemberId) {
    world.raft.stalled.insert(member);
    if world.raft.leader != Some(member) {
        lag(world, member, CatchUpState::Blocked);
    }
}

fn voters(world: &World) -> Vec<MemberId> {
    Vec::from_iter(world.status().membership.clone().unwrap().voters)
}

#[test]
fn a_stalled_follower_is_named_and_then_replaced() {
    let mut world = World::settled_with(3);
    stall(&mut world, m(2));
    after_minutes(&mut world, 4);
    let status = world.status();
    let degraded = conditions::get(&status.conditions, ConditionType::Degraded).unwrap();
    assert_eq!(degraded.message, "voters have a stalled disk: demo-1-2");
    assert_eq!(voters(&world), [1, 2, 3].map(m));
    after_minutes(&mut world, 2);
    assert_eq!(voters(&world), [1, 3, 4].map(m));
}

#[test]
fn a_lagging_voter_is_replaced_only_if_it_is_too_slow() {
    for (state, expected) in [
        (CatchUpState::TooSlow, [1, 3, 4]),
        (CatchUpState::Throttling, [1, 2, 3]),
        (CatchUpState::Blocked, [1, 2, 3]),
    ] {
        let mut world = World::settled_with(3);
        lag(&mut world, m(2), state);
        after_minutes(&mut world, 6);
        assert_eq!(voters(&world), expected.map(m), "{state:?}");
    }
}

#[test]
fn nobody_is_replaced_as_leader_or_without_a_healthy_quorum() {
    for stalled in [&[1][..], &[1, 2], &[2, 3], &[1, 2, 3]] {
        let mut world = World::settled_with(3);
        stalled.iter().for_each(|n| stall(&mut world, m(*n)));
        after_minutes(&mut world, 20);
        assert_eq!(world.raft.given.len(), 3, "{stalled:?}");
    }
}

#[test]
fn one_slow_call_replaces_nobody_however_short_the_delay() {
    let mut world = World::settled_with(3);
    world.edit(|cluster| cluster.spec.replacement.after = "10s".into());
    stall(&mut world, m(2));
    world.run();
    world.run_after(40);
    assert_eq!(world.raft.given.len(), 3);
}

#[test]
fn a_stuck_scale_out_yields_to_a_replacement_and_then_starts_again() {
    let mut world = World::settled_with(3);
    lag(&mut world, m(5), CatchUpState::TooSlow);
    world.edit(|cluster| cluster.spec.replicas = 5);
    after_minutes(&mut world, 20);
    assert_eq!(voters(&world), [1, 2, 3].map(m));
    stall(&mut world, m(2));
    after_minutes(&mut world, 7);
    assert_eq!(voters(&world), [1, 3, 6, 7, 8].map(m));
}
