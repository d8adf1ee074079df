//! Each tick of a schedule is applied exactly once, whatever the leaders propose.

use prost::Message;
use taskstore_proto::v1;

use super::*;
use crate::commands::{ScheduleChange, SetSchedule};
use crate::model::{
    Feature, LimitKind, Quotas, Resource, ScheduleRow, ScheduleTick, TaskOptions, TaskState,
};
use crate::testing::golden::Golden;
use limits::SCHEDULE_RETRY_MS;

const HOUR: u64 = 3_600_000;

/// An hourly schedule whose tasks have this payload.
pub fn hourly(payload: &str) -> v1::Schedule {
    let task = v1::NewTask {
        payload: payload.to_owned().into(),
        ..Default::default()
    };
    v1::Schedule {
        queue: "q".into(),
        every_ms: HOUR,
        task: Some(task),
        ..Default::default()
    }
}

fn definition(name: &str, schedule: v1::Schedule, next_ms: u64) -> SetSchedule {
    SetSchedule {
        namespace: super::name("ns"),
        name: super::name(name),
        definition: schedule.encode_to_vec().into(),
        next_ms,
    }
}

pub fn set(name: &str, schedule: v1::Schedule, next_ms: u64) -> Command {
    Command::Schedule(ScheduleChange::Set(definition(name, schedule, next_ms)))
}

pub fn redefine(name: &str, schedule: v1::Schedule, next_ms: u64) -> Command {
    Command::Schedule(ScheduleChange::Redefine(definition(
        name, schedule, next_ms,
    )))
}

/// The tick that a leader would propose for this row.
pub fn tick(row: &ScheduleRow, next_ms: u64) -> ScheduleTick {
    let task = NewTask {
        id: row.task_id(row.next_ms),
        ..task("payload")
    };
    ScheduleTick {
        name: row.name.clone(),
        revision: row.revision,
        next_ms,
        create: create_of("q", vec![with_options(task, TaskOptions::default())]),
    }
}

fn set_key(tick: &mut ScheduleTick, unique: UniqueKey) {
    let new = &mut tick.create.tasks[0];
    *new = with_options(new.task.clone(), Some(unique));
}

impl World {
    pub fn schedule(&mut self, command: Command) -> Result<ScheduleRow, Rejection> {
        let done = match self.one(command) {
            Outcome::Schedule(done) => done.map(|row| row.expect("it was set")),
            other => panic!("{other:?}"),
        };
        self.check();
        done
    }

    fn ticks(&mut self, ticks: &[ScheduleTick]) {
        let change = match self.state.feature_level().has(Feature::TaskDetails) {
            true => ScheduleChange::TickAll(ticks.to_vec()),
            false => ScheduleChange::Tick(ticks.to_vec()),
        };
        assert_eq!(self.one(Command::Schedule(change)), Outcome::Done);
        self.check();
    }

    fn row(&self, text: &str) -> ScheduleRow {
        let found = self.state.schedule(&name("ns"), &name(text));
        ScheduleRow::clone(found.expect("there is one"))
    }
}

#[test]
fn a_resume_needs_the_revision_from_which_its_tick_was_computed() {
    let mut world = World::new();
    let first = world
        .schedule(set("s", hourly("a"), START_MS + HOUR))
        .expect("set");
    let (namespace, schedule) = (|| name("ns"), || name("s"));
    let pause = ScheduleChange::Pause {
        namespace: namespace(),
        name: schedule(),
    };
    world.schedule(Command::Schedule(pause)).expect("paused");
    let second = world
        .schedule(redefine("s", hourly("b"), START_MS + HOUR))
        .expect("set");
    assert!(second.pause().paused && second.next_ms.0 == 0);
    let next_ticks = [first.revision, second.revision].map(|revision| {
        let resume = ScheduleChange::Resume {
            namespace: namespace(),
            name: schedule(),
            revision,
            next_ms: START_MS + HOUR,
        };
        world
            .schedule(Command::Schedule(resume))
            .expect("it exists")
            .next_ms
            .0
    });
    assert_eq!(next_ticks, [0, START_MS + HOUR]);
}

#[test]
fn a_tick_that_two_leaders_propose_is_done_once() {
    let mut world = World::new();
    let first_ms = START_MS + HOUR;
    let row = world
        .schedule(set("s", hourly("a"), first_ms))
        .expect("set");
    assert_eq!((row.next_ms.0, row.last_ms.0), (first_ms, 0));
    world.pass(HOUR);
    let tick = tick(&row, first_ms + HOUR);
    // The same tick comes twice in an entry, and again later.
    world.ticks(&[tick.clone(), tick.clone()]);
    world.ticks(&[tick]);
    assert_eq!(world.state.task_rows(), 1);
    let task = world.get(&format!("s-{first_ms}")).expect("created");
    assert_eq!((&*task.queue, task.payload_bytes), ("q", 7));
    let row = world.row("s");
    assert_eq!((row.next_ms.0, row.last_ms.0), (first_ms + HOUR, first_ms));
}

#[test]
fn a_tick_of_a_schedule_that_was_changed_or_deleted_does_nothing() {
    let mut world = World::new();
    let first_ms = START_MS + HOUR;
    let seen = world
        .schedule(set("s", hourly("a"), first_ms))
        .expect("set");
    world.pass(HOUR);
    let now = world.schedule(set("s", hourly("b"), 1)).expect("changed");
    assert_eq!(now.next_ms, WallTime(first_ms), "the next tick stays");
    world.ticks(&[tick(&seen, first_ms + HOUR)]);
    assert_eq!(world.row("s"), now);
    let (namespace, name) = (name("ns"), name("s"));
    let delete = || {
        Command::Schedule(ScheduleChange::Delete {
            namespace: namespace.clone(),
            name: name.clone(),
        })
    };
    assert_eq!(
        world.one(delete()),
        Outcome::Schedule(Ok(Some(now.clone())))
    );
    assert_eq!(world.one(delete()), Outcome::Schedule(Ok(None)));
    world.ticks(&[tick(&now, first_ms + HOUR)]);
    assert_eq!(world.state.task_rows(), 0);
}

#[test]
fn a_schedule_keeps_its_next_tick_unless_its_times_change() {
    let mut world = World::new();
    let before = world.schedule(set("s", hourly("a"), START_MS + 5));
    let again = world.schedule(set("s", hourly("a"), START_MS + 9));
    assert_eq!(again, before, "nothing has changed");
    let slower = v1::Schedule {
        every_ms: 2 * HOUR,
        ..hourly("a")
    };
    let changed = world.schedule(set("s", slower, START_MS + 9)).expect("set");
    assert_eq!(changed.next_ms, WallTime(START_MS + 9));
    let paused = v1::Schedule {
        paused: true,
        ..hourly("a")
    };
    world.schedule(set("s", paused, 0)).expect("paused");
    let waits = |world: &World| world.state.next_deadlines().schedule_ms;
    assert_eq!(waits(&world), None);
    world
        .schedule(set("s", hourly("a"), START_MS + 20))
        .expect("goes on");
    assert_eq!(waits(&world), Some(WallTime(START_MS + 20)));
}

#[test]
fn a_tick_with_a_taken_id_or_unique_key_only_advances_the_schedule() {
    let mut world = World::new();
    let first_ms = START_MS + HOUR;
    let row = world
        .schedule(set("s", hourly("a"), first_ms))
        .expect("set");
    world.create("other", vec![task(&format!("s-{first_ms}"))]);
    world.ticks(&[tick(&row, first_ms + HOUR)]);
    let row = world.row("s");
    assert_eq!((row.next_ms.0, row.last_ms.0), (first_ms + HOUR, 0));

    let unique = unique_while_running("k");
    world.create_unique("u", unique.clone()).expect("created");
    let mut second = tick(&row, first_ms + 2 * HOUR);
    set_key(&mut second, unique);
    world.ticks(&[second]);
    let row = world.row("s");
    assert_eq!((row.next_ms.0, row.last_ms.0), (first_ms + 2 * HOUR, 0));
    assert_eq!(world.state.task_rows(), 2);
}

/// The payload must fill the store, and leave room for the task of a tick when it is gone.
pub fn tick_waits_for_room(mut world: World, payload_bytes: usize) {
    let first_ms = START_MS + HOUR;
    let row = world
        .schedule(set("s", hourly("a"), first_ms))
        .expect("set");
    let payload = vec![0; payload_bytes].into();
    world
        .create_one(NewTask {
            payload,
            ..task("large")
        })
        .expect("it fits");
    world.pass(HOUR);
    world.ticks(&[tick(&row, first_ms + HOUR)]);
    let waiting = world.row("s");
    assert_eq!((waiting.next_ms.0, waiting.last_ms.0), (first_ms, 0));
    let due = world.state.next_deadlines().schedule_ms;
    assert_eq!(due, Some(WallTime(first_ms + SCHEDULE_RETRY_MS)));
    let token = world.claim(claim_of(&["q"], "c", 1)).remove(0).token;
    world.settle("large", token, complete()).expect("settled");
    world.pass(SCHEDULE_RETRY_MS);
    world.ticks(&[tick(&waiting, first_ms + HOUR)]);
    assert!(world.get(&format!("s-{first_ms}")).is_some());
}

#[test]
fn a_full_store_creates_the_task_of_a_tick_once_there_is_room() {
    // The large task and its queue take all that the namespace may use.
    let mut full = World::new();
    full.one(set("s", hourly("a"), START_MS + HOUR));
    let payload = vec![0; 10_000].into();
    full.create_one(NewTask {
        payload,
        ..task("large")
    })
    .expect("it fits");
    let quota = v1::Quota {
        namespaces: vec!["ns".into()],
        memory_bytes: 0,
        storage_bytes: full.state.total_bytes(Resource::Storage),
    };
    let mut world = World::new();
    world.one(Command::SetQuotas(
        Quotas::parse(&[quota]).expect("a quota"),
    ));
    tick_waits_for_room(world, 10_000);
}

/// The leader then recomputes the next tick.
#[test]
fn a_schedule_is_checked_on_time_after_the_clock_was_a_year_ahead() {
    let mut world = World::new();
    let year = 365 * 24 * HOUR;
    world.wall_time_ms += year;
    let next_ms = world.wall_time_ms + HOUR;
    world.schedule(set("s", hourly("a"), next_ms)).expect("set");
    world.wall_time_ms -= year;
    world.tick();
    let due = world.state.next_deadlines().schedule_ms;
    assert_eq!(due, Some(WallTime(world.wall_time_ms + HOUR)));
    let scanned = |wall_ms| world.state.due_schedules(wall_ms, 9, 9).len();
    let now_ms = world.wall_time_ms;
    assert_eq!([now_ms, now_ms + HOUR].map(scanned), [0, 1]);

    let row = world.row("s");
    let mut noted = tick(&row, now_ms + HOUR);
    noted.create.tasks.clear();
    world.ticks(&[noted]);
    let row = world.row("s");
    assert_eq!((row.next_ms.0, row.last_ms.0), (now_ms + HOUR, 0));
}

#[test]
fn schedules_are_limited_and_paginated() {
    let mut world = World::with(Limits {
        schedules_max: 4,
        ..Limits::default()
    });
    let other = Command::Schedule(ScheduleChange::Set(SetSchedule {
        namespace: name("other"),
        name: name("a"),
        definition: Default::default(),
        next_ms: 0,
    }));
    world.schedule(other).expect("set");
    world.schedule(set("b", hourly("a"), 5)).expect("set");
    world.schedule(set("a", hourly("a"), 5)).expect("set");
    let (limit, max) = (LimitKind::NamespaceSchedules, 2);
    assert_eq!(
        world.schedule(set("c", hourly("a"), 5)),
        Err(Rejection::AtLimit { limit, max })
    );
    world
        .schedule(set("a", hourly("other"), 5))
        .expect("changed");

    let page = |from: &str, count, bytes| {
        let (rows, next) = world.state.schedules(None, &name("ns"), from, count, bytes);
        let names: Vec<String> = rows.iter().map(|row| row.name.to_string()).collect();
        (names.concat(), next.map(|next| next.to_string()))
    };
    let first = ("a".to_owned(), Some("b".to_owned()));
    assert_eq!(page("", 1, 999), first);
    assert_eq!(page("", 9, 0), first);
    assert_eq!(page("", 9, 999), ("ab".to_owned(), None));
    assert_eq!(page("b", 9, 999), ("b".to_owned(), None));
}

#[test]
fn schedule_encodings_match_the_golden_file() {
    let mut golden = Golden::default();
    let row = ScheduleRow {
        namespace: NamespaceId(1),
        name: name("s"),
        revision: 2,
        next_ms: WallTime(3),
        due_ms: DelayTime(4),
        last_ms: WallTime(5),
        definition: Bytes::from_static(b"d"),
    };
    let set = SetSchedule {
        namespace: name("ns"),
        name: name("s"),
        definition: Bytes::from_static(b"d"),
        next_ms: 3,
    };
    let delete = ScheduleChange::Delete {
        namespace: name("ns"),
        name: name("s"),
    };
    golden.line("set", ScheduleChange::Set(set));
    golden.line("delete", delete);
    let mut tick = tick(&row, 6);
    let task = NewTask {
        payload_hash: [7; 16],
        ..tick.create.tasks[0].task.clone()
    };
    tick.create.tasks = vec![(task, TaskOptions::default()).into()];
    golden.line("tick", ScheduleChange::Tick(vec![tick]));
    golden.line("row", row);
    golden.check(include_str!("schedules.txt"));
}

/// A failed task holds the unique key during its backoff.
pub fn failed_run_after_a_tick(mut world: World) -> TaskState {
    let first_ms = START_MS + HOUR;
    let row = world
        .schedule(set("s", hourly("a"), first_ms))
        .expect("set");
    let unique = unique_while_running("clean-up");
    let unique_tick = |row: &ScheduleRow| {
        let mut tick = tick(row, row.next_ms.0 + HOUR);
        set_key(&mut tick, unique.clone());
        tick
    };
    world.ticks(&[unique_tick(&row)]);
    let token = world.claim(claim_of(&["q"], "c1", 1)).remove(0).token;
    let text = format!("s-{first_ms}");
    let failed = retry_after("the disk is full", 2 * HOUR);
    world.settle(&text, token, failed).expect("it runs");
    let row = world.row("s");
    world.ticks(&[unique_tick(&row)]);
    assert_eq!(world.state.task_rows(), 1);
    world.state_of(&text).expect("it exists")
}

#[test]
fn a_tick_ends_the_backoff_of_a_failed_run() {
    assert_eq!(failed_run_after_a_tick(World::new()), TaskState::Available);
}

#[test]
fn a_tick_into_a_full_queue_is_retried() {
    for (max_length, max_bytes) in [(1, 0), (0, 1)] {
        let mut world = World::new();
        let configure = |max_length, max_bytes| {
            let settings = v1::QueueSettings {
                max_length,
                max_bytes,
                ..Default::default()
            };
            Command::ConfigureQueue(configure_of("q", settings))
        };
        let propose = |world: &mut World| {
            let mut tick = tick(&world.row("s"), START_MS + 2 * HOUR);
            let id = tick.create.tasks[0].task.id.to_string();
            tick.create.tasks = vec![creation(&id, Default::default())];
            world.one(Command::Schedule(ScheduleChange::TickAll(vec![tick])));
        };
        world.create("q", vec![task("a")]);
        world.one(configure(max_length, max_bytes));
        world
            .schedule(set("s", hourly("a"), START_MS + HOUR))
            .expect("set");
        world.pass(HOUR);
        propose(&mut world);
        assert_eq!(
            (world.state.task_rows(), world.row("s").next_ms.0),
            (1, START_MS + HOUR)
        );
        let retry_ms = world.state.next_deadlines().schedule_ms;
        assert_eq!(
            retry_ms,
            Some(WallTime(world.wall_time_ms + SCHEDULE_RETRY_MS))
        );

        world.one(configure(0, 0));
        propose(&mut world);
        assert_eq!(
            (world.state.task_rows(), world.row("s").next_ms.0),
            (2, START_MS + 2 * HOUR)
        );
    }
}
