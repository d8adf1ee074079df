//! Every command and timer, aimed at as many rows of a state as it can take.

use taskstore_proto::v1;

use super::shapes::{QUEUES, budgets};
use super::*;
use crate::commands::{
    ConfigureQueue, Drain, Effect, Evict, ExtendLease, GroupChange, HeldLease, Release,
    ReportProgress, ReserveMembers, ScheduleChange, SettleTask, TaskFilter, WithCaller,
};
use crate::model::{
    Caller, CreateEffect, Creation, Encoded, Level, Namespaces, Quotas, Resource, SettingsUpdate,
    Split, TaskRow, TaskState,
};
use crate::query::Selection;
use crate::testing::records::{acquire, add, delete, is_at, put, write};
use crate::testing::variants::for_each_variant;
use crate::tests::{schedules, takeover};

pub struct Workload {
    pub name: String,
    /// The time that passes before the entry, which fires timers.
    pub after_ms: u64,
    pub commands: Vec<Command>,
    /// Changes the state first, at no cost.
    pub prepare: fn(&mut State),
}

fn one(name: impl ToString, command: Command) -> Vec<Workload> {
    entry(name, 0, vec![command])
}

fn entry(name: impl ToString, after_ms: u64, commands: Vec<Command>) -> Vec<Workload> {
    vec![Workload {
        name: name.to_string(),
        after_ms,
        commands,
        prepare: |_| {},
    }]
}

fn prepared(prepare: fn(&mut State), workloads: Vec<Workload>) -> Vec<Workload> {
    each(workloads, |it| vec![Workload { prepare, ..it }])
}

fn only_ns() -> Namespaces {
    Namespaces::parse(&["ns"]).unwrap()
}

fn give_up_namespace(state: &mut State) {
    state.add_split(1, Split::new("s".into(), only_ns()));
}

/// Makes the next raise run every migration.
fn lower_level(state: &mut State) {
    state.tables.meta.feature_level = Level(4);
}

/// A budget that was lowered would be reached only gradually.
fn exceed_budgets(state: &mut State) {
    let row = state.tables.capacity.as_mut().unwrap();
    for resource in Resource::ALL {
        row.budgets[resource].bytes = 1_000;
    }
}

fn each<T>(
    items: impl IntoIterator<Item = T>,
    workloads: impl FnMut(T) -> Vec<Workload>,
) -> Vec<Workload> {
    items.into_iter().flat_map(workloads).collect()
}

fn rows<'a>(world: &'a World, queue: &str) -> impl Iterator<Item = &'a TaskRow> + use<'a> {
    let queue = world.state.queue_id(&name("ns"), &name(queue));
    let rows = world.state.tables().tasks.values().map(|row| &**row);
    rows.filter(move |row| Some(row.queue) == queue)
}

pub fn leases(world: &World, queue: &str) -> Vec<Lease> {
    let running = rows(world, queue).filter(|row| row.state() == TaskState::Running);
    let lease = |row: &TaskRow| lease_of(&row.id.to_string(), Token(row.history().token));
    running.map(lease).collect()
}

pub fn all(world: &World, size: usize) -> Vec<Workload> {
    let new_tasks = |fields: v1::NewTask| {
        let tasks = (0..size).map(|at| creation(&format!("new-{at}"), fields.clone()));
        create_of("parts", tasks.collect())
    };
    let (unique, child) = (
        v1::NewTask {
            unique_key: "hot".into(),
            replace: true,
            ..Default::default()
        },
        v1::NewTask {
            parent: "first".into(),
            ..Default::default()
        },
    );
    let extend = || {
        let lease = leases(world, "parts").pop();
        Extend {
            lease: lease.unwrap_or(lease_of("none", Token(1))),
            lease_ms: 0,
        }
    };
    let split = Command::Drain(Drain {
        successor: "s".into(),
        drain_ms: 0,
        record: 1,
        namespaces: only_ns(),
    });
    let all_seqs = Vec::from_iter(1..=world.state.tables().meta.last_seq);
    let workloads = for_each_variant!(Command {
        Command::Tick => each([1, 2, 15], |days| {
            entry(format!("timers after {days} days"), days * 86_400_000, vec![Command::Tick])
        }),
        Command::Create(_) => one("plain create", Command::Create(new_tasks(Default::default()).with(|new| new.task))),
        Command::CreateUnique(_) => one("unique create", Command::CreateUnique(new_tasks(unique.clone()))),
        Command::CreateLinked(_) => one("create of children", Command::CreateLinked(new_tasks(child.clone()))),
        Command::CreateTasks(_) => one("create of expired children", Command::CreateTasks(new_tasks(v1::NewTask { expires_ms: 1, ..child.clone() }))),
        Command::Claim(_) => one("claim", Command::Claim(claim_of(&QUEUES, "new", size as u32))),
        Command::Settle(_) => each(QUEUES, |queue| settles(world, queue)),
        Command::Extend(_) => one("extend", Command::Extend(extend())),
        Command::Report(..) => one("report", Command::Report(extend(), "half".into())),
        Command::Act(_) => each(QUEUES, |queue| actions(world, queue, size)),
        Command::Write(_) => transactions(world, size, new_tasks(child.clone()).tasks),
        Command::ConfigureQueue(_) => settings(),
        Command::Schedule(_) => schedule_changes(world),
        Command::ReserveMembers(_) => one("reserve", Command::ReserveMembers(ReserveMembers { operation_id: "o".into(), count: 2, above: 0 })),
        Command::SetLevel(_) => prepared(lower_level, one("level", Command::SetLevel(Level::LATEST))),
        Command::SetAccess(_) => one("access", Command::SetAccess(Some(Box::default()))),
        Command::WithCaller(_) => one("caller", Command::WithCaller(WithCaller {
            by: Caller::Token("web".into()),
            command: Box::new(Command::Act(action_of(Target::Workflow(id("first")), Action::Cancel))),
        })),
        Command::SetTakeover(_) => one("takeover", takeover::allow("u")),
        Command::Drain(_) => entry("split", 0, vec![takeover::allow("u"), split.clone()]),
        Command::DeleteNamespace(_) => prepared(give_up_namespace, one("namespace deletion", Command::DeleteNamespace(name("ns")))),
        Command::Evict(_) => one("evict", Command::Evict(Evict { finished_until_ms: u64::MAX, tombstone_bytes_max: 0 })),
        Command::SetBudgets(_) => prepared(exceed_budgets, one("eviction", budgets(1_000))),
        Command::SetQuotas(_) => one("quotas", Command::SetQuotas(Quotas::default())),
        Command::LosePayloads(_) => one("lost payloads", Command::LosePayloads(all_seqs)),
    });
    workloads.into_iter().flatten().collect()
}

fn settles(world: &World, queue: &str) -> Vec<Workload> {
    let actions = for_each_variant!(SettleAction {
        SettleAction::Complete { .. } => complete(),
        SettleAction::Fail { .. } => fail(),
        SettleAction::Fail { .. } => discard(),
        SettleAction::Release => SettleAction::Release,
        SettleAction::ReleaseLater { .. } => SettleAction::ReleaseLater { delay_ms: 1 },
        SettleAction::PauseGroup { .. } => SettleAction::PauseGroup { delay_ms: 1 },
        SettleAction::Unhandled { .. } => SettleAction::Unhandled { delay_ms: 1 },
    });
    let leases = leases(world, queue);
    each(actions.iter().filter(|_| !leases.is_empty()), |action| {
        let settle = |lease| Settle {
            lease,
            action: action.clone(),
        };
        let settles = leases.iter().cloned().map(settle).collect();
        one(format!("{action:?} in {queue}"), Command::Settle(settles))
    })
}

fn actions(world: &World, queue: &str, size: usize) -> Vec<Workload> {
    let ids = Vec::from_iter(rows(world, queue).map(|row| row.id.clone()));
    let Some(first) = ids.first().cloned() else {
        return Vec::new();
    };
    let seqs = rows(world, queue).map(|row| row.seq.0).collect();
    let filter = TaskFilter::new(name(queue), Selection::default());
    let targets = for_each_variant!(Target {
        Target::Ids(_) => ("by id", Target::Ids(ids.clone())),
        Target::Ids(_) => ("by id, newest first", Target::Ids(ids.iter().rev().cloned().collect())),
        Target::Ids(_) => ("by the same id", Target::Ids(vec![first.clone(); size])),
        Target::Filter(_) => ("by filter", Target::Filter(filter.clone())),
        Target::Found(..) => ("by search", Target::Found(Box::new(filter), seqs)),
        Target::Workflow(_) => ("by workflow", Target::Workflow(first)),
    });
    let actions = for_each_variant!(Action {
        Action::Run => Action::Run,
        Action::Cancel => Action::Cancel,
        Action::Delete => Action::Delete,
        Action::Prune => Action::Prune,
        Action::Purge => Action::Purge,
        Action::RunUnexpired => Action::RunUnexpired,
    });
    each(targets, |(how, target)| {
        each(actions, |action| {
            let command = Command::Act(action_of(target.clone(), action));
            one(format!("{action:?} {how} in {queue}"), command)
        })
    })
}

fn transactions(world: &World, size: usize, children: Vec<Creation>) -> Vec<Workload> {
    let keys = |effect: &dyn Fn(&str) -> Effect| {
        Vec::from_iter((0..size).map(|at| effect(&at.to_string())))
    };
    let locks = |effect: fn(crate::model::Key, Token) -> Effect| {
        let found = (0..size).filter_map(|at| world.record(&format!("lock-{at}")));
        Vec::from_iter(found.map(|it| effect(it.key, Token(it.lease_token))))
    };
    let running = |effect: fn(TaskId, Token) -> Effect| {
        let leases = QUEUES.iter().flat_map(|queue| leases(world, queue));
        Vec::from_iter(leases.map(|it| effect(it.id, it.token)))
    };
    let creates = |effect: fn(CreateEffect) -> Effect| {
        let (queue, children) = (name("parts"), children.iter().cloned());
        let queue = || queue.clone();
        Vec::from_iter(children.map(|new| {
            effect(CreateEffect {
                queue: queue(),
                new,
            })
        }))
    };
    let effects = for_each_variant!(Effect {
        Effect::Put(_) => ("put", keys(&|key| put(key, "2"))),
        Effect::Delete(_) => ("delete", keys(&delete)),
        Effect::Add(_) => ("add", keys(&|key| add(key, 1))),
        Effect::Acquire(_) => ("acquire", keys(&|key| acquire(key, "other", false))),
        Effect::Release(_) => ("release", locks(|key, token| Effect::Release(Release { key, token }))),
        Effect::Extend(_) => ("extend", locks(|key, token| Effect::Extend(ExtendLease { held: HeldLease::Record { key, token }, lease_ms: 0 }))),
        Effect::Settle(_) => ("settle", running(|id, token| Effect::Settle(SettleTask { id, token, action: complete() }))),
        Effect::Progress(_) => ("progress", running(|id, token| Effect::Progress(ReportProgress { id, token, lease_ms: 0, progress: "half".into() }))),
        Effect::Create(_) => ("create", creates(Effect::Create)),
        Effect::CreateLinked(_) => ("linked create", creates(Effect::CreateLinked)),
        Effect::CreateTask(_) => ("create with details", creates(Effect::CreateTask)),
    });
    let mut workloads = each(effects, |(what, effects)| {
        let command = Command::Write(write("new", Vec::new(), effects));
        one(format!("transaction: {what}"), command)
    });
    let blocked = (0..size).map(|at| {
        let absent = ["0", "1", "2"].map(|key| is_at(key, 0)).to_vec();
        Command::Write(write(&format!("blocked-{at}"), absent, vec![put("0", "")]))
    });
    workloads.extend(entry("blocked transactions", 0, blocked.collect()));
    workloads
}

fn settings() -> Vec<Workload> {
    let limits = v1::QueueSettings {
        max_group_concurrency: 1,
        group_rate_limit: 1,
        retention_count: 1,
        ..Default::default()
    };
    let changes = for_each_variant!(SettingsChange {
        SettingsChange::Settings(_) => SettingsChange::Settings(Encoded(limits)),
        SettingsChange::Paused(_) => SettingsChange::Paused(true),
        SettingsChange::Group(..) => SettingsChange::Group("0".into(), GroupChange::Resume),
        SettingsChange::ResetGroups => SettingsChange::ResetGroups,
        SettingsChange::Update(_) => SettingsChange::Update(SettingsUpdate { reset: Vec::new(), set: Encoded(limits) }),
    });
    each(changes, |change| {
        let configure = ConfigureQueue {
            namespace: name("ns"),
            queue: name("parts"),
            change: change.clone(),
        };
        one(format!("{change:?}"), Command::ConfigureQueue(configure))
    })
}

fn schedule_changes(world: &World) -> Vec<Workload> {
    let rows = world.state.tables().schedules.values();
    let ticks = Vec::from_iter(rows.map(|row| schedules::tick(row, START_MS + 1_000)));
    let (namespace, first) = (|| name("ns"), || name("0"));
    let revision = world
        .state
        .schedule(&namespace(), &first())
        .map_or(0, |row| row.revision);
    let changes = for_each_variant!(ScheduleChange {
        ScheduleChange::Set(_) => ("set", schedules::set("0", schedules::hourly(""), START_MS)),
        ScheduleChange::Delete { .. } => ("delete", Command::Schedule(ScheduleChange::Delete { namespace: namespace(), name: first() })),
        ScheduleChange::Redefine(_) => ("redefine", schedules::redefine("0", schedules::hourly(""), START_MS)),
        ScheduleChange::Pause { .. } => ("pause", Command::Schedule(ScheduleChange::Pause { namespace: namespace(), name: first() })),
        ScheduleChange::Resume { .. } => ("resume", Command::Schedule(ScheduleChange::Resume { namespace: namespace(), name: first(), revision, next_ms: START_MS })),
        ScheduleChange::Tick(_) => ("tick", Command::Schedule(ScheduleChange::Tick(ticks.clone()))),
        ScheduleChange::TickAll(_) => ("tick all", Command::Schedule(ScheduleChange::TickAll(ticks))),
    });
    each(changes, |(what, command)| {
        one(format!("schedule: {what}"), command)
    })
}
