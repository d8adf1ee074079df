//! Queue settings: what each limit allows, and which claims are woken when it lifts.

use taskstore_proto::v1::{QueueSettings, Wait};

use super::*;
use crate::commands::{ConfigureQueue, Effect, ExtendLease, HeldLease, SettingsChange};
use crate::model::{Encoded, Links, TaskState, WritePart, WriteRejection};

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

    pub fn configure(&mut self, settings: QueueSettings) {
        self.set(SettingsChange::Settings(Encoded(settings)));
    }

    pub fn fill(&mut self, count: usize) {
        let tasks = (1..=count).map(|n| task(&format!("t{n}"))).collect();
        assert!(self.create("q", tasks).iter().all(Result::is_ok));
    }

    /// Returns the ids of the tasks that a claim gets, with their tokens.
    pub fn start(&mut self, claim_id: &str, max_tasks: u32) -> Vec<(String, Token)> {
        let claimed = self.claim(claim_of(&["q"], claim_id, max_tasks));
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
    let mut world = World::new();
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
    let mut world = World::new();
    world.configure(QueueSettings {
        max_concurrency: 2,
        ..QueueSettings::default()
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

/// Exhausts a rate limit whose period is 1,600 ms, and returns how long it takes to lift.
pub fn rate_window_ms(mut world: World) -> u64 {
    world.configure(QueueSettings {
        rate_limit: 3,
        rate_period_ms: 1_600,
        ..QueueSettings::default()
    });
    world.fill(9);
    assert_eq!(world.start("c1", 2).len(), 2);
    assert_eq!(world.start("c2", 2).len(), 1);
    assert_eq!((world.available(), world.waits_for("t4")), (0, Wait::Rate));
    let due_ms = world.state.next_deadlines().wall_time_ms.unwrap().0 - world.wall_time_ms;
    world.state.take_ready_queues();
    world.pass(due_ms - 1);
    assert_eq!(world.state.take_ready_queues(), []);
    world.pass(1);
    assert_eq!(world.state.take_ready_queues().len(), 1);
    assert_eq!(world.start("c3", 9).len(), 3);
    due_ms
}

#[test]
fn the_rate_limit_spans_claims_and_wakes_them_when_it_lifts() {
    assert_eq!(rate_window_ms(World::new()), 1_600);
}

/// Starts two tasks 9 s apart under a limit of two, and shortens its period to 1,600 ms. Returns how many more start
/// at once.
pub fn shorten_the_period(mut world: World, window_ms: u64) -> usize {
    let rate = |rate_period_ms| QueueSettings {
        rate_limit: 2,
        rate_period_ms,
        ..QueueSettings::default()
    };
    world.configure(rate(160_000));
    world.fill(9);
    assert_eq!(world.start("c1", 1).len(), 1);
    world.pass(9_000);
    assert_eq!(world.start("c2", 1).len(), 1);
    world.configure(rate(1_600));
    let started = world.start("c3", 9).len();
    world.pass(window_ms - 1);
    assert_eq!(world.start("c4", 9).len(), 0);
    world.pass(1);
    assert_eq!(world.start("c5", 9).len(), 2);
    started
}

#[test]
fn a_shorter_period_counts_the_tasks_that_have_just_started() {
    assert_eq!(shorten_the_period(World::new(), 1_600), 1);
}

#[test]
fn queue_retry_settings_apply_unless_the_task_overrides_them() {
    let mut world = World::new();
    world.configure(QueueSettings {
        max_attempts: 2,
        max_lease_expirations: 1,
        backoff_initial_ms: 100,
        backoff_max_ms: 150,
        ..QueueSettings::default()
    });
    let new = |text: &str, max_attempts| NewTask {
        max_attempts,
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
    assert_eq!(world.state_of("usual"), Some(TaskState::Discarded));
    assert_eq!(world.state_of("own"), Some(TaskState::Available));
    world.start("c3", 1);
    world.pass(31_000);
    assert_eq!(
        world.state_of("own"),
        Some(TaskState::Discarded),
        "one crash is enough"
    );
    // The settings have changed since the create was first sent.
    world.configure(QueueSettings::default());
    let again = world.create("q", vec![new("usual", 0)]);
    assert!(
        matches!(again[0], Err(Rejection::AlreadyEnded { .. })),
        "{again:?}"
    );
}

#[test]
fn retention_follows_the_queue_settings() {
    let mut world = World::new();
    world.fill(4);
    for (id, token) in world.start("c1", 3) {
        world.settle(&id, token, complete()).unwrap();
    }
    let keep = |retention_ms, retention_count| QueueSettings {
        retention_ms,
        retention_count,
        ..QueueSettings::default()
    };
    world.configure(keep(0, 2));
    world.pass(59_000);
    assert!(world.get("t1").is_some(), "a caller may still ask for it");
    world.pass(1_000);
    world.check();
    assert_eq!((world.get("t1"), world.get("t2").is_some()), (None, true));
    world.configure(keep(90_000, 0));
    world.pass(29_000);
    assert!(world.get("t2").is_some());
    world.pass(1_000);
    world.check();
    assert_eq!((world.get("t2"), world.get("t3")), (None, None));
    assert!(world.get("t4").is_some(), "it still has to run");
    // Completed tasks stay for three days, longer than by default.
    world.configure(keep(3 * 24 * 3_600_000, 0));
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
    let mut world = World::new();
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
    let mut world = World::new();
    world.configure(QueueSettings {
        max_concurrency: 1,
        ..QueueSettings::default()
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

/// Extends two expired leases in one transaction, although only one task may run. Returns whether that is accepted.
pub fn resume_together(mut world: World, settings: QueueSettings) -> bool {
    world.configure(settings);
    let links = Links {
        group: "g".into(),
        parent: None,
    };
    let tasks = ["t1", "t2"].map(|text| with_options(task(text), (None, links.clone())));
    world.create_all(create_of("q", tasks.into()));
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

    match &both {
        Ok(written) => assert!(written.done),
        Err(rejected) => {
            let at = Some(WritePart::Effect(1));
            let rejection = Rejection::LeaseLost { id: id("t2") };
            assert_eq!(*rejected, WriteRejection { at, rejection });
            world.done(extends[1..].to_vec());
        }
    }
    world.check();
    both.is_ok()
}

#[test]
fn tasks_resumed_in_one_transaction_share_the_concurrency_limits() {
    let of_queue = QueueSettings {
        max_concurrency: 1,
        ..QueueSettings::default()
    };
    let of_group = QueueSettings {
        max_group_concurrency: 1,
        ..QueueSettings::default()
    };
    for settings in [of_queue, of_group] {
        assert!(!resume_together(World::new(), settings), "{settings:?}");
    }
}

pub fn backoff_below_the_initial_delay(mut world: World) -> u64 {
    world.configure(QueueSettings {
        backoff_max_ms: 200,
        ..QueueSettings::default()
    });
    world.fill(1);
    let (id, token) = world.start("c1", 1).remove(0);
    world.settle(&id, token, fail()).unwrap();
    world.state.next_deadlines().wall_time_ms.unwrap().0 - world.wall_time_ms
}

#[test]
fn a_backoff_maximum_below_the_default_initial_delay_applies() {
    let due_ms = backoff_below_the_initial_delay(World::new());
    assert!((200..=220).contains(&due_ms), "{due_ms}");
}

#[test]
fn one_start_an_hour_is_one_every_hour() {
    const HOUR: u64 = 3_600_000;
    let mut world = World::new();
    world.configure(QueueSettings {
        rate_limit: 1,
        rate_period_ms: HOUR,
        ..QueueSettings::default()
    });
    world.fill(9);
    for hour in 1..5 {
        assert_eq!(world.start(&format!("c{hour}"), 9).len(), 1);
        world.pass(HOUR - 1);
        assert_eq!(world.start(&format!("early{hour}"), 9).len(), 0);
        world.pass(1);
    }
}
