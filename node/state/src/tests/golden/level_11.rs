//! The encodings that feature level 11 added.

use super::*;
use crate::commands::{GroupChange, ScheduleChange};
use crate::model::{Seen, SettingsConflict, SettingsUpdate};
use crate::tests::schedules;

pub fn encodings(golden: &mut Golden) {
    updates(golden);
    schedule_changes(golden);
    workflows(golden);
    let run = action_of(Target::Ids(vec![id("t1")]), Action::RunUnexpired);
    golden.line("11/command/run-unexpired", Command::Act(run));
    let guarded = TaskAction {
        seen: Some(Seen {
            revision: 7,
            lease_token: 5,
        }),
        ..action_of(Target::Workflow(id("t1")), Action::Delete)
    };
    golden.line("11/command/guarded-action", Command::Act(guarded));
    golden.line(
        "11/rejection/changed",
        Rejection::TaskChanged { id: id("t1") },
    );
    let delayed = v1::NewTask {
        delay_ms: 5,
        ..Default::default()
    };
    let create = create_of("q", vec![creation("t1", delayed)]);
    golden.line("11/command/create", Command::CreateTasks(create));
    let mut isolated = row(Phase::Retryable(Delay::Isolation(DelayTime(3))));
    isolated.history_mut().excused_expirations = 2;
    golden.line(
        "11/row/task",
        postcard::to_vec(&isolated).expect("plain values"),
    );
}

fn updates(golden: &mut Golden) {
    let queue = SettingsUpdate {
        reset: vec![2],
        set: Encoded(v1::QueueSettings {
            max_concurrency: 3,
            ..Default::default()
        }),
    };
    golden.line("11/change/queue", SettingsChange::Update(queue));
    let group = SettingsUpdate {
        reset: vec![2],
        set: Encoded(v1::GroupSettings {
            max_concurrency: 3,
            ..Default::default()
        }),
    };
    golden.line("11/change/group", GroupChange::Update(group));
    let conflicts = [
        SettingsConflict::NoRateLimit,
        SettingsConflict::NoGroupRateLimit,
        SettingsConflict::BackoffAboveMax { max_ms: 4 },
    ];
    golden.line(
        "11/rejection/settings",
        conflicts.map(Rejection::SettingsConflict),
    );
}

fn schedule_changes(golden: &mut Golden) {
    let redefine = schedules::redefine("s", schedules::hourly("a"), 7);
    golden.line("11/command/redefine", redefine);
    let pause = ScheduleChange::Pause {
        namespace: name("ns"),
        name: name("s"),
    };
    golden.line("11/command/pause", Command::Schedule(pause));
    let resume = ScheduleChange::Resume {
        namespace: name("ns"),
        name: name("s"),
        revision: 6,
        next_ms: 7,
    };
    golden.line("11/command/resume", Command::Schedule(resume));
}

/// A cleanup step that is pending behind a stopping step and a held one.
fn workflows(golden: &mut Golden) {
    let mut world = World::new();
    let steps = [("last", ""), ("first", "last"), ("held", "last")].map(|(id, parent)| {
        let fields = v1::NewTask {
            parent: parent.into(),
            cleanup: id == "last",
            always: id == "first",
            held: id == "held",
            not_before_ms: u64::from(id == "held") * (START_MS + 1),
            ..Default::default()
        };
        creation(id, fields)
    });
    world.one(Command::CreateTasks(create_of("q", steps.into())));
    world.claim(claim_of(&["q"], "c", 1));
    world.act("first", Action::Cancel).unwrap();
    for row in world.state.tables().rows() {
        match &row {
            Row::Task(task) if task.is_stopping() => {
                golden.bytes("11/row/stopping", &untagged(row))
            }
            Row::Step(..) => golden.bytes(
                "11/row/step",
                &postcard::to_vec(&row).expect("plain values"),
            ),
            _ => {}
        }
    }
    let delete = action_of(Target::Ids(vec![id("t1")]), Action::ForceDelete);
    golden.line("11/command/force-delete", Command::Act(delete));
    let rejections = [
        Rejection::LeaseCancelled { id: id("t1") },
        Rejection::StepFinal { id: id("t1") },
        Rejection::CancelledLater { id: id("t1") },
        Rejection::WorkflowLive { id: id("t1") },
        Rejection::QueueHasSteps {
            queue: name("q"),
            steps: 2,
        },
    ];
    golden.line(
        "11/outcome/batch-rejected",
        rejections.map(|rejection| Outcome::BatchRejected { at: 1, rejection }),
    );
}
