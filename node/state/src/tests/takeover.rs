//! Tests the takeover permission, the drain and the seal.

use taskstore_proto::v1::{self, TakeoverPhase as Phase};

use super::*;
use crate::commands::{Deadlines, Drain, ReserveMembers};
use crate::model::{Encoded, Namespaces, TakeoverPhase, TakeoverRow};
use crate::testing::golden::Golden;

fn destination(url: &str) -> v1::BackupDestination {
    v1::BackupDestination {
        url: url.into(),
        ..Default::default()
    }
}

pub fn allow(url: &str) -> Command {
    Command::SetTakeover(Some(Box::new(Encoded(destination(url)))))
}

pub fn drain(drain_ms: u64) -> Command {
    Command::Drain(Drain {
        successor: "s".into(),
        drain_ms,
        record: 1,
        namespaces: Namespaces::default(),
    })
}

fn phase(world: &World) -> Phase {
    world.state.takeover_summary().phase
}

/// A store that allows takeover, with the running task `a` and the available task `b`.
fn primary() -> (World, Token) {
    let mut world = World::new();
    world.one(allow("u"));
    world.create("q", vec![task("a"), task("b")]);
    let token = world.claim(claim_of(&["q"], "first", 1))[0].token;
    (world, token)
}

#[test]
fn a_drain_grants_no_claim_and_ends_with_the_last_running_task() {
    let (mut world, token) = primary();
    world.one(drain(10_000));
    assert!(world.claim(claim_of(&["q"], "second", 1)).is_empty());
    assert_eq!(
        world.claim(claim_of(&["q"], "first", 1)).len(),
        1,
        "a retry"
    );
    assert!(world.create("q", vec![task("c")])[0].is_ok());
    assert_eq!(phase(&world), Phase::Draining);
    assert!(world.settle("a", token, complete()).is_ok());
    assert_eq!(phase(&world), Phase::Sealed);
}

#[test]
fn the_deadline_of_a_drain_only_moves_forward() {
    let (mut world, _) = primary();
    world.apply(vec![drain(5_000), drain(1_000), drain(9_000)]);
    assert_eq!(
        world.state.next_deadlines().lease_time_ms,
        Some(LeaseTime(1_000))
    );
    world.pass(999);
    assert_eq!(phase(&world), Phase::Draining);
    world.pass(1);
    assert_eq!(phase(&world), Phase::Sealed);
}

#[test]
fn a_seal_freezes_the_state_but_lets_members_be_replaced() {
    let (mut world, _) = primary();
    world.one(drain(0));
    let hash = world.state.hash();
    world.state = reload(&world.state);
    world.lease_time_ms += 1 << 40;
    world.wall_time_ms += 1 << 40;
    let claim = Command::Claim(claim_of(&["q"], "second", 1));
    assert_eq!(
        world.apply(vec![Command::Tick, claim]),
        [Outcome::Sealed, Outcome::Sealed]
    );
    world.apply(vec![
        Command::SetTakeover(None),
        allow("elsewhere"),
        allow("u"),
    ]);
    assert_eq!(world.state.hash(), hash);
    assert_eq!(world.state.next_deadlines(), Deadlines::default());

    let reserve = ReserveMembers {
        operation_id: "heal".into(),
        count: 1,
        above: 1,
    };
    let reserved = world.one(Command::ReserveMembers(reserve));
    assert_eq!(reserved, Outcome::Reserved(Ok(vec![2])));
    world
        .state
        .rewrite(LogPosition::new(2, world.index), (2 << 32) + 1);
    world.state.allow_takeover(destination("u"));
    assert_eq!(phase(&world), Phase::Sealed, "after a recovery");
}

/// The seals of a store that was sealed with this task.
pub fn seals(mut world: World, id: &str) -> Vec<crate::model::SealRow> {
    world.create("q", vec![task(id)]);
    world.apply(vec![allow("u"), drain(0)]);
    let seals = Vec::from_iter(reload(&world.state).seals());
    world.state.reset_takeover();
    assert_eq!(world.state.seals().count(), 0);
    seals
}

#[test]
fn a_seal_records_a_hash_that_differs_between_states() {
    let [a, again, b] = ["a", "a", "b"].map(|id| seals(World::new(), id)[0]);
    assert_eq!((a, a.record), (again, 1));
    assert_ne!(a.state_hash, b.state_hash);
}

#[test]
fn a_withdrawn_permission_leaves_no_row_and_allows_no_drain() {
    let (mut world, _) = primary();
    world.apply(vec![Command::SetTakeover(None), drain(0)]);
    assert_eq!(world.state.takeover(), None);
}

#[test]
fn a_promoted_store_awaits_its_access_rules_across_a_restart() {
    let (mut world, _) = primary();
    world.state.await_access();
    assert!(
        !world.state.takeover_summary().awaits_access,
        "without rules"
    );
    world.state.deny_all();
    world.state.await_access();
    world.state = reload(&world.state);
    assert!(world.state.takeover_summary().awaits_access);
    world.one(Command::SetAccess(Some(Box::default())));
    assert!(!world.state.takeover_summary().awaits_access);
}

#[test]
fn the_encodings_are_pinned() {
    let mut golden = Golden::default();
    golden.line("allow", allow("u"));
    golden.line("drain", drain(300));
    let phase = TakeoverPhase::Draining {
        successor: "s".into(),
        deadline_ms: LeaseTime(300),
        namespaces: Namespaces::default(),
    };
    let destination = Encoded(destination("u"));
    golden.line("row", TakeoverRow { destination, phase });
    golden.line(
        "sealed",
        TakeoverPhase::Sealed {
            successor: "s".into(),
        },
    );
    golden.check("allow 1101030a0175\ndrain 120173ac0201010000\nrow 030a0175010173ac02010000\nsealed 020173\n");
}
