//! Queue features in combination, and queue length limits.

use taskstore_proto::v1::{self, QueueSettings};

use super::*;
use crate::commands::{ConfigureQueue, Effect, ReportProgress, SettingsChange};
use crate::model::{CreateEffect, QueueLimit, TaskState, WritePart, WriteRejection};
use crate::testing::records::{is_at, put};

pub struct Queue {
    pub world: World,
}

impl Queue {
    fn with(settings: QueueSettings) -> Queue {
        Queue::in_world(World::new(), settings)
    }

    fn fifo() -> Queue {
        Queue::with(fifo())
    }

    pub fn in_world(world: World, settings: QueueSettings) -> Queue {
        let mut queue = Queue { world };
        queue.configure(settings);
        queue
    }

    fn configure(&mut self, settings: QueueSettings) {
        let set = configure_of("q", settings);
        let outcome = self.world.one(Command::ConfigureQueue(set));
        assert!(matches!(outcome, Outcome::Queue(Ok(_))), "{outcome:?}");
    }

    fn batch(&mut self, tasks: Vec<crate::model::Creation>) -> Vec<Result<Created, Rejection>> {
        let (namespace, queue) = (name("ns"), name("q"));
        let create = Command::CreateTasks(CreateTasks {
            namespace,
            queue,
            tasks,
        });
        let Outcome::Created(results) = self.world.one(create) else {
            panic!("not the outcome of a create");
        };
        self.world.check();
        results
    }

    /// The payload of a task is its id.
    fn try_create(&mut self, id: &str, fields: v1::NewTask) -> Result<Created, Rejection> {
        self.batch(vec![creation(id, fields)]).remove(0)
    }

    fn create(&mut self, id: &str, fields: v1::NewTask) {
        assert!(!self.try_create(id, fields).unwrap().existed);
    }

    pub fn claim(&mut self) -> Vec<String> {
        let claim_id = format!("c{}", self.world.index);
        let claimed = self.world.claim(claim_of(&["q"], &claim_id, 9));
        self.world.check();
        claimed.iter().map(|one| one.task.id.to_string()).collect()
    }

    fn token(&self, id: &str) -> Token {
        Token(self.world.message(id).lease_token)
    }

    fn settle(&mut self, id: &str, action: SettleAction) {
        self.world.settle(id, self.token(id), action).unwrap();
    }

    /// Completes a task and creates another one in one transaction.
    fn chain(&mut self, done: &str, next: &[&str]) -> Result<(), WriteRejection> {
        let (token, action) = (self.token(done), complete());
        let settle = settle_effect(done, token, action);
        let creates = next.iter().map(|next| {
            let (queue, new) = (name("q"), creation(next, plain()));
            Effect::CreateTask(CreateEffect { queue, new })
        });
        self.world
            .write(Vec::new(), creates.chain([settle]).collect())
            .map(drop)
    }

    fn state(&self, id: &str) -> TaskState {
        self.world.state_of(id).unwrap()
    }

    fn stats(&self) -> v1::QueueStatsResponse {
        let stats = self
            .world
            .state
            .queue_stats(&name("ns"), &name("q"), self.world.wall_time_ms);
        stats.unwrap()
    }
}

pub fn fifo() -> QueueSettings {
    QueueSettings {
        ordered: true,
        ..Default::default()
    }
}

fn limited(max_length: u64, max_bytes: u64) -> QueueSettings {
    QueueSettings {
        max_length,
        max_bytes,
        ..Default::default()
    }
}

fn plain() -> v1::NewTask {
    v1::NewTask::default()
}

fn grouped() -> v1::NewTask {
    v1::NewTask {
        group: "g".into(),
        ..plain()
    }
}

fn expiring() -> v1::NewTask {
    v1::NewTask {
        expires_ms: START_MS + 100,
        ..plain()
    }
}

fn keyed(fields: v1::NewTask) -> v1::NewTask {
    v1::NewTask {
        unique_key: "k".into(),
        ..fields
    }
}

fn full(setting: QueueLimit, limit: u64) -> Rejection {
    Rejection::QueueFull {
        queue: name("q"),
        setting,
        limit,
    }
}

pub const NONE: [&str; 0] = [];

/// Leaves `b` running, and `a`, which was created before it, available.
pub fn retry_earlier_task(queue: &mut Queue) {
    queue.create("a", grouped());
    queue.create("b", grouped());
    queue.world.act("a", Action::Cancel).unwrap();
    assert_eq!(queue.claim(), ["b"]);
    queue.world.act("a", Action::Run).unwrap();
}

#[test]
fn a_retried_task_waits_for_the_running_task_of_its_fifo_group() {
    let mut queue = Queue::fifo();
    retry_earlier_task(&mut queue);
    assert_eq!(queue.claim(), NONE);
    queue.settle("b", complete());
    assert_eq!(queue.claim(), ["a"]);
}

#[test]
fn a_task_that_falls_due_waits_for_the_running_task_of_its_fifo_group() {
    let mut queue = Queue::fifo();
    queue.create(
        "a",
        v1::NewTask {
            not_before_ms: START_MS + 100,
            ..grouped()
        },
    );
    queue.create("b", grouped());
    assert_eq!(queue.claim(), ["b"]);
    queue.world.pass(100);
    assert_eq!(queue.state("a"), TaskState::Available);
    assert_eq!(queue.claim(), NONE);
}

#[test]
fn a_parent_that_becomes_ready_waits_for_the_running_task_of_its_fifo_group() {
    let mut queue = Queue::fifo();
    let child = v1::NewTask {
        parent: "a".into(),
        ..plain()
    };
    queue.batch(vec![
        creation("a", grouped()),
        creation("child", child),
        creation("b", grouped()),
    ]);
    assert_eq!(queue.claim().len(), 2);
    queue.settle("child", complete());
    assert_eq!(queue.state("a"), TaskState::Available);
    assert_eq!(queue.claim(), NONE);
}

#[test]
fn a_late_worker_cannot_resume_beside_another_task_of_its_fifo_group() {
    let mut queue = Queue::fifo();
    retry_earlier_task(&mut queue);
    queue.world.pass(30_000);
    assert_eq!(queue.claim(), ["a"]);
    let extended = queue.world.extend("b", queue.token("b"), 0);
    assert_eq!(extended, Err(Rejection::LeaseLost { id: id("b") }));
}

/// `a` waits for its retry, and blocks `b`.
fn blocked_group() -> Queue {
    let mut queue = Queue::fifo();
    queue.create("a", grouped());
    queue.create("b", grouped());
    assert_eq!(queue.claim(), ["a"]);
    queue.settle("a", SettleAction::ReleaseLater { delay_ms: 60_000 });
    queue
}

#[test]
fn waiting_claims_are_woken_when_a_failed_task_leaves_its_fifo_group() {
    for action in [Action::Cancel, Action::Delete] {
        let mut queue = blocked_group();
        queue.world.state.take_ready_queues();
        queue.world.act("a", action).unwrap();
        assert_eq!(
            queue.world.state.take_ready_queues(),
            [(name("ns"), name("q"))]
        );
        assert_eq!(queue.claim(), ["b"]);
    }
}

#[test]
fn the_age_of_a_queue_ignores_tasks_that_are_blocked_in_their_fifo_group() {
    let mut queue = blocked_group();
    queue.world.pass(5_000);
    assert_eq!(queue.stats().oldest_available_ms, 0);
    assert_eq!(queue.stats().startable, 0);
    queue.world.pass(55_000);
    queue.world.pass(700);
    assert_eq!(queue.stats().oldest_available_ms, 700, "since a is due");
    assert_eq!(queue.stats().startable, 1);
}

#[test]
fn tasks_behind_a_pause_or_a_concurrency_limit_are_not_startable() {
    let mut queue = Queue::with(QueueSettings {
        max_concurrency: 2,
        ..Default::default()
    });
    for id in ["a", "b", "c"] {
        queue.create(id, plain());
    }
    assert_eq!((queue.stats().available, queue.stats().startable), (3, 2));
    queue.world.one(Command::ConfigureQueue(ConfigureQueue {
        namespace: name("ns"),
        queue: name("q"),
        change: SettingsChange::Paused(true),
    }));
    assert_eq!((queue.stats().available, queue.stats().startable), (3, 0));
}

#[test]
fn expired_tasks_count_against_no_limit() {
    let mut queue = Queue::with(QueueSettings {
        max_concurrency: 1,
        rate_limit: 1,
        ..limited(3, 0)
    });
    for id in ["x", "y", "z"] {
        queue.create(id, expiring());
    }
    queue.world.pass(100);
    assert_eq!(queue.stats().available, 3, "expires_ms itself is in time");
    queue.world.wall_time_ms += 1;
    queue.create("good", plain());
    assert_eq!(queue.claim(), ["good"]);
    assert_eq!(queue.stats().discarded, 3);
}

#[test]
fn an_expired_task_does_not_hold_its_unique_key() {
    // One entry expires one task, so the holder is still unfinished when the create arrives.
    for tick_items_max in [1, 100] {
        let limits = Limits {
            tick_items_max,
            ..Limits::default()
        };
        let mut queue = Queue::in_world(World::with(limits), QueueSettings::default());
        queue.create("other", expiring());
        queue.create("old", keyed(expiring()));
        queue.world.wall_time_ms += 101;
        queue.create("new", keyed(plain()));
        assert_eq!(queue.claim(), ["new"]);
    }
}

#[test]
fn a_claim_skips_tasks_that_still_wait_to_be_expired() {
    let limits = Limits {
        tick_items_max: 1,
        ..Limits::default()
    };
    let mut queue = Queue::in_world(World::with(limits), QueueSettings::default());
    for id in ["x", "y", "z"] {
        queue.create(id, expiring());
    }
    queue.world.wall_time_ms += 101;
    assert_eq!(queue.claim(), NONE);
    assert_eq!(queue.stats().discarded, 3);
}

#[test]
fn an_expired_task_runs_when_it_is_retried() {
    let mut queue = Queue::with(QueueSettings::default());
    queue.create("a", expiring());
    queue.world.pass(101);
    assert_eq!(queue.state("a"), TaskState::Discarded);
    queue.world.act("a", Action::Run).unwrap();
    assert_eq!(queue.claim(), ["a"]);
}

#[test]
fn a_transaction_stores_progress_together_with_its_other_effects() {
    let mut queue = Queue::with(QueueSettings::default());
    queue.create("a", plain());
    queue.claim();
    let token = queue.token("a");
    let effects = |progress: &str| {
        let (id, progress) = (id("a"), progress.to_owned());
        let report = ReportProgress {
            id,
            token,
            lease_ms: 0,
            progress,
        };
        vec![put("page", "7"), Effect::Progress(report)]
    };
    queue.world.done(effects("page 7"));
    let unmet = vec![is_at("page", 0)];
    assert!(!queue.world.write(unmet, effects("page 8")).unwrap().done);
    assert_eq!(queue.world.message("a").progress, "page 7");
}

#[test]
fn a_length_limit_counts_running_tasks_and_rejects_only_growth() {
    let mut queue = Queue::with(limited(2, 0));
    queue.create("a", plain());
    queue.claim();
    let results = queue.batch(vec![creation("b", keyed(plain())), creation("c", plain())]);
    assert!(results[0].is_ok());
    assert_eq!(results[1], Err(full(QueueLimit::Length, 2)));

    queue.configure(limited(1, 0));
    assert!(queue.try_create("a", plain()).unwrap().existed, "a retry");
    assert!(
        queue.try_create("d", keyed(plain())).unwrap().existed,
        "deduplicated"
    );
    queue.create(
        "e",
        v1::NewTask {
            replace: true,
            ..keyed(plain())
        },
    );
    queue.settle("a", discard());
    queue
        .world
        .act("a", Action::Run)
        .expect("redrive ignores the limit");
    assert_eq!(queue.stats().available, 2);
}

#[test]
fn a_size_limit_distinguishes_a_full_queue_from_a_payload_that_can_never_fit() {
    let mut queue = Queue::with(limited(0, 5));
    queue.create("abc", plain());
    assert_eq!(
        queue.try_create("def", plain()),
        Err(full(QueueLimit::Bytes, 5))
    );
    let too_large = Rejection::PayloadOverQueueLimit {
        queue: name("q"),
        bytes: 6,
        limit: 5,
    };
    assert_eq!(queue.try_create("sixsix", plain()), Err(too_large));
    queue.world.act("abc", Action::Cancel).unwrap();
    queue.create("def", plain());
}

#[test]
fn a_transaction_counts_its_net_effect_on_a_queue() {
    let mut queue = Queue::with(QueueSettings::default());
    queue.create("a", plain());
    queue.create("b", plain());
    queue.claim();
    queue.configure(limited(1, 1));
    let rejected = queue.chain("a", &["c", "d"]).unwrap_err();
    assert_eq!(rejected.at, Some(WritePart::Effect(1)));
    assert_eq!(
        (queue.state("a"), queue.world.get("c")),
        (TaskState::Running, None)
    );
    assert_eq!(queue.chain("a", &["c"]), Ok(()), "above both limits");
}
