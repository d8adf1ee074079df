//! Tests members that respond, but whose disks are stalled or too slow.

use crds::catch_up::CatchUpState;
use crds::{ConditionType, MemberId, conditions};
use operator::world::Phase;

use crate::catch_up::{after_minutes, progress};
use crate::world::{World, m};

pub fn lag(world: &mut World, member: MemberId, state: CatchUpState) {
    world.lost.insert(member);
    world.raft.slow.insert(member);
    world.raft.catching_up.insert(member, progress(state));
}

pub fn stall(world: &mut World, member: MemberId) {
    world.raft.stalled.insert(member);
    if world.raft.leader != Some(member) {
        lag(world, member, CatchUpState::Blocked);
    }
}

/// Ends a stall or a hang.
pub fn thaw(world: &mut World, member: MemberId) {
    let raft = &mut world.raft;
    for set in [
        &mut raft.stalled,
        &mut raft.hung,
        &mut raft.slow,
        &mut raft.unheard,
    ] {
        set.remove(&member);
    }
    raft.catching_up.remove(&member);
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

/// Makes the leader miss these members for a while.
fn pause(world: &mut World, members: &[u32], seconds: i64) {
    world.raft.unheard = members.iter().copied().map(m).collect();
    world.run();
    world.run_after(seconds);
    world.raft.unheard.clear();
    world.run();
}

/// Without m3 there is no healthy quorum, and without both followers there is no leader.
#[test]
fn the_timer_survives_brief_pauses_of_others_but_not_a_minute() {
    for paused in [&[3][..], &[2, 3]] {
        for (seconds, expected) in [(3, [1, 3, 4]), (59, [1, 3, 4]), (60, [1, 2, 3])] {
            let mut world = World::settled_with(3);
            stall(&mut world, m(2));
            world.run();
            for _ in 0..3 {
                world.run_after(100 - seconds);
                pause(&mut world, paused, seconds);
            }
            assert_eq!(voters(&world), expected.map(m), "{paused:?} {seconds}");
        }
    }
}

#[test]
fn a_short_hibernation_restarts_the_timer() {
    let mut world = World::settled_with(3);
    stall(&mut world, m(2));
    after_minutes(&mut world, 4);
    for is_hibernated in [true, false] {
        world.edit(|cluster| cluster.spec.hibernated = is_hibernated);
        world.run();
    }
    after_minutes(&mut world, 4);
    assert_eq!(voters(&world), [1, 2, 3].map(m));
}

#[test]
fn a_pause_of_another_member_does_not_cancel_a_replacement() {
    let mut world = World::settled_with(3);
    stall(&mut world, m(2));
    world.raft.slow.insert(m(4));
    after_minutes(&mut world, 5);
    pause(&mut world, &[3], 3);
    world.raft.slow.remove(&m(4));
    world.run();
    assert_eq!(voters(&world), [1, 3, 4].map(m));
}

/// A member whose Raft core waits for its disk is only heard now and then.
#[test]
fn a_stalled_member_that_the_leader_misses_also_needs_a_healthy_quorum() {
    let mut world = World::settled_with(3);
    (1..=3).for_each(|n| stall(&mut world, m(n)));
    world.run();
    let before = world.status();
    world.raft.unheard.insert(m(2));
    after_minutes(&mut world, 20);
    assert_eq!(world.raft.given.len(), 3);
    assert_eq!(world.status().members[1].health, before.members[1].health);
    assert_eq!(world.status().conditions, before.conditions);
}

#[test]
fn only_a_replacement_that_has_reserved_a_member_counts_against_the_limit() {
    for (reconciles, counted) in [(1, 0), (2, 1)] {
        let mut world = World::settled_with(3);
        stall(&mut world, m(2));
        world.run();
        world.tick(300);
        (0..reconciles).for_each(|_| _ = world.step());
        assert!(world.status().operation.is_some());
        thaw(&mut world, m(2));
        world.run();
        assert_eq!(world.status().replacements.len(), counted);
        stall(&mut world, m(3));
        let progressing = after_minutes(&mut world, 5);
        assert_eq!(voters(&world).contains(&m(3)), counted > 0);
        assert_eq!(
            progressing.contains("raise it to 2"),
            counted > 0,
            "{progressing}"
        );
    }
}

#[test]
fn a_new_member_on_a_stalled_disk_is_kept_while_it_advances() {
    for is_advancing in [true, false] {
        let mut world = World::settled_with(3);
        world.edit(|cluster| cluster.spec.replacement.after = "10s".into());
        world.raft.slow.insert(m(4));
        world.lose_volume(m(2));
        after_minutes(&mut world, 1);
        stall(&mut world, m(4));
        world.raft.advancing.extend(is_advancing.then_some(m(4)));
        after_minutes(&mut world, 8);
        thaw(&mut world, m(4));
        world.run();
        assert_eq!(voters(&world).contains(&m(4)), is_advancing);
    }
}

/// The leader cannot reach a member that has not started Raft yet.
#[test]
fn a_new_member_is_kept_while_it_replays_its_log_after_a_restart() {
    let mut world = World::settled_with(3);
    world.raft.slow.insert(m(4));
    world.lose_volume(m(2));
    after_minutes(&mut world, 5);
    world.raft.unheard.insert(m(4));
    for _ in 0..8 {
        let mut seen = world.look().unwrap();
        let member = seen.1.members.get_mut(&m(4)).unwrap();
        member.report.as_mut().unwrap().phase = Phase::Starting;
        world.reconcile_once(&seen, usize::MAX);
        world.tick(60);
    }
    thaw(&mut world, m(4));
    world.run();
    assert_eq!(voters(&world), [1, 3, 4].map(m));
}

/// A new operator plans as soon as the leader has reported.
#[test]
fn a_stalled_disk_is_remembered_until_its_member_reports_again() {
    let mut world = World::settled_with(3);
    stall(&mut world, m(2));
    after_minutes(&mut world, 4);
    let mut seen = world.look().unwrap();
    seen.1.members.retain(|member, _| *member == m(1));
    world.reconcile_once(&seen, usize::MAX);
    assert!(world.status().members[1].disk_stalled);
    after_minutes(&mut world, 1);
    assert_eq!(voters(&world), [1, 3, 4].map(m));
}
