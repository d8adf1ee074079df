//! Random tasks and workflows that the server would accept, in every format of the create command.

use taskstore_proto::v1;

use super::commands::Draw;
use super::topics::Topic::*;
use crate::commands::{Command, Effect};
use crate::model::{CreateEffect, CreateTasks, Creation, Feature, TaskOptions, TaskState};
use crate::testing::START_MS;

/// Which options a format of the create command can hold.
#[derive(Clone, Copy)]
pub(super) enum Format {
    Unique,
    Linked,
    Message,
}

impl Draw<'_> {
    /// `earlier` are the tasks of the same command.
    pub fn message(&self, earlier: &[v1::NewTask]) -> v1::NewTask {
        let now_ms = self.world.wall_time_ms;
        let id = self.common_id().to_string();
        let unique_key = self.option(UniqueKeys, &["", "", "k", "k", "l"]);
        let has_key = || !unique_key.is_empty() && self.coin();
        let pending = || self.row(|row| row.state() == TaskState::Pending);
        let parent = match self.option(Parents, &[0, 0, 1, 1, 1, 2, 3]) {
            0 => None,
            1 => self.any(earlier).map(|task| task.id.clone()),
            2 => pending().map(|row| row.id.to_string()),
            _ => Some(self.known_id().to_string()),
        };
        let starts = [0, 0, 0, now_ms - 50, now_ms + 900, START_MS];
        let not_before_ms = self.option(Delays, &starts);
        let expirations = [
            0,
            0,
            0,
            0,
            now_ms - 1,
            now_ms,
            now_ms + 1_000,
            now_ms + 4_000,
        ];
        let expires_ms = self.option(Expiration, &expirations);
        let needs_success = self.option(Workflows, &[false, true]);
        let has_details = self.is_at(Feature::TaskDetails);
        let if_details = |text: &str| String::from(if has_details { text } else { "" });
        let fewest_attempts = u32::from(!self.is_at(Feature::DefaultAttemptsInApply));
        let cleanup = !needs_success && self.option(FanOut, &[false, true]);
        let has_rules = self.is_at(Feature::WorkflowRules);
        let parent = parent.filter(|it| *it != id).unwrap_or_default();
        v1::NewTask {
            always: has_rules && !cleanup && !needs_success && self.option(Parents, &[false, true]),
            held: has_rules && !parent.is_empty() && not_before_ms > now_ms && self.coin(),
            kind: self.option(Searches, &["", "k"]).into(),
            payload: self.one_of(&["xy", "xy", "xy", "xy", "xyz", ""]).into(),
            content_type: self.option(Searches, &["", "text/plain"]).into(),
            priority: self.or_extreme(self.option(Priorities, &[1, 1, 0, 2]), &[9]),
            not_before_ms,
            delay_ms: self.option(Updates, &[0, not_before_ms.saturating_sub(now_ms)]),
            lease_ms: self.or_extreme(1_000, &[0, 100, 86_400_000]),
            max_attempts: self.or_extreme(self.one_of(&[2, 2, 1]), &[fewest_attempts, 1_000]),
            unique_key: unique_key.into(),
            unique_running: has_key(),
            replace: has_key(),
            group: self.group().into(),
            parent,
            labels: self.labels(),
            timeout_ms: self.option(Timeouts, &[0, 0, 600, 1_800]),
            expires_ms: if expires_ms < not_before_ms {
                0
            } else {
                expires_ms
            },
            needs_success,
            cleanup,
            waits_with: String::new(),
            traceparent: if_details(self.option(Searches, &["", "00-1-2-01"])),
            tracestate: if_details(self.option(Searches, &["", "a=b"])),
            id,
        }
    }

    pub fn labels(&self) -> Vec<String> {
        let label = self.option(Searches, &[None, None, Some("a"), Some("b")]);
        let label = label.filter(|_| self.is_at(Feature::TaskDetails));
        Vec::from_iter(label.map(String::from))
    }

    pub fn plain_create(&self) -> Command {
        Command::Create(self.batch(Format::Unique).with(|new| new.task))
    }

    pub fn unique_create(&self) -> Command {
        Command::CreateUnique(self.batch(Format::Unique))
    }

    pub fn linked_create(&self) -> Command {
        Command::CreateLinked(self.batch(Format::Linked))
    }

    pub fn create(&self) -> Command {
        Command::CreateTasks(self.batch(Format::Message))
    }

    fn batch(&self, format: Format) -> CreateTasks {
        let mut tasks = Vec::new();
        for _ in 0..self.one_of(&[1, 2, 3]) {
            tasks.push(self.message(&tasks));
        }
        self.in_queue(tasks.into_iter().map(|task| creation(task, format)))
    }

    pub fn in_queue(&self, tasks: impl IntoIterator<Item = Creation>) -> CreateTasks {
        CreateTasks {
            namespace: self.namespace.clone(),
            queue: self.queue(),
            tasks: tasks.into_iter().collect(),
        }
    }

    /// A chain, a fan-in or a mix of both.
    pub fn workflow(&self) -> Command {
        Command::CreateTasks(self.in_queue(self.steps(false).into_iter().map(Creation::new)))
    }

    /// A workflow across queues, whose steps may share children.
    pub fn fan_out(&self) -> Command {
        let create = |task| {
            Effect::CreateTask(CreateEffect {
                queue: self.queue(),
                new: Creation::new(task),
            })
        };
        self.write(
            Vec::new(),
            self.steps(true).into_iter().map(create).collect(),
        )
    }

    fn steps(&self, may_share: bool) -> Vec<v1::NewTask> {
        let mut steps = Vec::<v1::NewTask>::new();
        for step in 0..2 + self.below(if may_share { 5 } else { 3 }) {
            let owners = || steps.iter().filter(|it| it.waits_with.is_empty());
            let parent = match self.coin() {
                true => owners().next_back(),
                false => self.any(owners()),
            };
            let parent = parent.map_or("", |it| &it.id);
            let has_children = |id: &str| id == parent || steps.iter().any(|it| it.parent == id);
            let named = self.any(owners().filter(|it| may_share && !has_children(&it.id)));
            let named = named.filter(|_| self.percent(70));
            let cleanup = self.option(FanOut, &[false, false, true]);
            let needs_success = !cleanup && self.percent(85);
            steps.push(v1::NewTask {
                id: format!("w{}-{step}", self.unique),
                parent: parent.into(),
                waits_with: named.map(|it| it.id.clone()).unwrap_or_default(),
                cleanup,
                needs_success,
                always: !cleanup && !needs_success && self.is_at(Feature::WorkflowRules),
                ..self.unlinked_message()
            });
        }
        steps
    }

    /// Has neither a unique key nor a parent.
    pub fn unlinked_message(&self) -> v1::NewTask {
        v1::NewTask {
            unique_key: String::new(),
            unique_running: false,
            replace: false,
            parent: String::new(),
            held: false,
            ..self.message(&[])
        }
    }
}

/// Leaves out what the format cannot hold.
pub(super) fn creation(message: v1::NewTask, format: Format) -> Creation {
    let new = Creation::new(message);
    let TaskOptions { unique, links, .. } = new.options.clone();
    let options = match format {
        Format::Unique => unique.into(),
        Format::Linked => (unique, links).into(),
        Format::Message => return new,
    };
    (new.task, options).into()
}
