//! Checks random transactions, several per entry, against the model. A failure prints the smallest failing history.

use proptest::prelude::*;
use proptest::test_runner::{RngAlgorithm, TestRng, TestRunner};

use super::model::Model;
use super::*;
use crate::model::{Level, LogPosition};

/// In a store without budgets.
const RECORDS_MAX: u64 = 4;
const KEYS: [&str; 6] = ["a", "a/1", "b", "lock", "n", "z"];
const TASKS: [&str; 4] = ["t0", "t1", "t2", "t3"];
/// Longer than any history.
const TASK_LEASE_MS: u64 = 1_000_000_000;

#[derive(Debug, Clone)]
enum Play {
    Write {
        /// An operation, and its key or task.
        conditions: Vec<(u8, usize)>,
        effects: Vec<(u8, usize)>,
        /// A retry, and a reused request id with a different body.
        again: Option<bool>,
        waits: bool,
    },
    Claim,
    Pass {
        lease_ms: u64,
        wall_ms: u64,
    },
    Reload,
}

fn play() -> impl Strategy<Value = Play> {
    let conditions = prop::collection::vec((0..7u8, 0..KEYS.len()), 0..2);
    let effects = prop::collection::vec((0..14u8, 0..KEYS.len()), 1..4);
    let again = prop_oneof![9 => Just(None), 1 => any::<bool>().prop_map(Some)];
    prop_oneof![
        12 => (conditions, effects, again, prop::bool::weighted(0.1)).prop_map(
            |(conditions, effects, again, waits)| Play::Write { conditions, effects, again, waits }
        ),
        2 => Just(Play::Claim),
        2 => (0..1_500u64, 0..1_500u64).prop_map(|(lease_ms, wall_ms)| Play::Pass { lease_ms, wall_ms }),
        1 => Just(Play::Pass { lease_ms: 90_000, wall_ms: 0 }),
        1 => Just(Play::Reload),
    ]
}

/// Uses revisions and tokens as they are before the entry, or one less.
fn command(world: &World, play: &Play, position: usize, last: &mut Write) -> Command {
    let record = |at: usize| world.record(KEYS[at]);
    let revision = |at| record(at).map_or(0, |record| record.revision);
    let token = |at| record(at).map_or(0, |record| record.lease_token);
    let task = |at: usize| TASKS[at % TASKS.len()];
    let of_task = |at: usize, less: u64| {
        let token = world.get(task(at)).map_or(0, |task| task.lease_token);
        (id(task(at)), Token(token.saturating_sub(less)))
    };
    let task_held = |at, less| {
        let (id, token) = of_task(at, less);
        HeldLease::Task { id, token }
    };
    let condition = |(kind, at): &(u8, usize)| match kind {
        0 | 1 => is_at(KEYS[*at], revision(*at)),
        2 => is_at(KEYS[*at], 0),
        3 => is_at(KEYS[*at], revision(*at).saturating_sub(1)),
        4 => Condition::Lease(held(KEYS[*at], token(*at).saturating_sub(1))),
        5 => Condition::Lease(task_held(*at, 0)),
        _ => Condition::Lease(held(KEYS[*at], token(*at))),
    };
    let effect = |(kind, at): &(u8, usize)| match kind {
        0 => put(KEYS[*at], "7"),
        1 => put_for(KEYS[*at], "text", 900),
        2 => delete(KEYS[*at]),
        3 => add(KEYS[*at], 2),
        4 => Effect::Add(Add {
            key: key(KEYS[*at]),
            by: 1,
            max: Some(8),
            ttl_ms: 700,
        }),
        5 | 6 => Effect::Acquire(Acquire {
            key: key(KEYS[*at]),
            holder: "me".into(),
            lease_ms: 1_000,
            ephemeral: *kind == 5,
        }),
        7 => Effect::Release(Release {
            key: key(KEYS[*at]),
            token: Token(token(*at)),
        }),
        8 => Effect::Extend(ExtendLease {
            held: held(KEYS[*at], token(*at)),
            lease_ms: 500 * (*at as u64 % 2),
        }),
        9 | 10 => create_effect(
            "q",
            NewTask {
                lease_ms: TASK_LEASE_MS,
                ..super::super::task(task(*at))
            },
            TaskOptions::default(),
        ),
        11 | 12 => {
            let (id, token) = of_task(*at, 0);
            let action = match kind {
                11 => complete(),
                _ => SettleAction::Release,
            };
            Effect::Settle(SettleTask { id, token, action })
        }
        _ => Effect::Extend(ExtendLease {
            held: task_held(*at, (*at as u64) % 2),
            lease_ms: 0,
        }),
    };
    match play {
        Play::Write {
            conditions,
            effects,
            again,
            waits,
        } => {
            let conditions = conditions.iter().map(condition).collect();
            let effects = effects.iter().map(effect).collect();
            let new = write(&format!("w{}-{position}", world.index), conditions, effects);
            let sent = match again {
                Some(true) => last.clone(),
                Some(false) => Write {
                    request_id: last.request_id.clone(),
                    ..new
                },
                None => new,
            };
            *last = Write {
                waits: *waits,
                ..sent
            };
            Command::Write(last.clone())
        }
        Play::Claim => Command::Claim(Claim {
            lease_ms: TASK_LEASE_MS,
            ..claim_of(&["q"], &format!("c{}-{position}", world.index), 1)
        }),
        Play::Pass { .. } | Play::Reload => Command::Tick,
    }
}

fn summary(outcome: &Outcome) -> String {
    match outcome {
        Outcome::Written(Ok(done)) if done.done => {
            format!("done {} {:?}", done.revision, done.added)
        }
        Outcome::Written(Ok(not_done)) => {
            let found: Vec<&str> = not_done.found.iter().map(|one| one.key.as_str()).collect();
            format!("not done {found:?}")
        }
        Outcome::Written(Err(WriteRejection { at, rejection })) => match rejection {
            Rejection::AtLimit { .. } => "FULL".into(),
            Rejection::Duplicate { .. } => format!("DUPLICATE {at:?}"),
            Rejection::TaskNotFound { .. } => format!("NO TASK {at:?}"),
            Rejection::LeaseLost { .. } | Rejection::RecordLeaseLost { .. } => {
                format!("LOST {at:?}")
            }
            Rejection::NotANumber { .. } => format!("NAN {at:?}"),
            Rejection::RequestIdReused { .. } => format!("REUSED {at:?}"),
            Rejection::ChangedTwice { .. } => format!("CONTRADICTION {at:?}"),
            other => format!("{other:?}"),
        },
        Outcome::Claimed(tasks) => {
            let ids: Vec<String> = tasks.iter().map(|task| task.task.id.to_string()).collect();
            format!("claimed {ids:?}")
        }
        _ => String::new(),
    }
}

fn run((has_budgets, entries): (bool, Vec<Vec<Play>>)) -> Result<(), TestCaseError> {
    let limits = Limits {
        records_max: RECORDS_MAX,
        ..Limits::default()
    };
    let (mut world, records_max) = match has_budgets {
        true => (World::new(), usize::MAX),
        false => (World::at_level(Level::LATEST, limits), RECORDS_MAX as usize),
    };
    let mut model = Model {
        revision: world.state.revision(),
        records_max,
        ..Model::default()
    };
    let mut last = write("none", vec![], vec![delete("a")]);
    let mut tokens = Vec::new();
    for plays in entries {
        for play in &plays {
            match play {
                Play::Pass { lease_ms, wall_ms } => {
                    world.lease_time_ms += lease_ms;
                    world.wall_time_ms += wall_ms;
                }
                Play::Reload => world.state = reload(&world.state),
                _ => {}
            }
        }
        let commands = plays.iter().enumerate();
        let commands: Vec<Command> = commands
            .map(|(position, play)| command(&world, play, position, &mut last))
            .collect();
        let entry = Entry {
            lease_time_ms: world.lease_time_ms,
            wall_time_ms: world.wall_time_ms,
            commands: commands.clone(),
        };
        let expected = model.apply(LogPosition::new(1, world.index + 1), &entry);
        let outcomes = world.apply(commands);
        prop_assert_eq!(outcomes.iter().map(summary).collect::<Vec<_>>(), expected);
        world.check();
        compare(&world, &model, &mut tokens)?;
    }
    Ok(())
}

fn compare(
    world: &World,
    model: &Model,
    tokens: &mut Vec<(String, u64)>,
) -> Result<(), TestCaseError> {
    let mut changes: Vec<(u64, &str, bool)> = Vec::new();
    for text in KEYS {
        let shown = world.record(text);
        let kept = model.get(text);
        prop_assert_eq!(shown.is_some(), kept.is_some(), "{}", text);
        if let (Some(shown), Some(kept)) = (shown, kept) {
            let lease = kept
                .lease
                .as_ref()
                .map_or((0, 0), |lease| (lease.token, lease.until - model.lease));
            let value = String::from_utf8_lossy(&shown.value);
            prop_assert_eq!(
                (
                    &*value,
                    shown.revision,
                    shown.expires_ms,
                    (shown.lease_token, shown.lease_ms)
                ),
                (
                    kept.value.as_deref().unwrap_or_default(),
                    kept.revision,
                    kept.ends,
                    lease
                )
            );
            changes.push((kept.revision, text, false));
            let given = (text.to_owned(), lease.0);
            if lease.0 != 0 && !tokens.contains(&given) {
                let mut before = tokens.iter().filter(|(key, _)| key == text);
                prop_assert!(
                    before.all(|(_, token)| *token < lease.0),
                    "a token came twice"
                );
                tokens.push(given);
            }
        }
    }
    let removed = model.now.removed.iter();
    changes.extend(removed.map(|(key, revision)| (*revision, key.as_str(), true)));
    changes.sort_unstable();
    let reported = world.changes("", 0).expect("not compacted");
    let reported = reported
        .iter()
        .map(|one| (one.record.revision, one.record.key.as_str(), one.removed));
    prop_assert_eq!(reported.collect::<Vec<_>>(), changes);
    for (text, (_, token, is_done)) in &model.now.tasks {
        let task = world.get(text).expect("there");
        let is_running = world.state_of(text) == Some(crate::model::TaskState::Running);
        prop_assert_eq!(
            (is_running, task.finished_ms > 0),
            (token.is_some(), *is_done)
        );
    }
    Ok(())
}

#[test]
#[ignore = "slow"]
fn random_writes_agree_with_the_model() {
    let seed = trials::seed("--lib tests::records::properties");
    let mut bytes = [0; 32];
    bytes[..8].copy_from_slice(&seed.to_le_bytes());
    let config = ProptestConfig {
        cases: trials::count(300, 25_000),
        max_shrink_iters: 4_000,
        failure_persistence: None,
        ..ProptestConfig::default()
    };
    let rng = TestRng::from_seed(RngAlgorithm::ChaCha, &bytes);
    let entries = prop::collection::vec(prop::collection::vec(play(), 1..5), 1..40);
    let result = TestRunner::new_with_rng(config, rng).run(&(any::<bool>(), entries), run);
    result.unwrap_or_else(|failure| panic!("{failure}"));
}
