//! Cancelling and deleting tasks, individually and in bulk.

use super::*;
use crate::commands::TaskFilter;
use crate::model::{Rejection, TaskState};
use crate::query::Selection;

fn running() -> (World, Token) {
    let mut world = World::new();
    world.create_one(task("a")).expect("within the limits");
    let token = world.claim(claim_of(&["q"], "c", 1)).remove(0).token;
    (world, token)
}

#[test]
fn cancelling_a_task_rejects_its_extends_and_settles() {
    let (mut world, token) = running();
    let task_state = world.act("a", Action::Cancel).expect("cancelled");
    assert_eq!(task_state.state, TaskState::Cancelled);
    assert_eq!(world.act("a", Action::Cancel), Ok(task_state), "retried");
    let lost = Rejection::LeaseLost { id: id("a") };
    assert_eq!(world.extend("a", token, 0), Err(lost.clone()));
    for action in [complete(), fail(), SettleAction::Release] {
        assert_eq!(world.settle("a", token, action), Err(lost.clone()));
    }
    world.pass(60_000);
    assert!(world.claim(claim_of(&["q"], "d", 1)).is_empty());
    let again = world.create_one(task("a"));
    let state = TaskState::Cancelled;
    assert_eq!(again, Err(Rejection::AlreadyEnded { id: id("a"), state }));
    world.check();
}

#[test]
fn a_task_that_was_cancelled_by_mistake_runs_again() {
    let (mut world, token) = running();
    world.act("a", Action::Cancel).expect("cancelled");
    let stats = world.state.queue_stats(&name("ns"), &name("q"), START_MS);
    assert_eq!(stats.expect("a queue").cancelled, 1);
    world.act("a", Action::Run).expect("its payload is there");
    assert!(
        world.settle("a", token, complete()).is_err(),
        "it starts anew"
    );
    let second = world.claim(claim_of(&["q"], "d", 1)).remove(0).token;
    assert!(world.settle("a", token, complete()).is_err());
    world.settle("a", second, complete()).expect("settled");
    let rejected = world.act("a", Action::Cancel);
    let state = TaskState::Completed;
    assert_eq!(rejected, Err(Rejection::WrongState { id: id("a"), state }));
    world.check();
}

#[test]
fn deleting_a_task_frees_its_id_and_ends_its_lease() {
    let (mut world, token) = running();
    world.act("a", Action::Delete).expect("deleted");
    assert!(world.get("a").is_none() && world.payloads.is_empty());
    let gone = Rejection::TaskNotFound { id: id("a") };
    assert_eq!(world.settle("a", token, complete()), Err(gone.clone()));
    assert_eq!(world.act("a", Action::Delete), Err(gone));
    let other = NewTask {
        priority: 1,
        ..task("a")
    };
    let created = world.create_one(other).expect("free");
    assert!(!created.existed);
    assert!(world.settle("a", token, complete()).is_err());
    world.check();
}

fn act_on_all(world: &mut World, filter: TaskFilter, action: Action) -> Vec<u64> {
    let (mut after_seq, mut counts) = (0, Vec::new());
    loop {
        let filter = TaskFilter {
            after_seq,
            ..filter.clone()
        };
        let act = action_of(Target::Filter(filter), action);
        let Outcome::ActedOnAll {
            tasks,
            next_after_seq,
        } = world.one(Command::Act(act))
        else {
            panic!("it was for all");
        };
        counts.push(tasks);
        world.check();
        after_seq = next_after_seq;
        if after_seq == 0 {
            return counts;
        }
    }
}

#[test]
fn bulk_retry_filters_by_time_and_is_limited_per_entry() {
    let mut world = World::with(Limits {
        tick_items_max: 2,
        ..Limits::default()
    });
    let day_ms = 24 * 3_600_000;
    for n in 0..9 {
        let text = format!("t{n}");
        let kind = ["mail", "bill"][usize::from(n == 8)].into();
        let new = NewTask {
            kind,
            ..task(&text)
        };
        world.create_one(new).expect("within the limits");
        let token = world.claim(claim_of(&["q"], &text, 1)).remove(0).token;
        let action = if n == 4 { complete() } else { discard() };
        world.settle(&text, token, action).expect("settled");
        if n == 2 {
            world.pass(day_ms / 2);
        }
    }
    let failures = TaskFilter {
        queue: name("q"),
        selection: Selection::of_states([TaskState::Discarded]),
        kind: "mail".into(),
        finished_from_ms: START_MS + 1,
        finished_before_ms: 0,
        after_seq: 0,
    };
    // The filter excludes t4, which is completed, and t8, which has another kind.
    let counts = act_on_all(&mut world, failures.clone(), Action::Run);
    assert_eq!(counts, [2, 2, 0]);
    assert_eq!(act_on_all(&mut world, failures.clone(), Action::Run), [0]);
    let first = TaskFilter {
        finished_from_ms: 0,
        finished_before_ms: START_MS + 1,
        ..failures.clone()
    };
    assert_eq!(act_on_all(&mut world, first, Action::Delete), [2, 1]);
    let all = TaskFilter {
        selection: Selection::default(),
        kind: String::new(),
        finished_from_ms: 0,
        ..failures
    };
    let counts = act_on_all(&mut world, all, Action::Cancel);
    assert_eq!(counts.iter().sum::<u64>(), 5, "the others cannot run");
}

/// Both leases would have the token of the entry.
#[test]
fn a_task_is_leased_once_in_an_entry() {
    let mut world = World::new();
    world.create_one(task("a")).expect("within the limits");
    let claim = |claim_id| Command::Claim(claim_of(&["q"], claim_id, 1));
    let act = |action| Command::Act(action_of(Target::Ids(vec![id("a")]), action));
    let outcomes = world.apply(vec![
        claim("one"),
        act(Action::Cancel),
        act(Action::Run),
        claim("two"),
    ]);
    let [Outcome::Claimed(one), _, _, Outcome::Claimed(two)] = &outcomes[..] else {
        panic!("{outcomes:?}");
    };
    assert_eq!((one.len(), two.len()), (1, 0));
    let two = world.claim(claim_of(&["q"], "two", 1)).remove(0).token;
    assert!(world.settle("a", one[0].token, complete()).is_err());
    world.settle("a", two, complete()).expect("settled");
    world.check();
}
