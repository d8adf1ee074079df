//! Commands for the cases that random ones rarely reach. They have a namespace of their own.

use taskstore_proto::v1;

use super::*;
use crate::model::{Budget, ByResource, Quotas};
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

fn budgets(bytes: u64) -> Command {
    Command::SetBudgets(ByResource::from_fn(|_| Budget {
        bytes,
        member_id: 1,
    }))
}

/// Writes a large record, and then claims the child in a full store, which evicts tombstones.
pub fn fill() -> Vec<Command> {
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
pub fn overflow(token: Token) -> Vec<Command> {
    let result = "r".repeat(2_000).into();
    let cancelled = TaskFilter::new(name("q"), Selection::of_states([TaskState::Cancelled]));
    vec![
        Command::Settle(vec![Settle {
            lease: lease_of("child", token),
            action: SettleAction::Complete { result },
        }]),
        Command::Act(action_of(Target::Ids(vec![id("child")]), Action::Cancel)),
        Command::Act(action_of(Target::Filter(cancelled), Action::Run)),
        budgets(100_000),
    ]
}
