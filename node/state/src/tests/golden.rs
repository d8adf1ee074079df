//! Pins the encodings of the log and snapshots. Any difference breaks compatibility between versions: append lines and
//! raise the feature level, but never edit a line.

use std::sync::Arc;

use taskstore_proto::v1;

use super::*;
use crate::commands::{ConfigureQueue, Effect, ReserveMembers, Settled, TaskFilter, WithCaller};
use crate::format::Row;
use crate::model::{
    AccessPolicy, AccessRow, AccessRule, AttemptError, Availability, Caller, CancelCause, Changed,
    ChildCounts, Completion, CreateEffect, Delay, Denial, DetailsRow, Encoded, History,
    InitialPhase, Issuer, Key, LastSettle, LeaseHolder, Level, LimitKind, Links, Meta, Pattern,
    Permission, Phase, QueueRow, Reservation, RunningLease, Scope, SettingsRow, SettleKind,
    TaskOptions, TaskRow, TaskState, TaskTexts, Totals, Turn, TurnRow,
};
use crate::query::Selection;
use crate::testing::golden::Golden;

mod level_10;
mod level_11;
mod level_6;
mod level_7;
mod level_8;
mod level_9;

/// Lines for the responses of feature levels 1 to 4. No log or snapshot holds them, and no member sends them.
const RETIRED: [&str; 2] = ["outcome/claimed", "stats"];

fn new_task() -> NewTask {
    NewTask {
        not_before_ms: 300,
        payload_hash: [7; 16],
        ..task("t1")
    }
}

fn lease() -> Lease {
    lease_of("t1", Token::new(1, 9))
}

/// The encoding of a row without its tag.
fn untagged(row: Row<'_>) -> Vec<u8> {
    postcard::to_vec(&row).expect("plain values").split_off(1)
}

fn row_without_payload(phase: Phase) -> TaskRow {
    let mut row = row(phase);
    row.history_mut().has_payload = false;
    row
}

fn row(phase: Phase) -> TaskRow {
    let texts = TaskTexts {
        kind: "mail".into(),
        content_type: "text/plain".into(),
    };
    let mut row = TaskRow {
        seq: Seq(1),
        revision: 13,
        created_ms: WallTime(9),
        not_before_ms: WallTime(4),
        payload_hash: [8; 16],
        hash: [0; 16],
        id: id("t1"),
        texts: texts.into(),
        history: None,
        extras: None,
        lease_ms: 5,
        queue: QueueId(2),
        payload_bytes: 7,
        max_attempts: 6,
        priority: 3,
        fresh: InitialPhase::Available,
    };
    row.set_history(History {
        phase,
        has_payload: true,
        start: None,
        failures: 10,
        lease_expirations: 11,
        excused_expirations: 0,
        token: 12,
        last_settle: Some(LastSettle {
            token: 14,
            kind: SettleKind::Fail,
            state: TaskState::Retryable,
            revision: 15,
        }),
        error: Some("e".into()),
    });
    row
}

#[test]
fn encodings_match_the_golden_file() {
    let mut golden = Golden::default();
    let settle = |action: SettleAction| {
        Command::Settle(vec![Settle {
            lease: lease(),
            action,
        }])
    };
    let commands = [
        ("tick", Command::Tick),
        (
            "create",
            Command::Create(LegacyCreate {
                namespace: name("ns"),
                queue: name("q"),
                tasks: vec![new_task()],
            }),
        ),
        (
            "claim",
            Command::Claim(Claim {
                lease_ms: 77,
                ..claim_of(&["q", "p"], "c1", 5)
            }),
        ),
        ("complete", settle(complete())),
        ("fail", settle(fail())),
        (
            "fail-after",
            settle(SettleAction::Fail {
                error: "x".into(),
                retry_after_ms: Some(9),
                discard: true,
            }),
        ),
        ("release", settle(SettleAction::Release)),
        (
            "extend",
            Command::Extend(Extend {
                lease: lease(),
                lease_ms: 5,
            }),
        ),
        (
            "reserve",
            Command::ReserveMembers(ReserveMembers {
                operation_id: "op".into(),
                count: 2,
                above: 3,
            }),
        ),
        ("level", Command::SetLevel(Level(1))),
    ];
    for (what, command) in commands {
        golden.line(&format!("command/{what}"), command);
    }
    golden.line(
        "entry",
        Entry {
            lease_time_ms: 1,
            wall_time_ms: START_MS,
            commands: vec![Command::Tick],
        },
    );
    let rejections = [
        ("duplicate", Rejection::Duplicate { id: id("t1") }),
        ("not-found", Rejection::TaskNotFound { id: id("t1") }),
        ("lease-lost", Rejection::LeaseLost { id: id("t1") }),
        ("too-old", Rejection::IdTooOld { id: id("t1") }),
        ("full", Rejection::Full { bound: "b".into() }),
        ("feature", Rejection::FeatureNotActive { level: Level(2) }),
    ];
    let outcomes = [
        ("done", Outcome::Done),
        (
            "created",
            Outcome::Created(vec![Ok(Created {
                id: id("t1"),
                revision: 1,
                existed: true,
            })]),
        ),
        (
            "settled",
            Outcome::Settled(vec![Ok(Settled {
                state: TaskState::Completed,
                revision: 1,
            })]),
        ),
        ("extended", Outcome::Extended(Ok(5))),
        ("reserved", Outcome::Reserved(Ok(vec![4, 5]))),
        (
            "rejected",
            Outcome::Created(
                rejections
                    .iter()
                    .map(|(_, rejection)| Err(rejection.clone()))
                    .collect(),
            ),
        ),
    ];
    for (what, outcome) in outcomes {
        golden.line(&format!("outcome/{what}"), outcome);
    }
    for (what, rejection) in rejections {
        golden.line(&format!("rejection/{what}"), rejection);
    }
    use TaskState::{Available, Completed, Discarded, Retryable, Running, Scheduled};
    golden.line(
        "states",
        [
            Scheduled, Available, Running, Retryable, Completed, Discarded,
        ],
    );
    let running = RunningLease {
        deadline_ms: LeaseTime(1),
        holder: Arc::new(LeaseHolder {
            claim_id: "c".into(),
            worker: "w".into(),
        }),
        position: 3,
        granted_ms: 0,
        is_stopping: false,
    };
    let completed = Completion {
        finished_ms: WallTime(1),
        result: b"r".to_vec().into(),
    };
    let finished_ms = WallTime(1);
    let phases = [
        ("scheduled", row(Phase::Scheduled)),
        ("available", row(Phase::Available(Availability::First))),
        ("running", row(Phase::Running(running))),
        (
            "retryable",
            row(Phase::Retryable(Delay::WallClock(WallTime(1)))),
        ),
        (
            "completed",
            row_without_payload(Phase::Completed(completed)),
        ),
        (
            "discarded",
            row_without_payload(Phase::Discarded { finished_ms }),
        ),
    ];
    for (what, row) in phases {
        golden.line(&format!("row/{what}"), row);
    }
    let totals = Totals {
        created: 1,
        completed: 2,
        failed: 3,
        abandoned: 4,
        discarded: 5,
    };
    golden.line(
        "queue",
        QueueRow {
            id: QueueId(1),
            namespace: NamespaceId(2),
            name: name("q"),
            totals,
        },
    );
    let reservations = vec![Reservation {
        operation_id: "op".into(),
        members: vec![4, 5],
    }];
    let meta = Meta {
        lease_time_ms: LeaseTime(1),
        wall_time_ms: WallTime(2),
        feature_level: Level(1),
        revision: 3,
        last_seq: 4,
        members_reserved_to: 5,
        reservations,
        delay_time_ms: DelayTime(0),
        namespace_removed_at: 0,
    };
    golden.line("meta", meta.clone());
    level_2(&mut golden, meta);
    level_3(&mut golden);
    level_4(&mut golden);
    level_5(&mut golden);
    level_6::encodings(&mut golden);
    level_7::encodings(&mut golden);
    level_8::encodings(&mut golden);
    level_9::encodings(&mut golden);
    level_10::encodings(&mut golden);
    level_11::encodings(&mut golden);
    let is_in_use = |line: &&str| {
        line.split_once(' ')
            .is_none_or(|(what, _)| !RETIRED.contains(&what))
    };
    let lines = include_str!("golden.txt").split_inclusive('\n');
    golden.check(&lines.filter(is_in_use).collect::<String>());
}

fn level_2(golden: &mut Golden, first: Meta) {
    for (what, action) in [
        ("run", Action::Run),
        ("cancel", Action::Cancel),
        ("delete", Action::Delete),
    ] {
        let (namespace, target) = (name("ns"), Target::Ids(vec![id("t1")]));
        let act = TaskAction {
            namespace,
            target,
            action,
            seen: None,
        };
        golden.line(&format!("2/command/{what}"), Command::Act(act));
    }
    let filter = TaskFilter {
        queue: name("q"),
        selection: Selection::of_states([TaskState::Discarded]),
        kind: "mail".into(),
        finished_from_ms: 1,
        finished_before_ms: 2,
        after_seq: 3,
    };
    let act = action_of(Target::Filter(filter), Action::Run);
    golden.line("2/command/run-all", Command::Act(act));
    let (tasks, next_after_seq) = (1, 2);
    let all = Outcome::ActedOnAll {
        tasks,
        next_after_seq,
    };
    golden.line("2/outcome/acted-on-all", all);
    let unique = unique_while_running("k");
    let create = create_of(
        "q",
        vec![
            (new_task(), Some(unique).into()).into(),
            (new_task(), TaskOptions::default()).into(),
        ],
    );
    golden.line("2/command/create-unique", Command::CreateUnique(create));
    golden.bytes("2/key", &untagged(Row::Key(Seq(1), "k".into())));
    golden.line(
        "2/row/replaced",
        row_without_payload(Phase::Cancelled {
            finished_ms: WallTime(1),
            cause: CancelCause::Replaced,
        }),
    );
    let later = Command::Settle(vec![Settle {
        lease: lease(),
        action: SettleAction::ReleaseLater { delay_ms: 9 },
    }]);
    golden.line("2/command/release-later", later);
    let state = TaskState::Completed;
    let results = vec![
        Ok(Settled { state, revision: 1 }),
        Err(Rejection::AlreadyEnded {
            id: id("t1"),
            state,
        }),
        Err(Rejection::WrongState {
            id: id("t1"),
            state,
        }),
        Err(Rejection::PayloadGone { id: id("t1") }),
    ];
    golden.line("2/outcome/acted", Outcome::Acted(results));
    golden.line(
        "2/row/returned",
        row(Phase::Available(Availability::InPlace(WallTime(1)))),
    );
    golden.line(
        "2/row/delayed",
        row(Phase::Retryable(Delay::Backoff(DelayTime(1)))),
    );
    golden.line(
        "2/row/shelved",
        row(Phase::Discarded {
            finished_ms: WallTime(1),
        }),
    );
    let cancelled = Phase::Cancelled {
        finished_ms: WallTime(1),
        cause: CancelCause::User,
    };
    golden.line("2/row/cancelled", row(cancelled));
    golden.line("2/state", TaskState::Cancelled);
    let meta = Meta {
        feature_level: Level(2),
        delay_time_ms: DelayTime(6),
        ..first
    };
    golden.line("2/meta", meta);
}

fn level_3(golden: &mut Golden) {
    let (namespace, queue) = (name("ns"), name("q"));
    let rules = Encoded(v1::QueueSettings {
        max_attempts: 1,
        max_concurrency: 300,
        ..v1::QueueSettings::default()
    });
    let links = Links {
        group: "g".into(),
        parent: Some(id("t2")),
    };
    let create = CreateTasks {
        namespace: namespace.clone(),
        queue: queue.clone(),
        tasks: vec![(new_task(), (None, links.clone()).into()).into()],
    };
    golden.line("3/command/create-tied", Command::CreateLinked(create));
    let set = |change| {
        Command::ConfigureQueue(ConfigureQueue {
            namespace: namespace.clone(),
            queue: queue.clone(),
            change,
        })
    };
    golden.line(
        "3/command/set-rules",
        set(SettingsChange::Settings(rules.clone())),
    );
    golden.line("3/command/pause", set(SettingsChange::Paused(true)));
    let effect = Effect::CreateLinked(CreateEffect {
        queue: queue.clone(),
        new: (new_task(), (None, links).into()).into(),
    });
    golden.line("3/effect/create-tied", effect);
    let queue = v1::Queue {
        namespace: "ns".into(),
        queue: "q".into(),
        paused: true,
        settings: Some(rules.0),
        stats: None,
    };
    golden.line("3/outcome/queue", Outcome::Queue(Ok(Encoded(queue).into())));
    golden.line(
        "3/rejection/parent-started",
        Rejection::ParentStarted { id: id("t1") },
    );
    golden.line("3/state", TaskState::Pending);
    golden.line("3/row/pending", row(Phase::Pending));
    let rules = SettingsRow {
        queue: QueueId(1),
        paused: true,
        settings: rules,
        ..SettingsRow::default()
    };
    golden.line("3/rules", rules);
    let links = Row::Links {
        seq: Seq(1),
        group: Some("g".into()),
        parent: Some(Seq(2)),
        has_counted: true,
    };
    golden.bytes("3/tie", &untagged(links));
    let turn = TurnRow {
        queue: QueueId(1),
        group: "g".into(),
        turn: Turn {
            revision: 300,
            position: 2,
        },
    };
    golden.line("3/turn", turn);
    let counts = ChildCounts {
        unfinished: 2,
        failed: 3,
    };
    golden.bytes("3/parent", &untagged(Row::LegacyChildren(Seq(1), counts)));
}

fn level_4(golden: &mut Golden) {
    let error = |failed_ms, text: &str| AttemptError {
        failed_ms,
        text: text.into(),
        start: None,
    };
    let errors = vec![error(WallTime(300), "e"), error(WallTime(2), "")];
    golden.bytes("4/errors", &untagged(Row::Errors(Seq(1), errors.into())));
}

fn level_5(golden: &mut Golden) {
    let limits = [
        LimitKind::Tasks,
        LimitKind::PayloadBytes,
        LimitKind::ResultBytes,
        LimitKind::Queues,
        LimitKind::Namespaces,
        LimitKind::Records,
        LimitKind::RecordBytes,
        LimitKind::Schedules,
        LimitKind::ScheduleBytes,
        LimitKind::MembersReserved,
        LimitKind::MemberNumber,
        LimitKind::WriteBytes,
    ];
    golden.line("5/limits", limits);
    let at_limit = Rejection::AtLimit {
        limit: LimitKind::Tasks,
        max: 300,
    };
    golden.line("5/rejection/at-limit", at_limit);
    let changed = [
        Changed::Record(Key::parse("k").expect("a key")),
        Changed::Task(id("t1")),
        Changed::UniqueKey("u".into()),
    ];
    for what in changed {
        let twice = Rejection::ChangedTwice { what };
        golden.line("5/rejection/changed-twice", twice);
    }
    golden.line(
        "5/row/in-line",
        row(Phase::Available(Availability::Requeued(WallTime(300)))),
    );
    golden.line(
        "5/row/overdue",
        row(Phase::Available(Availability::Overdue)),
    );
    let running = RunningLease {
        deadline_ms: LeaseTime(300),
        holder: Arc::default(),
        position: 2,
        granted_ms: 600,
        is_stopping: false,
    };
    golden.line("5/row/running-for", row(Phase::Running(running)));
    let meta = Meta {
        feature_level: Level(5),
        namespace_removed_at: 300,
        ..Meta::default()
    };
    golden.line("5/meta", meta);
    let fields = v1::NewTask {
        labels: vec!["l".into()],
        timeout_ms: 300,
        expires_ms: 7,
        traceparent: "t".into(),
        ..v1::NewTask::default()
    };
    let new = creation("t2", fields);
    let details = new.options.details.clone();
    let effect = CreateEffect {
        queue: name("q"),
        new: new.clone(),
    };
    golden.line("5/effect/create-task", Effect::CreateTask(effect));
    let tasks = vec![creation("t1", v1::NewTask::default()), new];
    let create = create_of("q", tasks);
    golden.line("5/command/create-tasks", Command::CreateTasks(create));
    let extend = Extend {
        lease: lease(),
        lease_ms: 5,
    };
    golden.line("5/command/report", Command::Report(extend, "p".into()));
    let row = DetailsRow {
        details: *details.unwrap(),
        progress: "p".into(),
        run_until_ms: LeaseTime(300),
    };
    golden.bytes(
        "5/row/details",
        &untagged(Row::Details(Seq(1), std::borrow::Cow::Owned(row))),
    );
    access(golden);
}

fn access(golden: &mut Golden) {
    let [account, token, certificate] = [
        Caller::ServiceAccount {
            namespace: "shop".into(),
            name: "web".into(),
        },
        Caller::Token("t".into()),
        Caller::Certificate("c".into()),
    ];
    let patterns = ["mail", "a*"].map(|text| Pattern::parse(text).expect("a pattern"));
    let rule = AccessRule {
        to: vec![account, token.clone(), certificate],
        may: Permission::ALL[..5].to_vec(),
        queues: Some(patterns.to_vec()),
        keys: None,
        namespaces: vec![Pattern::exact("ns")],
    };
    let [issuer, before] = [("u", "k"), ("v", "l")].map(|(url, keys)| Issuer {
        url: url.into(),
        keys: keys.into(),
    });
    let row = AccessRow {
        access: AccessPolicy { rules: vec![rule] },
        audiences: vec!["a".into()],
        issuer: Some(issuer),
        replaced: vec![(before, 300)],
        revoked: "r".into(),
        oidc: None,
    };
    golden.line(
        "5/command/set-access",
        Command::SetAccess(Some(Box::new(row))),
    );
    golden.line("5/command/no-access", Command::SetAccess(None));
    let called = WithCaller {
        by: token.clone(),
        command: Box::new(Command::Tick),
    };
    golden.line("5/command/called", Command::WithCaller(called));
    let denial = Denial {
        caller: token,
        permission: Permission::Work,
        scope: Scope::Queue(name("ns"), name("q")),
    };
    let rejected = Rejection::NotAllowed(Box::new(denial));
    golden.line("5/rejection/not-allowed", rejected);
    let scopes = [
        Scope::Record(name("ns"), Key::parse("k").expect("a key")),
        Scope::Queues(None, "p".into()),
        Scope::Records(name("ns"), "p".into()),
        Scope::Store,
    ];
    golden.line("5/scopes", scopes);
}

#[test]
fn every_command_round_trips() {
    let entry = Entry {
        lease_time_ms: 1,
        wall_time_ms: 2,
        commands: vec![
            Command::Create(LegacyCreate {
                namespace: name("ns"),
                queue: name("q"),
                tasks: vec![new_task()],
            }),
            Command::Settle(vec![Settle {
                lease: lease(),
                action: fail(),
            }]),
        ],
    };
    let bytes = postcard::to_vec(&entry).expect("plain values");
    assert_eq!(postcard::from_bytes::<Entry>(&bytes), Ok(entry));
    for cut in 0..bytes.len() {
        assert!(
            postcard::from_bytes::<Entry>(&bytes[..cut]).is_err(),
            "a half entry is no entry"
        );
    }
}
