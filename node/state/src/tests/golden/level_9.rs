//! The encodings that feature level 9 added.

use super::*;
use crate::commands::{BulkProgress, GroupChange, SettingsChange};
use crate::model::{Counted, OidcProvider, Part, Pause, Unhandled};

pub fn encodings(golden: &mut Golden) {
    let mut world = World::at_level(9, Limits::default());
    steps(golden, &mut world);
    groups(golden, &mut world);
    for row in world.state.tables().rows() {
        let what = match &row {
            Row::Task(task) if task.payload().is_none() => "task-without-payload",
            Row::LegacyStep(_, step) if step.is_cleanup => "step",
            Row::Group(_) => "group",
            _ => continue,
        };
        let bytes = postcard::to_vec(&row).expect("plain values");
        golden.line(&format!("9/row/{what}"), bytes);
    }
    releases(golden);
    access(golden);
}

/// Leaves the first step running, without its payload.
fn steps(golden: &mut Golden, world: &mut World) {
    let steps = [
        ("last", "", ""),
        ("left", "last", ""),
        ("right", "last", "left"),
        ("first", "left", ""),
    ];
    let steps = steps.map(|(id, parent, waits_with)| {
        let fields = v1::NewTask {
            parent: parent.into(),
            waits_with: waits_with.into(),
            cleanup: id == "right",
            ..Default::default()
        };
        creation(id, fields)
    });
    let create = Command::CreateTasks(create_of("q", steps.into()));
    golden.line("9/command/fan-out", create.clone());
    world.apply(vec![
        create,
        Command::Claim(claim_of(&["q"], "c", 1)),
        Command::LosePayloads(vec![4]),
    ]);

    golden.line(
        "9/counted",
        [Counted::No, Counted::Unfinished, Counted::Failed],
    );
    let prune = action_of(Target::Ids(vec![id("t1")]), Action::Prune);
    golden.line("9/command/prune", Command::Act(prune));
    let progress = BulkProgress {
        needed: 0,
        tasks: 1,
        spared: 2,
        next_after_seq: 300,
    };
    golden.line("9/outcome/pruned", Outcome::Pruned(progress));
}

/// Leaves a group with limits and a timed pause.
fn groups(golden: &mut Golden, world: &mut World) {
    let limits = v1::GroupSettings {
        max_concurrency: 2,
        rate_limit: 300,
        rate_period_ms: 60_000,
    };
    let group = |change| SettingsChange::Group("g".into(), change);
    for (what, change) in [
        ("reset-groups", SettingsChange::ResetGroups),
        ("resume-group", group(GroupChange::Resume)),
        ("limit-group", group(GroupChange::Limits(Encoded(limits)))),
        (
            "pause-group",
            group(GroupChange::Pause { duration_ms: 300 }),
        ),
    ] {
        let command = Command::ConfigureQueue(ConfigureQueue {
            namespace: name("ns"),
            queue: name("q"),
            change,
        });
        golden.line(&format!("9/command/{what}"), command.clone());
        world.one(command);
    }
    let paused = v1::Group {
        paused: true,
        ..Default::default()
    };
    golden.line(
        "9/outcome/group",
        Outcome::Group(Ok(Box::new(Encoded(paused)))),
    );
    golden.line("9/pauses", [Pause::None, Pause::UntilResumed]);
    golden.line("9/parts", [Part::GroupWindows, Part::GroupOverrides]);
}

fn releases(golden: &mut Golden) {
    for (what, action) in [
        (
            "release-and-pause",
            SettleAction::PauseGroup { delay_ms: 300 },
        ),
        (
            "release-unhandled",
            SettleAction::Unhandled { delay_ms: 300 },
        ),
    ] {
        let settle = Command::Settle(vec![Settle {
            lease: lease(),
            action,
        }]);
        golden.line(&format!("9/command/{what}"), settle);
    }
    let unhandled = Unhandled {
        waited_s: 300,
        has_started: true,
    };
    golden.line("9/settle-kind/unhandled", SettleKind::Unhandled(unhandled));
}

fn access(golden: &mut Golden) {
    let user = Caller::User {
        name: "u".into(),
        groups: vec!["g".into()],
    };
    golden.line("9/caller/user", user);
    let rules = vec![AccessRule {
        to: vec![Caller::Group("g".into())],
        may: vec![Permission::Monitor],
        queues: None,
        keys: None,
        namespaces: vec![Pattern::exact("ns"), Pattern::prefix("team-")],
    }];
    let row = AccessRow {
        access: AccessPolicy { rules },
        oidc: Some(OidcProvider {
            issuer: "i".into(),
            audience: "a".into(),
            extra_audiences: Vec::new(),
            ca_bundle: Some("c".into()),
            username_claim: "u".into(),
            groups_claim: "g".into(),
        }),
        ..AccessRow::default()
    };
    golden.line("9/command/access", Command::SetAccess(Some(Box::new(row))));
}
