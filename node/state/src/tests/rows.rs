//! The memory layout of rows, and the compact sets and maps checked against standard ones.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use proptest::prelude::*;

use super::*;
use crate::format::{Row, TaskTable};
use crate::model::{
    Availability, CancelCause, Completion, Delay, Direction, DispatchOrder, Extras, History,
    InitialPhase, Meta, Phase, QueueRow, RunningLease, TaskRow, TaskTexts, Totals,
};
use crate::queue::{AvailableTasks, SeqSet, intern_texts};

fn row(seq: u64) -> TaskRow {
    let texts = TaskTexts {
        kind: "mail".into(),
        content_type: "".into(),
    };
    TaskRow {
        seq: Seq(seq),
        revision: 1,
        created_ms: WallTime(START_MS + seq / 3),
        not_before_ms: WallTime(0),
        payload_hash: [0; 16],
        hash: [0; 16],
        id: id(&format!("t{seq}")),
        texts: Arc::new(texts),
        history: None,
        extras: None,
        lease_ms: 1,
        queue: QueueId(0),
        payload_bytes: 0,
        max_attempts: 1,
        priority: 0,
        fresh: InitialPhase::Available,
    }
}

/// mimalloc rounds 129 to 160 bytes up to 160, and an `Arc`'s counters take 16.
#[test]
fn a_row_fits_its_allocator_size_class() {
    assert_eq!(size_of::<TaskRow>(), 128);
    assert_eq!(size_of::<History>(), 88);
    assert_eq!(size_of::<Extras>(), 64);
}

#[test]
fn a_row_round_trips() {
    let completed = Completion {
        finished_ms: WallTime(9),
        result: b"r".to_vec().into(),
    };
    let (at, until) = (WallTime(7), DelayTime(7));
    let running = |granted_ms, is_stopping| {
        Phase::Running(RunningLease {
            granted_ms,
            is_stopping,
            ..RunningLease::new(LeaseTime(7), Arc::default(), 1)
        })
    };
    let cancelled = |cause| Phase::Cancelled {
        finished_ms: at,
        cause,
    };
    let phases = [
        Phase::Scheduled,
        Phase::Available(Availability::First),
        Phase::Available(Availability::InPlace(at)),
        Phase::Available(Availability::Requeued(at)),
        running(0, false),
        running(5, false),
        running(5, true),
        Phase::Retryable(Delay::WallClock(at)),
        Phase::Retryable(Delay::Backoff(until)),
        Phase::Retryable(Delay::Isolation(until)),
        Phase::Completed(completed),
        Phase::Discarded { finished_ms: at },
        cancelled(CancelCause::User),
        cancelled(CancelCause::Replaced),
        cancelled(CancelCause::FailedStep(Seq(4))),
        Phase::Pending,
    ];
    for phase in phases {
        for (token, has_payload) in [(0, true), (5, true), (5, false)] {
            let mut before = row(3);
            before.set_history(History {
                phase: phase.clone(),
                token,
                has_payload,
                ..row(3).history_mut().clone()
            });
            let bytes = postcard::to_vec(&before).expect("plain values");
            let after: TaskRow = postcard::from_bytes(&bytes).expect("a row");
            assert_eq!(after, before);
            let waits = matches!(
                phase,
                Phase::Scheduled | Phase::Available(Availability::First)
            );
            assert_eq!(after.history.is_none(), waits && token == 0);
        }
    }
}

#[test]
fn an_impossible_row_is_rejected() {
    let good = postcard::to_vec(&row(3)).expect("plain values");
    assert!(postcard::from_bytes::<TaskRow>(&good).is_ok());
    // Seq, queue, id, kind, content type, priority and not_before precede the lease of 1.
    let lease_at = 1 + 1 + 3 + 5 + 1 + 1 + 1;
    assert_eq!(good[lease_at..=lease_at + 1], [1, 1]);
    let long_lease = [
        &good[..lease_at],
        &[0x80, 0x80, 0x80, 0x80, 0x10],
        &good[lease_at + 1..],
    ];
    assert!(postcard::from_bytes::<TaskRow>(&long_lease.concat()).is_err());
    let many = [
        &good[..=lease_at],
        &[0x80, 0x80, 0x04],
        &good[lease_at + 2..],
    ];
    assert!(postcard::from_bytes::<TaskRow>(&many.concat()).is_err());
}

#[test]
fn decreasing_creation_times_are_an_invalid_snapshot() {
    let meta = Meta {
        last_seq: 9,
        ..Meta::default()
    };
    let mut loader = Loader::new(meta, Limits::default());
    loader
        .row(Row::Namespace(NamespaceId(0), name("ns")))
        .expect("the first");
    let queue = QueueRow {
        id: QueueId(0),
        namespace: NamespaceId(0),
        name: name("q"),
        totals: Totals::default(),
    };
    loader
        .row(Row::Queue(Cow::Owned(queue)))
        .expect("the first");
    let at = |seq: u64, created_ms: u64| {
        let task = TaskRow {
            created_ms: WallTime(created_ms),
            ..row(seq)
        };
        Row::Task(Cow::Owned(task))
    };
    assert!(loader.row(at(1, START_MS)).is_ok());
    assert!(loader.row(at(2, START_MS - 1)).is_err());
    assert!(loader.row(at(2, START_MS)).is_ok());
}

#[test]
fn tasks_of_a_few_kinds_share_their_texts_whatever_their_order() {
    let mut last = Vec::new();
    let kinds: Vec<String> = (0..8).map(|n| format!("k{n}")).collect();
    let mut all = || -> Vec<_> {
        kinds
            .iter()
            .map(|kind| intern_texts(&mut last, kind, "c"))
            .collect()
    };
    for (first, second) in all().iter().zip(all()) {
        assert!(Arc::ptr_eq(first, &second));
    }
    let other = intern_texts(&mut last, "k0", "other");
    assert_eq!((&*other.kind, &*other.content_type), ("k0", "other"));
    assert_eq!(last.len(), 8, "as many are remembered");
}

#[test]
fn the_oldest_available_task_is_found_with_and_without_a_time_of_its_own() {
    let mut world = World::new();
    let mut age_with = |priority: u8, not_before_ms: u64| {
        let new = NewTask {
            priority,
            not_before_ms,
            ..task(&format!("t{priority}"))
        };
        world.create("q", vec![new]);
        world.pass(10);
        let now_ms = START_MS + 1_000;
        let stats = world.state.queue_stats(&name("ns"), &name("q"), now_ms);
        stats.expect("the queue").oldest_available_ms
    };
    assert_eq!(age_with(5, START_MS + 9), 991);
    assert_eq!(age_with(4, START_MS + 15), 991);
    assert_eq!(age_with(9, START_MS - 9), 991, "it was created later");
    world = World::new();
    let mut age_with = |priority: u8| {
        world.create(
            "q",
            vec![NewTask {
                priority,
                ..task(&format!("t{priority}"))
            }],
        );
        world.pass(10);
        let stats = world
            .state
            .queue_stats(&name("ns"), &name("q"), START_MS + 1_000);
        stats.expect("the queue").oldest_available_ms
    };
    assert_eq!(
        (age_with(5), age_with(2), age_with(9)),
        (1_000, 1_000, 1_000)
    );
}

proptest! {
    #[test]
    fn seq_set_behaves_like_a_set(
        steps in prop::collection::vec((any::<bool>(), 0..300u64), 0..200), first in 0..310u64
    ) {
        let (mut set, mut plain) = (SeqSet::default(), BTreeSet::new());
        for (is_new, seq) in steps {
            if is_new {
                set.insert(seq);
                plain.insert(seq);
            } else {
                set.remove(seq);
                plain.remove(&seq);
            }
            prop_assert_eq!(set.is_empty(), plain.is_empty());
        }
        prop_assert!(set.from(first).eq(plain.range(first..).copied()));
        prop_assert!(set.from(0).eq(plain.iter().copied()));
    }

    #[test]
    fn task_table_behaves_like_a_persistent_map(
        steps in prop::collection::vec((0..4u8, 0..60u64), 0..120)
    ) {
        let (mut rows, mut plain) = (TaskTable::default(), BTreeMap::new());
        let mut copies = Vec::new();
        for (revision, (step, seq)) in steps.into_iter().enumerate() {
            match step {
                0 => copies.push((rows.clone(), plain.clone())),
                1 => prop_assert_eq!(rows.remove(Seq(seq)).map(|row| row.revision), plain.remove(&seq)),
                _ => match rows.change(Seq(seq), &mut Vec::new(), |row| row.revision = revision as u64) {
                    Some(()) => _ = plain.insert(seq, revision as u64),
                    None => {
                        rows.insert(row(seq), &mut Vec::new());
                        plain.insert(seq, 1);
                    }
                },
            }
        }
        copies.push((rows, plain));
        for (rows, plain) in copies {
            let found = rows.values().map(|row| (row.seq.0, row.revision));
            prop_assert!(found.eq(plain.iter().map(|(seq, revision)| (*seq, *revision))));
            prop_assert_eq!(rows.len(), plain.len());
            prop_assert_eq!(rows.last().map(|row| row.seq.0), plain.last_key_value().map(|(seq, _)| *seq));
            for seq in 0..70 {
                prop_assert_eq!(rows.get(Seq(seq)).map(|row| row.revision), plain.get(&seq).copied());
            }
        }
    }

    #[test]
    fn available_tasks_come_in_their_order(
        tasks in prop::collection::vec((0..3u8, 0..5u64, any::<bool>()), 0..80)
    ) {
        let (mut rows, mut available) = (TaskTable::default(), AvailableTasks::default());
        let mut orders: Vec<DispatchOrder> = Vec::new();
        let mut oldest = None;
        for (n, (priority, not_before, stays)) in tasks.into_iter().enumerate() {
            let mut row = row(n as u64 + 1);
            row.priority = priority;
            // Between the times of the creates, or none.
            row.not_before_ms = if not_before == 0 { WallTime(0) } else { WallTime(START_MS + 5 * not_before) };
            available.track(Direction::Add, &row);
            match stays {
                true => {
                    let since_ms = row.created_ms.max(row.not_before_ms);
                    oldest = Some(oldest.map_or(since_ms, |oldest| since_ms.min(oldest)));
                    orders.push(row.order());
                }
                false => available.track(Direction::Remove, &row),
            }
            rows.insert(row, &mut Vec::new());
        }
        orders.sort();
        let found: Vec<DispatchOrder> = available.iter(&rows).map(TaskRow::order).collect();
        prop_assert_eq!(found, orders);
        prop_assert_eq!(available.oldest_since_ms(&rows), oldest);
    }
}
