//! Queue settings: what each limit allows, and which claims are woken when it lifts.

use taskstore_proto::v1::{QueueRules, Wait};

use super::*;
use crate::commands::{ConfigureQueue, Effect, ExtendLease, HeldLease, SettingsChange};
use crate::model::{Encoded, Level, Links, TaskState, WritePart, WriteRejection};

fn world() -> World {
    World::at_level(3, Limits::default())
}

impl World {
    fn set(&mut self, change: SettingsChange) {
        let set = ConfigureQueue {
            namespace: name("ns"),
            queue: name("q"),
            change,
        };
        assert!(matches!(
            self.one(Command::ConfigureQueue(set)),
            Outcome::Queue(Ok(_))
        ));
        self.check();
    }

    fn rules(&mut self, rules: QueueRules) {
        self.set(SettingsChange::Settings(Encoded(rules)));
    }

    fn fill(&mut self, count: usize) {
        let tasks = (1..=count).map(|n| task(&format!("t{n}"))).collect();
        assert!(self.create("q", tasks).iter().all(Result::is_ok));
    }

    /// Returns the ids of the tasks that a claim gets, with their tokens.
    fn start(&mut self, claim_id: &str, tasks_max: u32) -> Vec<(String, Token)> {
        let claimed = self.claim(claim_of(&["q"], claim_id, tasks_max));
        self.check();
        let ids = claimed
            .into_iter()
            .map(|one| (one.task.id.to_string(), one.token));
        ids.collect()
    }

    fn available(&self) -> u64 {
        self.state.available(&name("ns"), &name("q"))
    }

    fn waits_for(&self, text: &str) -> Wait {
        self.message(text).waits_for()
    }
}

#[test]
fn a_paused_queue_dispatches_nothing() {
    let mut world = world();
    world.fill(2);
    let first = world.start("c1", 1);
    world.set(SettingsChange::Paused(true));
    world
        .settle("t1", first[0].1, SettleAction::Release)
        .unwrap();
    assert_eq!(world.available(), 0);
    assert_eq!(world.start("c2", 9), []);
    assert_eq!(world.waits_for("t2"), Wait::Pause);
    world.state.take_ready_queues();
    world.set(SettingsChange::Paused(false));
    assert_eq!(
        world.state.take_ready_queues().len(),
        1,
        "parked claims are woken"
    );
    assert_eq!(world.start("c3", 9).len(), 2);
}

#[test]
fn the_concurrency_limit_counts_running_tasks() {
    let mut world = world();
    world.rules(QueueRules {
        running_max: 2,
        ..QueueRules::default()
    });
    world.fill(5);
    let two = world.start("c1", 9);
    assert_eq!(two.len(), 2);
    assert_eq!((world.available(), world.start("c2", 1).len()), (0, 0));
    assert_eq!(world.waits_for("t3"), Wait::QueueLimit);
    for (how, end) in [complete(), fail(), SettleAction::Release]
        .into_iter()
        .enumerate()
    {
        let running = world.start(&format!("more-{how}"), 9);
        let (id, token) = running.first().or(two.get(how)).cloned().unwrap();
        world.state.take_ready_queues();
        world.settle(&id, token, end).unwrap();
        assert_eq!(world.state.take_ready_queues().len(), 1);
        assert_eq!(world.available(), 1, "{how}");
    }
    // An expired lease also frees a slot.
    world.start("c3", 9);
    assert_eq!(world.available(), 0);
    world.pass(31_000);
    assert_eq!(world.available(), 2);
}

#[test]
fn the_rate_limit_spans_claims_and_wakes_them_when_it_lifts() {
    let mut world = world();
    world.rules(QueueRules {
        starts_max: 3,
        starts_per_ms: 1_600,
        ..QueueRules::default()
    });
    world.fill(9);
    assert_eq!(world.start("c1", 2).len(), 2);
    assert_eq!(world.start("c2", 2).len(), 1);
    assert_eq!((world.available(), world.waits_for("t4")), (0, Wait::Rate));
    let due_ms = world.state.next_deadlines().wall_time_ms.unwrap().0 - world.wall_time_ms;
    assert_eq!(
        due_ms, 1_700,
        "a period, and the share of it in which the tasks started"
    );
    world.state.take_ready_queues();
    world.pass(due_ms - 1);
    assert_eq!(world.state.take_ready_queues(), []);
    world.pass(1);
    assert_eq!(world.state.take_ready_queues().len(), 1);
    assert_eq!(world.start("c3", 9).len(), 3);
}

#[test]
fn a_shorter_period_counts_the_tasks_that_have_just_started() {
    let rate = |starts_per_ms| QueueRules {
        starts_max: 2,
        starts_per_ms,
        ..QueueRules::default()
    };
    for (level, started) in [(3, 2), (4, 0)] {
        let mut world = World::at_level(level, Limits::default());
        world.rules(rate(160_000));
        world.fill(9);
        // Both start in the first bucket of the long period.
        assert_eq!(world.start("c1", 1).len(), 1);
        world.pass(9_000);
        assert_eq!(world.start("c2", 1).len(), 1);
        world.rules(rate(1_600));
        assert_eq!(world.start("c3", 9).len(), started, "at level {level}");
        world.pass(1_699);
        assert_eq!(world.start("c4", 9).len(), 0);
        world.pass(1);
        assert_eq!(world.start("c5", 9).len(), 2);
    }
}

#[test]
fn queue_retry_settings_apply_unless_the_task_overrides_them() {
    let mut world = world();
    world.rules(QueueRules {
        attempts_max: 2,
        crashes_max: 1,
        retry_ms_first: 100,
        retry_ms_max: 150,
        ..QueueRules::default()
    });
    let new = |text: &str, attempts_max| NewTask {
        attempts_max,
        ..task(text)
    };
    world.create("q", vec![new("own", 3), new("usual", 0)]);
    for (attempt, longest_ms) in [(1, 110), (2, 165)] {
        for (id, token) in world.start(&format!("c{attempt}"), 9) {
            world.settle(&id, token, fail()).unwrap();
        }
        let due_ms = world.state.next_deadlines().wall_time_ms.unwrap().0 - world.wall_time_ms;
        assert!((100..=longest_ms).contains(&due_ms), "{due_ms}");
        world.pass(longest_ms);
    }
    assert_eq!(world.get("usual").unwrap().state, TaskState::Discarded);
    assert_eq!(world.get("own").unwrap().state, TaskState::Available);
    world.start("c3", 1);
    world.pass(31_000);
    assert_eq!(
        world.get("own").unwrap().state,
        TaskState::Discarded,
        "one crash is enough"
    );
    // The settings have changed since the create was first sent.
    world.rules(QueueRules::default());
    let again = world.create("q", vec![new("usual", 0)]);
    assert!(
        matches!(again[0], Err(Rejection::AlreadyEnded { .. })),
        "{again:?}"
    );
}

#[test]
fn retention_follows_the_queue_settings() {
    let mut world = world();
    world.fill(4);
    for (id, token) in world.start("c1", 3) {
        world.settle(&id, token, complete()).unwrap();
    }
    let keep = |keep_ms, keep_tasks| QueueRules {
        keep_ms,
        keep_tasks,
        ..QueueRules::default()
    };
    world.rules(keep(0, 2));
    world.pass(59_000);
    assert!(world.get("t1").is_some(), "a caller may still ask for it");
    world.pass(1_000);
    world.check();
    assert_eq!((world.get("t1"), world.get("t2").is_some()), (None, true));
    world.rules(keep(90_000, 0));
    world.pass(29_000);
    assert!(world.get("t2").is_some());
    world.pass(1_000);
    world.check();
    assert_eq!((world.get("t2"), world.get("t3")), (None, None));
    assert!(world.get("t4").is_some(), "it still has to run");
    // Completed tasks stay for three days, longer than by default.
    world.rules(keep(3 * 24 * 3_600_000, 0));
    for (id, token) in world.start("c2", 3) {
        world.settle(&id, token, complete()).unwrap();
    }
    world.pass(2 * 24 * 3_600_000);
    assert!(world.get("t4").is_some());
    world.pass(24 * 3_600_000);
    assert_eq!(world.get("t4"), None);
}

#[test]
fn settings_can_precede_the_first_task_and_defaults_are_not_stored() {
    let mut world = world();
    world.set(SettingsChange::Paused(false));
    assert_eq!(world.state.tables().counts().queues, 0);
    world.set(SettingsChange::Paused(true));
    world.fill(1);
    assert_eq!(world.start("c1", 1), []);
    world.set(SettingsChange::Paused(false));
    assert!(world.state.tables().settings.is_empty());
}

#[test]
fn a_late_worker_resumes_unless_its_slot_was_taken() {
    let mut world = world();
    world.rules(QueueRules {
        running_max: 1,
        ..QueueRules::default()
    });
    world.fill(2);
    let token = world.start("c1", 1)[0].1;
    world.pass(31_000);
    world.extend("t1", token, 0).expect("nothing else runs");
    world.pass(31_000);
    assert_eq!(world.start("c2", 1)[0].0, "t2");
    let rejected = world.extend("t1", token, 0);
    assert_eq!(rejected, Err(Rejection::LeaseLost { id: id("t1") }));
    let settled = world.settle("t1", token, complete()).expect("it is done");
    assert_eq!(settled.state, TaskState::Completed);
    world.check();
}

#[test]
fn tasks_resumed_in_one_transaction_share_the_concurrency_limits() {
    let of_queue = QueueRules {
        running_max: 1,
        ..QueueRules::default()
    };
    let of_group = QueueRules {
        group_running_max: 1,
        ..QueueRules::default()
    };
    for (level, rules) in [(3, of_queue), (4, of_queue), (4, of_group)] {
        let mut world = World::at_level(level, Limits::default());
        world.rules(rules);
        let links = Links {
            group: "g".into(),
            parent: None,
        };
        world.one(Command::CreateLinked(create_of(
            "q",
            vec![
                (task("t1"), (None, links.clone()).into()).into(),
                (task("t2"), (None, links.clone()).into()).into(),
            ],
        )));
        let extends = ["t1", "t2"].map(|text| {
            let token = world.start(text, 1)[0].1;
            // The lease expires.
            world.pass(31_000);
            Effect::Extend(ExtendLease {
                held: HeldLease::Task {
                    id: id(text),
                    token,
                },
                lease_ms: 0,
            })
        });
        let both = world.write(Vec::new(), extends.to_vec());
        let expected = match level {
            3 => Ok(true),
            _ => Err(WriteRejection {
                at: Some(WritePart::Effect(1)),
                rejection: Rejection::LeaseLost { id: id("t2") },
            }),
        };
        assert_eq!(both.map(|written| written.done), expected, "{rules:?}");
        if level > 3 {
            world.done(extends[1..].to_vec());
        }
        world.check();
    }
}

#[test]
fn a_backoff_maximum_below_the_default_initial_delay_applies() {
    for (level, most_ms) in [(4, 1_100), (5, 220)] {
        let mut world = World::at_level(level, Limits::default());
        world.rules(QueueRules {
            retry_ms_max: 200,
            ..QueueRules::default()
        });
        world.fill(1);
        let (id, token) = world.start("c1", 1).remove(0);
        world.settle(&id, token, fail()).unwrap();
        let due_ms = world.state.next_deadlines().wall_time_ms.unwrap().0 - world.wall_time_ms;
        assert!(due_ms >= most_ms * 10 / 11 && due_ms <= most_ms, "{due_ms}");
    }
}

#[test]
fn one_start_an_hour_is_one_every_hour() {
    const HOUR: u64 = 3_600_000;
    let mut world = World::at_level(4, Limits::default());
    world.rules(QueueRules {
        starts_max: 1,
        starts_per_ms: HOUR,
        ..QueueRules::default()
    });
    world.fill(9);
    assert_eq!(world.start("c0", 9).len(), 1);
    // An earlier start counts for at most one more bucket.
    world.one(Command::SetLevel(Level(5)));
    world.pass(HOUR + HOUR / 16);
    for hour in 1..5 {
        assert_eq!(world.start(&format!("c{hour}"), 9).len(), 1);
        world.pass(HOUR - 1);
        assert_eq!(world.start(&format!("early{hour}"), 9).len(), 0);
        world.pass(1);
    }
}
