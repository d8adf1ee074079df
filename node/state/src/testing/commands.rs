//! Builds commands and their parts, in the namespace `ns`.

use taskstore_proto::v1;

use super::{id, name, with_options};
use crate::commands::{
    Action, Command, ConfigureQueue, Effect, GroupChange, Lease, SettingsChange, SettleAction,
    SettleTask, Target, TaskAction,
};
use crate::model::{
    Budget, ByResource, CreateEffect, CreateTasks, Creation, Encoded, NewTask, TaskOptions, Token,
    UniqueKey,
};

pub fn create_of(queue: &str, tasks: Vec<Creation>) -> CreateTasks {
    CreateTasks {
        namespace: name("ns"),
        queue: name(queue),
        tasks,
    }
}

pub fn configure_of(queue: &str, settings: v1::QueueSettings) -> ConfigureQueue {
    ConfigureQueue {
        namespace: name("ns"),
        queue: name(queue),
        change: SettingsChange::Settings(Encoded(settings)),
    }
}

pub fn action_of(target: Target, action: Action) -> TaskAction {
    TaskAction {
        namespace: name("ns"),
        target,
        action,
        seen: None,
    }
}

pub fn lease_of(text: &str, token: Token) -> Lease {
    Lease {
        namespace: name("ns"),
        id: id(text),
        token,
    }
}

pub fn retry_after(error: &str, delay_ms: u64) -> SettleAction {
    SettleAction::Fail {
        error: error.into(),
        retry_after_ms: Some(delay_ms),
        discard: false,
    }
}

/// A key that the task holds while it waits.
pub fn unique_key(key: &str) -> UniqueKey {
    UniqueKey {
        key: key.into(),
        running: false,
        replace: false,
    }
}

/// A key that the task also holds while it runs.
pub fn unique_while_running(key: &str) -> UniqueKey {
    UniqueKey {
        running: true,
        ..unique_key(key)
    }
}

pub fn create_effect(queue: &str, task: NewTask, options: TaskOptions) -> Effect {
    Effect::CreateTask(CreateEffect {
        queue: name(queue),
        new: with_options(task, options),
    })
}

pub fn settle_effect(text: &str, token: Token, action: SettleAction) -> Effect {
    Effect::Settle(SettleTask {
        id: id(text),
        token,
        action,
    })
}

pub fn group_change_of(queue: &str, group: &str, change: GroupChange) -> ConfigureQueue {
    ConfigureQueue {
        namespace: name("ns"),
        queue: name(queue),
        change: SettingsChange::Group(group.into(), change),
    }
}

pub fn budgets(memory: u64, storage: u64) -> Command {
    let budget = |bytes| Budget {
        bytes,
        member_id: 1,
    };
    Command::SetBudgets(ByResource {
        memory: budget(memory),
        storage: budget(storage),
    })
}
