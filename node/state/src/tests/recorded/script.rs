//! Commands for the cases that random ones rarely reach. They have a namespace of their own.

use taskstore_proto::v1;

use super::*;
use crate::commands::{ConfigureQueue, GroupChange, SettingsChange};
use crate::model::{Budget, ByResource, Encoded, Quotas};
use crate::query::Selection;
use crate::testing::records::{delete, put, write};

/// Must run before the random commands have used up the queues and namespaces.
pub fn setup() -> Command {
    let tasks = [("parent", ""), ("child", "parent")].map(|(id, parent)| {
        let fields = v1::NewTask {
            parent: parent.into(),
            // Without a group, the retry would need no space.
            group: id.into(),
            ..Default::default()
        };
        creation(id, fields)
    });
    Command::CreateTasks(create_of("q", tasks.into()))
}

/// The commands of consecutive entries, or `None` after the last.
pub fn entry(step: u32, world: &World) -> Option<Vec<Command>> {
    Some(match step {
        0 => fill(),
        1 => overflow(Token::new(1, world.index)),
        2 => start_chains(world.wall_time_ms),
        3 => vec![act_on_all(Action::Cancel)],
        4..8 => vec![act_on_all(Action::Delete)],
        8 => fill_with_groups(),
        9 => vec![configure(SettingsChange::ResetGroups); 2],
        _ => return None,
    })
}

fn act_on_all(action: Action) -> Command {
    let all = TaskFilter::new(name("q"), Selection::default());
    Command::Act(action_of(Target::Filter(all), action))
}

fn configure(change: SettingsChange) -> Command {
    Command::ConfigureQueue(ConfigureQueue {
        namespace: name("ns"),
        queue: name("q"),
        change,
    })
}

fn create(id: &str, fields: v1::NewTask) -> Command {
    Command::CreateTasks(create_of("q", vec![creation(id, fields)]))
}

fn budgets(bytes: u64) -> Command {
    Command::SetBudgets(ByResource::from_fn(|_| Budget {
        bytes,
        member_id: 1,
    }))
}

/// Writes a large record, and then claims the child in a full store, which evicts tombstones.
fn fill() -> Vec<Command> {
    let send = |id, effects| Command::Write(write(id, Vec::new(), effects));
    let keys = || (0..20).map(|key: u32| key.to_string());
    vec![
        budgets(1 << 20),
        Command::SetQuotas(Quotas::default()),
        send("large", vec![put("0", &"v".repeat(257 << 10))]),
        send("put", keys().map(|key| put(&key, "")).collect()),
        send("delete", keys().map(|key| delete(&key)).collect()),
        budgets(1_000),
        Command::Claim(claim_of(&["q"], "full", 1)),
    ]
}

/// Neither the child's result nor its retry fits. `token` is that of the entry with `fill`.
fn overflow(token: Token) -> Vec<Command> {
    let result = "r".repeat(2_000).into();
    let cancelled = TaskFilter::new(name("q"), Selection::of_states([TaskState::Cancelled]));
    vec![
        Command::Settle(vec![Settle {
            lease: lease_of("child", token),
            action: SettleAction::Complete { result },
        }]),
        Command::Act(action_of(Target::Ids(vec![id("child")]), Action::Cancel)),
        Command::Act(action_of(Target::Filter(cancelled), Action::Run)),
    ]
}

/// The first steps lose their leases in the next entry, which may stop only two of the three chains.
fn start_chains(now_ms: u64) -> Vec<Command> {
    let steps = (0..36).map(|step| {
        let parent = if step % 12 == 0 {
            String::new()
        } else {
            format!("s{}", step - 1)
        };
        creation(
            &format!("s{step}"),
            v1::NewTask {
                parent,
                needs_success: true,
                ..Default::default()
            },
        )
    });
    let settings = v1::QueueSettings {
        max_lease_expirations: 1,
        group_rate_limit: 1,
        ..Default::default()
    };
    vec![
        budgets(1 << 20),
        configure(SettingsChange::Settings(Encoded(settings))),
        Command::CreateTasks(create_of("q", steps.collect())),
        Command::Claim(Claim {
            lease_ms: 1,
            ..claim_of(&["q"], "chains", 9)
        }),
        create(
            "expiring",
            v1::NewTask {
                expires_ms: now_ms + 1,
                ..Default::default()
            },
        ),
    ]
}

/// Rate limit windows take most of the full namespace, and then paused groups do.
fn fill_with_groups() -> Vec<Command> {
    let groups = |count: u32| (0..count).map(|number| format!("g{number}"));
    let quota = v1::Quota {
        namespaces: vec!["ns".into()],
        memory_bytes: 25_000,
        storage_bytes: 0,
    };
    // The quota leaves room to store the rejection, which the state hash then covers.
    let rejected = |id| {
        [
            Command::SetQuotas(Quotas::parse(std::slice::from_ref(&quota)).expect("valid")),
            Command::Write(write(id, Vec::new(), vec![put("0", &"v".repeat(20_000))])),
            Command::SetQuotas(Quotas::default()),
        ]
    };
    let task = |group: String| {
        create(
            &group.clone(),
            v1::NewTask {
                group,
                ..Default::default()
            },
        )
    };
    let pause = |group: String| {
        configure(SettingsChange::Group(
            group.into(),
            GroupChange::Pause { duration_ms: 0 },
        ))
    };
    groups(15)
        .map(task)
        .chain([
            Command::Claim(claim_of(&["q"], "groups", 15)),
            act_on_all(Action::Delete),
        ])
        .chain(rejected("windows"))
        .chain(groups(30).map(pause))
        .chain(rejected("pauses"))
        .collect()
}
