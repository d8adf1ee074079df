//! Random histories with splits. The model knows only `ns`, which must behave the same whatever happens to the other
//! namespaces and whichever store it is in.

use proptest::prelude::*;

use super::Takeover;
use super::properties::{Pair, featured};
use crate::State;
use crate::commands::{Command, Drain, Outcome, ScheduleChange};
use crate::format::Row;
use crate::model::{
    LogPosition, Namespaces, QueueId, Split, TakeoverPhase, WriteOutcome, WriteRow,
};
use crate::testing::random::{Choices, Generator, Topic, Topics};
use crate::testing::{World, name, reload};
use crate::tests::history::{Checked, check};
use crate::tests::takeover;

const NAMESPACES: [&str; 3] = ["ns", "eu-1", "eu-2"];
/// The modelled namespace never shares a drain, whose end would then depend on the others.
const PATTERNS: [&str; 5] = ["ns", "n*", "eu-1", "eu-2", "eu-*"];

#[test]
#[ignore = "slow"]
fn each_side_of_a_split_is_the_old_state_restricted_to_its_namespaces() {
    check("each_side_of_a_split", 300, 60, |history| {
        let topics = featured(&history.start(), &[]);
        let mut pair = Pair::with_budgets(crate::model::Level::LATEST);
        pair.is_verbose = history.is_verbose;
        pair.apply(vec![takeover::allow("u")])?;
        for choices in history.entries() {
            let before = pair.world.state.last_successor_record();
            apply(&mut pair, topics, &choices)?;
            if pair.world.state.last_successor_record() > before {
                promote(&mut pair)?;
            }
        }
        Ok(())
    });
}

fn apply(pair: &mut Pair, topics: Topics, choices: &Choices) -> Checked {
    let (world, other) = (&pair.world, choices.one_of(&NAMESPACES[1..]));
    let of_rows = topics.with(&[Topic::Records, Topic::Schedules]);
    let draw = |topics, home| Generator { topics, home }.command(choices, world, 0);
    let (namespace, command) = match choices.below(27) {
        0..10 => return pair.apply_random(Generator { topics, home: "ns" }, choices),
        10..20 => (other, draw(of_rows, other)),
        // The model has neither records nor schedules, but they must move with their namespace.
        20..24 => {
            let topics = Topics::default().with(&[Topic::Records, Topic::Schedules]);
            let is_row = |it: &Command| {
                matches!(
                    it,
                    Command::Write(_)
                        | Command::Schedule(ScheduleChange::Set(_) | ScheduleChange::Redefine(_))
                )
            };
            let mut commands = std::iter::repeat_with(|| draw(topics, "ns"));
            ("ns", commands.find(is_row).unwrap())
        }
        // This ends the current drain instead, if there is one.
        24..26 => {
            let drain_ms = choices.one_of(&[0, 1_000, 60_000]);
            let drain = next_drain(world, choices.one_of(&PATTERNS), drain_ms);
            return match drain.namespaces.covers(&name("ns")) {
                true => pair.apply(vec![Command::Drain(drain)]),
                false => unmodelled(pair, Command::Drain(drain)).map(drop),
            };
        }
        _ => {
            let had_moved = world.state.ownership_or_all().split_of(&name(other));
            let outcome = unmodelled(pair, Command::DeleteNamespace(name(other)))?;
            let is_gone = outcome == Outcome::NamespaceDeleted(Ok(true));
            prop_assert_eq!(is_gone, had_moved.is_some());
            prop_assert!(!is_gone || rows(&pair.world.state, other).is_empty());
            return Ok(());
        }
    };
    // A tick may create tasks in any namespace.
    if matches!(
        command,
        Command::Tick | Command::Schedule(ScheduleChange::TickAll(_))
    ) {
        return Ok(());
    }
    let is_owned = world.state.check_owner(&name(namespace)).is_ok();
    prop_assert_eq!(unmodelled(pair, command)? != Outcome::Sealed, is_owned);
    Ok(())
}

/// To the model, such a command only passes time and uses up sequence numbers.
fn unmodelled(pair: &mut Pair, command: Command) -> Result<Outcome, TestCaseError> {
    if pair.is_verbose {
        println!("{}: {command:?}", pair.world.index + 1);
    }
    let outcome = pair.world.one(command);
    let at = LogPosition::new(1, pair.world.index);
    let tick = pair.world.entry(vec![Command::Tick]);
    pair.model.apply(at, &tick, &[Outcome::Done]);
    pair.model.last_seq = pair.world.state.tables().meta.last_seq;
    pair.compare().map(|()| outcome)
}

fn next_drain(world: &World, pattern: &str, drain_ms: u64) -> Drain {
    let (namespaces, drain_ms) = match world.state.takeover().map(|row| &row.phase) {
        Some(TakeoverPhase::Draining { namespaces, .. }) => (namespaces.clone(), 0),
        _ => (Namespaces::parse(&[pattern]).unwrap(), drain_ms),
    };
    Drain {
        successor: format!("s{}", world.index),
        drain_ms,
        record: world.state.last_successor_record() + 1,
        namespaces,
    }
}

/// Starts the successor of the split that was just sealed, and continues in the store that has `ns`.
fn promote(pair: &mut Pair) -> Checked {
    let old = &pair.world.state;
    let ownership = old.ownership_or_all();
    let position = ownership.splits.len() - 1;
    let Split {
        successor,
        namespaces,
        ..
    } = &ownership.splits[position];
    let mut new = reload(old);
    new.keep_only(successor, namespaces);
    let mut rows_kept = 0;
    for namespace in NAMESPACES {
        let has_moved = ownership.split_of(&name(namespace)) == Some(position)
            && ownership.namespaces.covers(&name(namespace));
        prop_assert_eq!(new.check_owner(&name(namespace)).is_ok(), has_moved);
        prop_assert!(!has_moved || old.check_owner(&name(namespace)).is_err());
        let expected = Vec::from_iter(rows(old, namespace).into_iter().filter(|_| has_moved));
        rows_kept += expected.len();
        prop_assert_eq!(rows(&new, namespace), expected);
    }
    let store_wide = |row: &Row<'_>| {
        matches!(
            row,
            Row::Write(_)
                | Row::NamespaceWrite(..)
                | Row::Takeover(_)
                | Row::Ownership(_)
                | Row::Seal(_)
                | Row::Capacity(_)
        )
    };
    let all = new.tables().rows().filter(|row| !store_wide(row));
    prop_assert_eq!(all.count(), rows_kept, "no row is orphaned");
    let is_kept = |row: &&WriteRow| match row.namespace {
        Some(id) => new.owns(id),
        None => !matches!(row.outcome, WriteOutcome::Rejected(_)),
    };
    let kept = old.tables().records.writes.iter().filter(is_kept);
    prop_assert!(new.tables().records.writes.iter().eq(kept));

    if namespaces.covers(&name("ns")) {
        prop_assert!(pair.model.takeover == Takeover::Sealed);
        let payloads = &mut pair.world.payloads;
        payloads.retain(|seq, _| new.tables().payload(*seq).is_some());
        (pair.world.state, pair.model.takeover) = (new, Takeover::Allowed);
        // No claim is waiting in a new store.
        pair.claimable.fill(u64::MAX);
    }
    pair.compare()
}

/// All rows of a namespace, as a snapshot stores them.
fn rows(state: &State, namespace: &str) -> Vec<Vec<u8>> {
    let Some(id) = state.index.namespace(&name(namespace)) else {
        return Vec::new();
    };
    let has_queue = |queue: QueueId| state.index.queues[queue].namespace == id;
    let has_task = |seq| has_queue(state.tables().tasks.get(seq).unwrap().queue);
    let rows = state.tables().rows().filter(|row| match row {
        Row::Namespace(of, _) | Row::Compacted(of, _) => *of == id,
        Row::Queue(row) => row.namespace == id,
        Row::Record(row) => row.namespace == id,
        Row::Schedule(row) => row.namespace == id,
        Row::Task(row) => has_queue(row.queue),
        Row::Settings(row) => has_queue(row.queue),
        Row::Turn(row) => has_queue(row.queue),
        Row::GroupWindow(row) => has_queue(row.queue),
        Row::Group(row) => has_queue(row.queue),
        Row::Key(seq, _)
        | Row::Links { seq, .. }
        | Row::LegacyChildren(seq, _)
        | Row::LegacyWorkflow(seq, _)
        | Row::LegacyStep(seq, _)
        | Row::Step(seq, _)
        | Row::Errors(seq, _)
        | Row::StartedErrors(seq, ..)
        | Row::Details(seq, _) => has_task(*seq),
        Row::Write(_)
        | Row::NamespaceWrite(..)
        | Row::Capacity(_)
        | Row::Quotas(_)
        | Row::Access(_)
        | Row::Takeover(_)
        | Row::AwaitsAccess
        | Row::Seal(_)
        | Row::Ownership(_) => false,
    });
    rows.map(|row| postcard::to_vec(&row).unwrap()).collect()
}
