//! Turns a small command into a large one, or into many: it repeats the parts that have a copied name, and inflates
//! texts. Each command grows along one dimension, so the input is proportional to the size.

use std::cell::Cell;

use prost::Message;
use taskstore_proto::v1;

use super::names::{Fate, Kind, Names};
use crate::State;
use crate::commands::{
    Command, Condition, Effect, HeldLease, Lease, ScheduleChange, SettingsChange, SettleAction,
    Target,
};
use crate::model::{CreateTasks, Creation, Key, Name, Resource, TaskId, Token};
use limits::{CLAIM_BYTES_MAX, COMPLETE_RESULT_BYTES_MAX, PUT_VALUE_BYTES_MAX};

/// At the largest size, a text reaches the limit of a record's value.
const TEXT_BYTES_PER_SIZE: usize = 1 << 10;

/// How the lists in a command grow.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Items {
    /// The command is repeated instead.
    Single,
    /// All copies of one item, and then those of the next.
    Grouped,
    Interleaved,
}

/// One copy of a command, or of an item.
#[derive(Clone)]
pub(super) struct Amplifier<'a> {
    pub names: &'a Names,
    /// Supplies the current lease tokens and revisions.
    pub state: &'a State,
    pub size: usize,
    pub number: usize,
    pub items: Items,
    /// Whether items without a copied name are repeated too.
    pub repeats_all: bool,
    /// Only for a part that is not repeated.
    pub inflates: bool,
    /// Set once the part turns out to have a copied name.
    pub has_copies: Cell<bool>,
}

impl Amplifier<'_> {
    pub fn command(&self, command: &mut Command) {
        match command {
            Command::CreateTasks(create) => self.create(create),
            Command::Claim(claim) => {
                self.name(Kind::Namespace, &mut claim.namespace);
                self.list(&mut claim.queues, |it, queue| it.name(Kind::Queue, queue));
                claim.claim_id = self.text(Kind::ClaimId, &claim.claim_id);
                claim.worker = self.text(Kind::Worker, &claim.worker);
                if self.items != Items::Single {
                    claim.max_tasks = self.size as u32;
                    claim.max_bytes = CLAIM_BYTES_MAX;
                }
            }
            Command::Settle(settles) => self.list(settles, |it, settle| {
                it.lease(&mut settle.lease);
                it.settle_action(&mut settle.action);
            }),
            Command::Extend(extend) | Command::Report(extend, _) => self.lease(&mut extend.lease),
            Command::Act(act) => {
                self.name(Kind::Namespace, &mut act.namespace);
                act.seen = None;
                match &mut act.target {
                    Target::Ids(ids) => self.list(ids, |it, id| it.id(id)),
                    Target::Filter(filter) => self.name(Kind::Queue, &mut filter.queue),
                    Target::Found(filter, found) => {
                        self.name(Kind::Queue, &mut filter.queue);
                        *found = Vec::from_iter(1..=self.state.tables.meta.last_seq);
                    }
                    Target::Workflow(id) => self.id(id),
                }
            }
            Command::Write(write) => {
                self.name(Kind::Namespace, &mut write.namespace);
                write.request_id = format!("{}.{}", write.request_id, self.number);
                let namespace = &write.namespace;
                self.list(&mut write.conditions, |it, one| {
                    it.condition(namespace, one)
                });
                self.list(&mut write.effects, |it, one| it.effect(namespace, one));
            }
            Command::ConfigureQueue(configure) => {
                self.name(Kind::Namespace, &mut configure.namespace);
                self.name(Kind::Queue, &mut configure.queue);
                if let SettingsChange::Group(group, _) = &mut configure.change {
                    *group = self.text(Kind::Group, group).into();
                }
            }
            Command::Schedule(change) => self.schedule(change),
            Command::WithCaller(inner) => self.command(&mut inner.command),
            Command::DeleteNamespace(namespace) => self.name(Kind::Namespace, namespace),
            Command::SetBudgets(budgets) => {
                for resource in Resource::ALL {
                    budgets[resource].bytes *= self.size as u64;
                }
            }
            Command::LosePayloads(seqs) if self.items != Items::Single => {
                *seqs = Vec::from_iter(1..=self.state.tables.meta.last_seq);
            }
            // These have no names, or are formats that no leader proposes any more.
            Command::Tick
            | Command::Create(_)
            | Command::CreateUnique(_)
            | Command::CreateLinked(_)
            | Command::ReserveMembers(_)
            | Command::SetLevel(_)
            | Command::SetAccess(_)
            | Command::SetTakeover(_)
            | Command::Drain(_)
            | Command::Evict(_)
            | Command::SetQuotas(_)
            | Command::LosePayloads(_) => {}
        }
    }

    /// Returns the copies of a part. There is one, unless it has a copied name or all parts are repeated.
    pub fn copies<T: Clone>(&self, part: &T, amplify: impl Fn(&Self, &mut T)) -> Vec<T> {
        let copy = |number, inflates| {
            let (mut part, has_copies) = (part.clone(), Cell::new(false));
            let amplifier = Amplifier {
                number,
                inflates,
                has_copies,
                items: Items::Single,
                ..*self
            };
            amplify(&amplifier, &mut part);
            (part, amplifier.has_copies.get())
        };
        match self.repeats_all || copy(0, false).1 {
            true => Vec::from_iter((0..self.size).map(|number| copy(number, false).0)),
            false => vec![copy(0, self.inflates).0],
        }
    }

    fn list<T: Clone>(&self, list: &mut Vec<T>, amplify: impl Fn(&Self, &mut T)) {
        let copies = |list: &[T]| Vec::from_iter(list.iter().map(|it| self.copies(it, &amplify)));
        match self.items {
            Items::Single => list.iter_mut().for_each(|item| amplify(self, item)),
            Items::Grouped => *list = copies(list).concat(),
            Items::Interleaved => *list = interleaved(copies(list)),
        }
    }

    fn text(&self, kind: Kind, name: &str) -> String {
        match self.names.fate(kind, name) {
            _ if name.is_empty() => String::new(),
            Fate::Kept => name.into(),
            Fate::Merged => "one".into(),
            Fate::Copied | Fate::Chained => {
                self.has_copies.set(true);
                format!("{name}.{}", self.number)
            }
        }
    }

    fn name(&self, kind: Kind, name: &mut Name) {
        *name = Name::unchecked(&self.text(kind, name.as_str()));
    }

    fn id(&self, id: &mut TaskId) {
        *id = TaskId::unchecked(&self.text(Kind::Task, &id.to_text()));
    }

    fn key(&self, key: &mut Key) {
        *key = Key::unchecked(&self.text(Kind::Record, key.as_str()));
    }

    fn inflate(&self, text: &mut bytes::Bytes, bytes_max: usize) {
        if self.inflates {
            *text = vec![b'0'; bytes_max.min(self.size * TEXT_BYTES_PER_SIZE)].into();
        }
    }

    fn create(&self, create: &mut CreateTasks) {
        self.name(Kind::Namespace, &mut create.namespace);
        self.name(Kind::Queue, &mut create.queue);
        self.list(&mut create.tasks, Self::creation);
    }

    fn creation(&self, new: &mut Creation) {
        let Some(message) = new.message.clone() else {
            return;
        };
        let mut task = v1::NewTask::decode(message).expect("a generated message");
        let is_chained =
            |id: &str| !id.is_empty() && self.names.fate(Kind::Task, id) == Fate::Chained;
        task.parent = match self.number.checked_sub(1) {
            Some(previous) if is_chained(&task.id) && task.waits_with.is_empty() => {
                format!("{}.{previous}", task.id)
            }
            _ if is_chained(&task.parent) => format!("{}.{}", task.parent, self.size - 1),
            _ => self.text(Kind::Task, &task.parent),
        };
        task.id = self.text(Kind::Task, &task.id);
        task.waits_with = self.text(Kind::Task, &task.waits_with);
        task.group = self.text(Kind::Group, &task.group);
        task.unique_key = self.text(Kind::UniqueKey, &task.unique_key);
        *new = Creation::new(task);
    }

    fn lease(&self, lease: &mut Lease) {
        self.name(Kind::Namespace, &mut lease.namespace);
        self.task_lease(&lease.namespace, &mut lease.id, &mut lease.token);
    }

    fn task_lease(&self, namespace: &Name, id: &mut TaskId, token: &mut Token) {
        self.id(id);
        let row = self.state.task(namespace, id);
        *token = Token(row.map_or(0, |row| row.history().token));
    }

    fn record_lease(&self, namespace: &Name, key: &mut Key, token: &mut Token) {
        self.key(key);
        let record = self.state.record(namespace, key);
        *token = Token(record.map_or(0, |it| it.lease_token));
    }

    fn held(&self, namespace: &Name, held: &mut HeldLease) {
        match held {
            HeldLease::Task { id, token } => self.task_lease(namespace, id, token),
            HeldLease::Record { key, token } => self.record_lease(namespace, key, token),
        }
    }

    fn settle_action(&self, action: &mut SettleAction) {
        if let SettleAction::Complete { result } = action {
            self.inflate(result, COMPLETE_RESULT_BYTES_MAX);
        }
    }

    fn condition(&self, namespace: &Name, condition: &mut Condition) {
        match condition {
            Condition::Record { key, revision } => {
                self.key(key);
                let record = self.state.record(namespace, key);
                *revision = record.filter(|_| *revision > 0).map_or(0, |it| it.revision);
            }
            Condition::Lease(held) => self.held(namespace, held),
        }
    }

    fn effect(&self, namespace: &Name, effect: &mut Effect) {
        match effect {
            Effect::Put(put) => {
                self.key(&mut put.key);
                self.inflate(&mut put.value, PUT_VALUE_BYTES_MAX);
            }
            Effect::Delete(delete) => self.key(&mut delete.key),
            Effect::Add(add) => self.key(&mut add.key),
            Effect::Acquire(acquire) => self.key(&mut acquire.key),
            Effect::Release(it) => self.record_lease(namespace, &mut it.key, &mut it.token),
            Effect::Extend(extend) => self.held(namespace, &mut extend.held),
            Effect::Settle(it) => {
                self.task_lease(namespace, &mut it.id, &mut it.token);
                self.settle_action(&mut it.action);
            }
            Effect::Progress(it) => self.task_lease(namespace, &mut it.id, &mut it.token),
            Effect::CreateTask(create) => {
                self.name(Kind::Queue, &mut create.queue);
                self.creation(&mut create.new);
            }
            Effect::Create(_) | Effect::CreateLinked(_) => {}
        }
    }

    fn schedule(&self, change: &mut ScheduleChange) {
        let rename = |namespace: &mut Name, name: &mut Name| {
            self.name(Kind::Namespace, namespace);
            self.name(Kind::Schedule, name);
        };
        match change {
            ScheduleChange::Set(set) | ScheduleChange::Redefine(set) => {
                rename(&mut set.namespace, &mut set.name)
            }
            ScheduleChange::Delete { namespace, name }
            | ScheduleChange::Pause { namespace, name }
            | ScheduleChange::Resume {
                namespace, name, ..
            } => rename(namespace, name),
            ScheduleChange::TickAll(ticks) => self.list(ticks, |it, tick| {
                it.create(&mut tick.create);
                it.name(Kind::Schedule, &mut tick.name);
                let row = it.state.schedule(&tick.create.namespace, &tick.name);
                tick.revision = row.map_or(0, |row| row.revision);
            }),
            ScheduleChange::Tick(_) => {}
        }
    }
}

/// The first element of each list, then the second of each, and so on.
pub(super) fn interleaved<T>(lists: Vec<Vec<T>>) -> Vec<T> {
    let numbered = lists
        .into_iter()
        .flat_map(|list| list.into_iter().enumerate());
    let mut all = Vec::from_iter(numbered);
    all.sort_by_key(|(number, _)| *number);
    all.into_iter().map(|(_, element)| element).collect()
}
