//! Chooses the commands of an entry. They aim at the rows that the state has, so that most of them take effect.

use std::ops::Deref;

use super::choices::{Choices, any_variant};
use super::topics::Topic::{self, *};
use super::topics::Topics;
use crate::State;
use crate::commands::{Command, ConfigureQueue, SettingsChange, WithCaller};
use crate::model::{Encoded, Feature, Level, Name, TaskId, TaskRow, TaskState};
use crate::testing::{World, id, name};

pub const QUEUES: [&str; 2] = ["p", "q"];
/// Few ids, so that creates often meet an existing task.
const IDS: usize = 12;
/// Beyond this many tasks, creates become rare. A small state is quick to check, and its tasks get further.
const TASKS_CROWDED: usize = 16;

/// Has no state of its own, so any entry can be left out of a failing run.
#[derive(Debug, Clone, Copy)]
pub struct Generator {
    pub topics: Topics,
    /// The namespace of most commands.
    pub home: &'static str,
}

/// What decides one command.
pub(super) struct Draw<'a> {
    choices: &'a Choices,
    topics: Topics,
    pub world: &'a World,
    pub state: &'a State,
    pub namespace: Name,
    /// Differs from that of every other command.
    pub unique: String,
}

impl Generator {
    /// Gives a new store budgets and queue settings, as far as the topics include them.
    pub fn setup(self, choices: &Choices, world: &World) -> Vec<Command> {
        let draw = self.draw(choices, world, 0);
        let configure = |queue| {
            Command::ConfigureQueue(ConfigureQueue {
                namespace: name(self.home),
                queue: name(queue),
                change: SettingsChange::Settings(Encoded(draw.settings())),
            })
        };
        let budgets = draw.has(Budgets).then(|| draw.budgets());
        let settings = QUEUES.into_iter().filter(|_| draw.has_settings());
        budgets.into_iter().chain(settings.map(configure)).collect()
    }

    /// Advances the world's clocks, and returns the commands of its next entry.
    pub fn entry(self, choices: &Choices, world: &mut World) -> Vec<Command> {
        let is_crowded = world.state.tables().tasks.len() > TASKS_CROWDED;
        let passed_ms = choices.weighted(&[
            (24, 0),
            (10, 1 + choices.below(64) as u64 * 10),
            (8, 1_000),
            (4, 4_000),
            (1 + usize::from(is_crowded), 50_000),
        ]);
        world.lease_time_ms += passed_ms;
        world.wall_time_ms += passed_ms;
        if self.topics.has(ClockJumps) && choices.percent(10) {
            let jump_ms = choices.one_of(&[-30_000, -1_500, -1, 900, 3_000, 60_000]);
            world.wall_time_ms = world.wall_time_ms.saturating_add_signed(jump_ms);
        }
        let positions = 0..choices.one_of(&[1, 1, 2, 3]);
        let commands = positions.map(|position| self.command(choices, world, position));
        commands.collect()
    }

    pub fn command(self, choices: &Choices, world: &World, position: usize) -> Command {
        self.draw(choices, world, position).command(true)
    }

    fn draw<'a>(self, choices: &'a Choices, world: &'a World, position: usize) -> Draw<'a> {
        let namespace = match self.topics.has(Namespaces) && choices.percent(30) {
            true => format!("x{}", choices.below(8)),
            false => self.home.into(),
        };
        Draw {
            choices,
            topics: self.topics.at(world.state.feature_level()),
            world,
            state: &world.state,
            namespace: name(&namespace),
            unique: format!("{}-{position}", world.index),
        }
    }
}

impl Draw<'_> {
    fn command(&self, may_have_caller: bool) -> Command {
        let is_crowded = self.rows().count() > TASKS_CROWDED;
        let creates = |weight: usize| if is_crowded { weight / 6 } else { weight };
        let has_any = |state| self.rows().any(|row| row.state() == state);
        let claims = if has_any(TaskState::Available) { 40 } else { 4 };
        let settles = if has_any(TaskState::Running) { 50 } else { 10 };
        let legacy = |is_current| if is_current { 24 } else { 1 };
        let (has_details, has_links) =
            (self.is_at(Feature::TaskDetails), self.is_at(Feature::Links));
        let is_upgradable = self.state.feature_level() < Level::LATEST;
        let takeovers = self.weight(Takeover, 1).max(self.weight(Splits, 2));
        any_variant!(self, Command {
            Command::Tick, 6 => Command::Tick,
            Command::Create(_), creates(legacy(!has_details)) => self.plain_create(),
            Command::CreateUnique(_), self.weight(UniqueKeys, creates(legacy(!has_details))) => self.unique_create(),
            Command::CreateLinked(_), usize::from(has_links && (self.has(Groups) || self.has(Parents))) * creates(legacy(!has_details)) => self.linked_create(),
            Command::CreateTasks(_), usize::from(has_details) * creates(18) => self.create(),
            Command::CreateTasks(_), self.weight(Workflows, creates(10)) => self.workflow(),
            Command::Claim(_), claims => Command::Claim(self.claim()),
            Command::Settle(_), settles => Command::Settle(self.some(3, || self.settle())),
            Command::Extend(_), self.weight(Extends, 6) => Command::Extend(self.extend()),
            Command::Report(..), self.weight(Progress, 6) => Command::Report(self.extend(), self.text("step")),
            Command::Act(_), self.weight(Actions, 16) + self.weight(BulkActions, 6) => Command::Act(self.action()),
            Command::Write(_), self.weight(FanOut, creates(10)) => self.fan_out(),
            Command::Write(_), self.weight(Successors, 8) => self.successor(),
            Command::Write(_), self.weight(Records, 30) + self.weight(MostlyRecords, 300) + self.weight(Transactions, 16) => self.transaction(),
            Command::ConfigureQueue(_), 4 * usize::from(self.has_settings()) + self.weight(GroupOverrides, 6) => Command::ConfigureQueue(self.configure()),
            Command::Schedule(_), self.weight(Schedules, 14) => Command::Schedule(self.schedule_change()),
            Command::ReserveMembers(_), self.weight(Members, 3) => self.reserve_members(),
            Command::SetLevel(_), self.weight(Upgrades, 3 * usize::from(is_upgradable)) => self.raise_level(),
            Command::SetAccess(_), self.weight(Access, 5) => Command::SetAccess(self.access()),
            Command::WithCaller(_), self.weight(Access, 50 * usize::from(may_have_caller)) => Command::WithCaller(WithCaller {
                by: self.caller(),
                command: Box::new(self.command(false)),
            }),
            Command::SetTakeover(_), 3 * takeovers => self.set_takeover(),
            Command::Drain(_), 2 * takeovers => self.drain(),
            Command::DeleteNamespace(_), self.weight(Splits, 4) => Command::DeleteNamespace(self.namespace.clone()),
            Command::Evict(_), self.weight(LegacyEviction, 3) => self.evict(),
            Command::SetBudgets(_), self.weight(Budgets, 1) + self.weight(Shortages, 4) => self.budgets(),
            Command::SetQuotas(_), self.weight(Shortages, 2) => self.quotas(),
            Command::LosePayloads(_), self.weight(LostPayloads, 5) => Command::LosePayloads(self.some(2, || self.seq())),
        })
    }

    pub fn has(&self, topic: Topic) -> bool {
        self.topics.has(topic)
    }

    pub fn is_at(&self, feature: Feature) -> bool {
        self.state.feature_level().has(feature)
    }

    pub fn weight(&self, topic: Topic, weight: usize) -> usize {
        usize::from(self.has(topic)) * weight
    }

    /// One of the values if the run has the topic, and the default otherwise.
    pub fn option<T: Clone + Default>(&self, topic: Topic, values: &[T]) -> T {
        match self.has(topic) {
            true => self.one_of(values),
            false => T::default(),
        }
    }

    /// Now and then replaces a value by an extreme one.
    pub fn or_extreme<T: Clone>(&self, usual: T, extremes: &[T]) -> T {
        match self.has(Extremes) && self.percent(15) {
            true => self.one_of(extremes),
            false => usual,
        }
    }

    /// A result, an error or progress.
    pub fn text(&self, usual: &str) -> String {
        match self.option(LargeTexts, &[0, 0, 60, 1_500]) {
            0 => self.or_extreme(usual, &[""]).into(),
            characters => "é".repeat(characters),
        }
    }

    pub fn queue(&self) -> Name {
        match self.has(Namespaces) && self.percent(15) {
            true => name(&format!("x{}", self.below(8))),
            false => name(QUEUES[usize::from(self.percent(30))]),
        }
    }

    pub fn group(&self) -> &'static str {
        self.option(Groups, &["", "g", "g", "h"])
    }

    /// The tasks of the namespace.
    pub fn rows(&self) -> impl Iterator<Item = &TaskRow> {
        let (index, tasks) = (&self.state.index, &self.state.tables.tasks);
        let namespace = index.namespace(&self.namespace);
        let rows = tasks.values().map(|row| &**row);
        rows.filter(move |row| Some(index.queues[row.queue].namespace) == namespace)
    }

    /// Chooses a state first, so that tasks in a rare state get their share.
    pub fn row(&self, is_wanted: impl Fn(&TaskRow) -> bool) -> Option<&TaskRow> {
        let rows = Vec::from_iter(self.rows().filter(|row| is_wanted(row)));
        let states = TaskState::ALL.into_iter();
        let state = self.any(states.filter(|it| rows.iter().any(|row| row.state() == *it)))?;
        self.any(rows.into_iter().filter(|row| row.state() == state))
    }

    /// A task may or may not have it.
    pub fn common_id(&self) -> TaskId {
        id(&format!("t{}", self.below(IDS)))
    }

    /// Usually that of an existing task.
    pub fn known_id(&self) -> TaskId {
        let row = self.row(|_| true).filter(|_| self.percent(95));
        row.map_or_else(|| self.common_id(), |row| row.id.clone())
    }

    fn seq(&self) -> u64 {
        self.row(|_| true).map_or(0, |row| row.seq.0)
    }
}

impl Deref for Draw<'_> {
    type Target = Choices;

    fn deref(&self) -> &Choices {
        self.choices
    }
}
