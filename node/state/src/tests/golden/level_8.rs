//! The encodings that feature level 8 added.

use super::*;
use crate::commands::SettingsChange;

pub fn encodings(golden: &mut Golden) {
    let configure = Command::ConfigureQueue(ConfigureQueue {
        namespace: name("ns"),
        queue: name("q"),
        change: SettingsChange::Settings(Encoded(v1::QueueSettings {
            group_rate_limit: 300,
            group_rate_period_ms: 60_000,
            keep_payloads: true,
            ..Default::default()
        })),
    });
    let steps =
        [("last", "", true), ("first", "last", false)].map(|(id, parent, needs_success)| {
            let fields = v1::NewTask {
                parent: parent.into(),
                group: "g".into(),
                needs_success,
                ..Default::default()
            };
            creation(id, fields)
        });
    let create = Command::CreateTasks(create_of("q", steps.into()));
    golden.line("8/command/configure", configure.clone());
    golden.line("8/command/workflow", create.clone());
    let cancel = action_of(Target::Workflow(id("t1")), Action::Cancel);
    golden.line("8/command/cancel-workflow", Command::Act(cancel));
    golden.line(
        "8/command/lose-payloads",
        Command::LosePayloads(vec![2, 300]),
    );
    golden.line(
        "8/rejection/needs-success",
        Rejection::NeedsSuccess { id: id("t1") },
    );
    golden.line("8/limits", [LimitKind::WorkflowSteps]);

    // The first step fails once, and then completes.
    let mut world = World::at_level(8, Limits::default());
    world.apply(vec![configure, create]);
    for (claim_id, action) in [("c1", retry_after("error", 0)), ("c2", complete())] {
        world.one(Command::Claim(claim_of(&["q"], claim_id, 1)));
        let lease = lease_of("first", Token::new(1, world.index));
        world.one(Command::Settle(vec![Settle { lease, action }]));
    }
    for row in world.state.tables().rows() {
        let what = match &row {
            Row::Task(task) if task.state() == TaskState::Completed => "task-with-payload",
            Row::Details(..) => "details",
            Row::GroupWindow(_) => "group-window",
            Row::StartedErrors(..) => "started-errors",
            _ => continue,
        };
        let bytes = postcard::to_vec(&row).expect("plain values");
        golden.line(&format!("8/row/{what}"), bytes);
    }
}
