//! What the leader rejects, and that the changes which keep a load cheap leave its result alone.

use taskstore_proto::v1;

use super::loads::{batch, chain, child, cleanup, many, replacing, step};
use crate::commands::{Command, Effect, ExtendLease, Outcome, TooHeavy};
use crate::model::{Level, Limits, Rejection, TaskState};
use crate::testing::records::{acquire, add, held, put, write};
use crate::testing::*;

fn unfinalized() -> World {
    let mut world = World::at_level(Level::FIRST_SERVED, Limits::default());
    world.one(budgets(1 << 30, 1 << 30));
    world
}

fn finalize(world: &mut World) {
    world.one(Command::SetLevel(Level::LATEST));
    world.check();
}

#[test]
fn a_claim_id_may_hold_no_more_than_one_claim_returns() {
    for (tasks, payload_bytes) in [(1_000, 0), (3, 1 << 20)] {
        let mut world = World::new();
        let repeat = Command::Claim(claim_of(&["p", "q"], "reused", 1));
        for (queue, weight) in [("p", Ok(tasks + 1)), ("q", Err(TooHeavy::ClaimId))] {
            let mut new = task("t");
            new.payload = vec![7; payload_bytes].into();
            let new = (0..tasks).map(|at| crate::model::NewTask {
                id: id(&format!("{queue}{at}")),
                ..new.clone()
            });
            world.create(queue, new.collect());
            let mut claim = claim_of(&[queue], "reused", 1_000);
            claim.max_bytes = 3 << 20;
            assert_eq!(world.claim(claim).len(), tasks);
            assert_eq!(world.state.weigh(&repeat), weight);
        }
    }
}

#[test]
fn a_batch_may_not_replace_a_step_often() {
    let mut world = unfinalized();
    let (steps, first) = chain(3, step, "");
    world.one(batch(
        "q",
        [steps, many("old", 1, |_| replacing(&first))].concat(),
    ));
    let new = |count| batch("q", many("new", count, |_| replacing(&first)));
    assert!(world.state.weigh(&new(5)).is_ok());
    assert_eq!(world.state.weigh(&new(6)), Err(TooHeavy::ReplacedChildren));

    finalize(&mut world);
    assert_eq!(world.state.weigh(&new(1_000)), Ok(0));
    let outcome = world.one(new(1_000));
    assert!(
        matches!(outcome, Outcome::BatchRejected { at: 1, .. }),
        "{outcome:?}"
    );
    assert_eq!(world.state_of("old0"), Some(TaskState::Available));
    world.check();
}

#[test]
fn a_long_chain_of_cleanup_steps_waits_for_the_upgrade() {
    let mut world = unfinalized();
    let [short, long] = [65, 66].map(|steps| batch("q", chain(steps, cleanup, "").0));
    let parallel = [
        many("last", 1, |_| child("")),
        many("t", 500, |_| cleanup("last0")),
    ];
    for command in [short, batch("q", parallel.concat())] {
        assert_eq!(world.state.weigh(&command), Ok(0));
    }
    assert_eq!(world.state.weigh(&long), Err(TooHeavy::CleanupChain));
    finalize(&mut world);
    assert_eq!(world.state.weigh(&long), Ok(0));
}

#[test]
fn large_records_keep_their_values_and_leases_through_the_upgrade() {
    let mut world = unfinalized();
    let values = [1_024, 1_025, 1_040, 1_041]
        .into_iter()
        .chain([1 << 20; 17]);
    let values = Vec::from_iter(values.map(|bytes| "0".repeat(bytes)));
    let mut extends = Vec::new();
    for (at, value) in values.iter().enumerate() {
        let key = at.to_string();
        world.done(vec![put(&key, value)]);
        let token = world.done(vec![acquire(&key, "me", false)]);
        let (held, lease_ms) = (held(&key, token), 0);
        extends.push(Effect::Extend(ExtendLease { held, lease_ms }));
    }
    let all = Command::Write(write("all", Vec::new(), extends.clone()));
    assert_eq!(world.state.weigh(&all), Err(TooHeavy::RehashedValues));

    finalize(&mut world);
    assert_eq!(world.state.weigh(&all), Ok(0));
    world.done(extends);
    assert_eq!(world.state.hash(), world.state.tables().rehash());
    for (at, value) in values.iter().enumerate() {
        assert_eq!(world.value(&at.to_string()).as_ref(), Some(value));
    }
}

#[test]
fn the_state_hash_covers_every_byte_of_a_large_value() {
    let hashes = ["a", "b"].map(|last| {
        let mut world = World::new();
        let effects = vec![put("large", &("v".repeat(5_000) + last))];
        let mut write = write("same", Vec::new(), effects);
        write.body_hash = [0; 16];
        world.send(&write).unwrap();
        world.state.hash()
    });
    assert_ne!(hashes[0], hashes[1]);
}

#[test]
fn a_large_value_is_no_number() {
    let mut world = World::new();
    world.done(vec![
        put("small", &"0".repeat(1_024)),
        put("large", &"0".repeat(1_025)),
    ]);
    world.done(vec![add("small", 1)]);
    let rejected = world.write(Vec::new(), vec![add("large", 1)]).unwrap_err();
    assert!(matches!(rejected.rejection, Rejection::NotANumber { .. }));
}

#[test]
fn an_expired_task_holds_its_key_again_if_the_clock_goes_back() {
    let limits = Limits {
        tick_items_max: 0,
        ..Limits::default()
    };
    let mut world = World::with(limits);
    let keyed = |id| {
        let fields = |_| v1::NewTask {
            unique_key: "k".into(),
            expires_ms: START_MS + 5,
            ..Default::default()
        };
        batch("q", many(id, 1, fields))
    };
    for (id, now_ms, is_created) in [
        ("a", 0, true),
        ("b", 5, false),
        ("c", 6, true),
        ("d", 5, false),
    ] {
        world.wall_time_ms = START_MS + now_ms;
        world.one(keyed(id));
        assert_eq!(world.get(&format!("{id}0")).is_some(), is_created, "{id}");
        world.check();
    }
}
