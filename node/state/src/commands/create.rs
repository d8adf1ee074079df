//! Creates tasks, idempotently by id. Namespaces and queues are created on first use.

use uuid::Variant;

use super::length_limits::Growth;
use super::outcome::Created;
use crate::data::{Footprint, OtherEffects, PayloadEffect, State, Tier};
use crate::model::{
    Caller, CancelCause, CreateTasks, Creation, Details, DetailsRow, Extras, Feature, InitialPhase,
    LimitKind, Links, Name, NewTask, QueueId, Rejection, Seq, StepOptions, TaskId, TaskOptions,
    TaskRow, TaskState, WallTime,
};
use crate::queue::intern_texts;
use limits::{ATTEMPTS_DEFAULT_FIRST, ID_AGE_MS_MAX, WORKFLOW_STEPS_MAX};

pub struct CreateRequest<'a> {
    pub namespace: &'a Name,
    pub queue: &'a Name,
    pub task: NewTask,
    pub options: TaskOptions,
    /// Treats an existing task as identical even if its options differ.
    pub ignores_options: bool,
    pub other_effects: &'a OtherEffects<'a>,
}

#[expect(clippy::large_enum_variant, reason = "most creates are of new tasks")]
pub enum CreatePlan {
    /// A retry of an existing task, or another task holds the unique key.
    Unchanged(Created),
    New {
        queue: TargetQueue,
        task: NewTask,
        options: TaskOptions,
        /// The task with the same unique key that this one replaces.
        replaced: Option<Seq>,
    },
}

pub enum TargetQueue {
    Known(QueueId),
    /// The namespace and name of a queue that does not exist yet.
    New(Name, Name),
}

impl CreateRequest<'_> {
    pub fn check(self, state: &State) -> Result<CreatePlan, Rejection> {
        let (namespace, queue) = (self.namespace, self.queue);
        let (task, options) = (self.task, self.options);
        let known_namespace = state.index.namespace(namespace);
        let known_queue = known_namespace.and_then(|id| state.index.queue(id, queue));
        let find = |id: &TaskId| {
            let rows = &state.tables.tasks;
            state.index.task(rows, known_namespace?, id)
        };
        if let Some(row) = find(&task.id) {
            let is_same =
                Some(row.queue) == known_queue && state.is_same_task(row, &task, &options);
            let has_same_options = || {
                let has_same_links = has_links(row, &options.links, find);
                self.ignores_options
                    || has_same_links && state.has_key(row, options.unique.as_ref())
            };
            let task_state = row.state();
            // Retrying the create of a task that has since been replaced is a no-op.
            let has_ended = matches!(task_state, TaskState::Discarded | TaskState::Cancelled)
                && row.cancel_cause() != Some(CancelCause::Replaced)
                && state.feature_level().has(Feature::Redrive);
            let skips_options =
                has_ended && !state.feature_level().has(Feature::ResendComparesOptions);
            return match is_same && (skips_options || has_same_options()) {
                false => Err(Rejection::Duplicate { id: task.id }),
                true if has_ended => Err(Rejection::AlreadyEnded {
                    id: task.id,
                    state: task_state,
                }),
                true => Ok(CreatePlan::Unchanged(existing(row))),
            };
        }
        let key = options.unique.as_ref().zip(known_queue);
        let holder = key
            .and_then(|(unique, queue)| state.unique_key_holder(queue, unique, self.other_effects));
        let replaced = match holder {
            Some((row, true)) => Some(row.seq),
            Some((row, false)) => return Ok(CreatePlan::Unchanged(existing(row))),
            None => None,
        };
        let wall_time_ms = state.tables.meta.wall_time_ms;
        if uuid_v7_time(&task.id).is_some_and(|ms| ms.after(ID_AGE_MS_MAX) < wall_time_ms) {
            return Err(Rejection::IdTooOld { id: task.id });
        }
        let footprint = Footprint {
            tasks: 1,
            payload_bytes: task.payload.len() as u64,
            queues: usize::from(known_queue.is_none()),
        };
        state.check_capacity(namespace, &footprint)?;
        if options.details.is_some() {
            state.check_details_capacity()?;
        }
        if let Some(parent) = &options.links.parent
            && !self.other_effects.created.contains(parent)
        {
            let row = find(parent).ok_or_else(|| Rejection::TaskNotFound { id: parent.clone() })?;
            state.check_accepts_children(row, self.other_effects.creates)?;
        }
        let queue = match known_queue {
            Some(id) => TargetQueue::Known(id),
            None => TargetQueue::New(namespace.clone(), queue.clone()),
        };
        Ok(CreatePlan::New {
            queue,
            task,
            options,
            replaced,
        })
    }

    pub fn act(state: &mut State, plan: CreatePlan) -> Created {
        let (queue, task, options, replaced) = match plan {
            CreatePlan::Unchanged(created) => return created,
            CreatePlan::New {
                queue,
                task,
                options,
                replaced,
            } => (queue, task, options, replaced),
        };
        let parent = options.links.parent.clone();
        state.holding_legacy_parent(replaced, parent.as_ref(), |state| {
            if let Some(seq) = replaced {
                state.replace(seq);
            }
            state.add_task(queue, task, options)
        })
    }
}

impl State {
    fn replace(&mut self, seq: Seq) {
        let replaced = self.now().cancelled(CancelCause::Replaced);
        match self.row(seq).and_then(TaskRow::step) {
            Some(_) => self.replace_step(seq),
            None => _ = self.update(seq, |row| row.enter(replaced)),
        }
    }

    fn add_task(&mut self, queue: TargetQueue, task: NewTask, options: TaskOptions) -> Created {
        let queue = match queue {
            TargetQueue::Known(id) => id,
            TargetQueue::New(namespace, name) => self.add_queue(&namespace, name),
        };
        self.evict_payloads(task.payload.len() as u64);
        self.totals(queue, |totals| totals.created += 1);
        let (now, revision) = (self.now(), self.revision());
        self.tables.meta.last_seq += 1;
        let seq = Seq(self.tables.meta.last_seq);
        let not_before_ms = WallTime(task.not_before_ms);
        let TaskOptions {
            unique,
            links,
            mut details,
            step,
            delay_ms: _,
        } = options;
        let find = |id| {
            self.index
                .task(&self.tables.tasks, self.index.queues[queue].namespace, id)
        };
        let (parent, waits_with) = (
            links.parent.as_ref().and_then(find),
            step.waits_with.as_deref().and_then(find),
        );
        let is_legacy = !now.level.has(Feature::WorkflowRules)
            || parent.is_some_and(|it| it.legacy_link().is_some());
        let [parent, waits_with] = [parent, waits_with].map(|row| row.map(|row| row.seq));
        if let Some(kept) = details.as_mut().filter(|_| !is_legacy) {
            kept.needs_success = false;
            details.take_if(|it| **it == Details::default());
        }
        let extras = Extras {
            unique_key: unique.map(|unique| unique.key.into()),
            group: (!links.group.is_empty()).then(|| self.shared_group_name(queue, links.group)),
            details: details.map(|details| {
                Box::new(DetailsRow {
                    details: *details,
                    ..DetailsRow::default()
                })
            }),
            ..Extras::default()
        };
        let group = extras.group.clone();
        let index = &mut self.index.queues[queue];
        let attempts_default = index.settings.max_attempts;
        let texts = &mut index.texts;
        let row = TaskRow {
            seq,
            revision,
            created_ms: now.wall_time_ms,
            not_before_ms,
            payload_hash: task.payload_hash,
            hash: [0; 16],
            id: task.id.clone(),
            texts: intern_texts(texts, &task.kind, &task.content_type),
            history: None,
            extras: extras.into_stored(),
            lease_ms: stored_lease_ms(&task),
            queue,
            payload_bytes: task.payload.len() as u32,
            max_attempts: stored_max_attempts(&task, attempts_default),
            priority: task.priority,
            fresh: InitialPhase::new(not_before_ms, now),
        };
        self.insert(row);
        self.effects.push(PayloadEffect::Keep {
            seq: seq.0,
            payload: task.payload,
        });
        self.update_turn(queue, group.as_ref());
        if is_legacy {
            self.add_legacy_link(seq, parent, waits_with, &step);
        } else if parent.is_some() || step != StepOptions::default() {
            self.add_step(seq, parent, waits_with, &step);
        }
        Created {
            id: task.id,
            revision,
            existed: false,
        }
    }

    /// `creates` is the most that the command adds.
    fn check_accepts_children(&self, parent: &TaskRow, creates: usize) -> Result<(), Rejection> {
        let accepts = match parent.step() {
            Some(step)
                if self.index.workflows.counts(step.workflow).steps as usize + creates
                    > WORKFLOW_STEPS_MAX =>
            {
                return Err(self.at_limit(LimitKind::WorkflowSteps, WORKFLOW_STEPS_MAX as u64));
            }
            Some(step) => parent.state() == TaskState::Pending && step.waits_with.is_none(),
            None => self.accepts_legacy_children(parent),
        };
        accepts
            .then_some(())
            .ok_or_else(|| Rejection::ParentStarted {
                id: parent.id.clone(),
            })
    }

    /// Creates tasks in order, so that each can be the parent of later ones.
    pub(crate) fn create(
        &mut self,
        by: Option<&Caller>,
        create: CreateTasks,
        ignores_options: bool,
    ) -> Vec<Result<Created, Rejection>> {
        let last_seq = self.tables.meta.last_seq;
        let created = create.tasks.into_iter().map(|new| {
            let Creation { task, options, .. } = new;
            self.check_parent(by, &create.namespace, options.links.parent.as_ref())?;
            let request = CreateRequest {
                namespace: &create.namespace,
                queue: &create.queue,
                task,
                options,
                ignores_options,
                other_effects: &OtherEffects::default(),
            };
            let plan = request.check(self)?;
            if let Some((queue, growth)) = Growth::of_create(self, &plan) {
                self.check_queue_limits(queue, growth)?;
            }
            self.check_space(
                &create.namespace,
                self.demand_of_create(&plan),
                Tier::Producer,
            )?;
            Ok(CreateRequest::act(self, plan))
        });
        let created = created.collect();
        self.join_workflows(last_seq);
        created
    }

    fn is_same_task(&self, row: &TaskRow, task: &NewTask, options: &TaskOptions) -> bool {
        // A create without `max_attempts` may first have been applied under an older default or other queue settings.
        let attempts = u32::from(row.max_attempts);
        let attempts_default = self.index.queues[row.queue].settings.max_attempts;
        let has_same_attempts = row.max_attempts == stored_max_attempts(task, attempts_default)
            || task.max_attempts == 0
                && (attempts == ATTEMPTS_DEFAULT_FIRST
                    || self.feature_level().has(Feature::ResendIgnoresDefault));
        let has_same_time = row.not_before_ms.0 == task.not_before_ms
            || options.delay_ms > 0 && self.feature_level().has(Feature::RelativeDelays);
        has_same_attempts && has_same_time && has_same_fields(row, task)
    }
}

fn has_links<'a>(
    row: &TaskRow,
    links: &Links,
    find: impl Fn(&TaskId) -> Option<&'a TaskRow>,
) -> bool {
    let is_same_parent = match (&links.parent, row.parent()) {
        // The parent may have been deleted since.
        (Some(id), Some(seq)) => find(id).is_none_or(|parent| parent.seq == seq),
        (None, None) => true,
        _ => false,
    };
    row.group().map_or("", |group| group) == &*links.group && is_same_parent
}

fn existing(row: &TaskRow) -> Created {
    Created {
        id: row.id.clone(),
        revision: row.revision,
        existed: true,
    }
}

fn has_same_fields(row: &TaskRow, task: &NewTask) -> bool {
    *row.texts.kind == *task.kind
        && *row.texts.content_type == *task.content_type
        && row.priority == task.priority
        && row.lease_ms == stored_lease_ms(task)
        && row.payload_bytes as usize == task.payload.len()
        && row.payload_hash == task.payload_hash
}

/// A lease lasts at most a day, which fits in 32 bits.
fn stored_lease_ms(task: &NewTask) -> u32 {
    task.lease_ms.try_into().unwrap_or(u32::MAX)
}

/// A task has at most a thousand attempts, which fits in 16 bits.
fn stored_max_attempts(task: &NewTask, default: u32) -> u16 {
    let max_attempts = match task.max_attempts {
        0 => default,
        named => named,
    };
    max_attempts.try_into().unwrap_or(u16::MAX)
}

/// The timestamp of an id that is a hyphenated UUIDv7.
fn uuid_v7_time(id: &TaskId) -> Option<WallTime> {
    let uuid = id.uuid()?;
    let is_v7 = uuid.get_version_num() == 7 && uuid.get_variant() == Variant::RFC4122;
    is_v7.then(|| WallTime(uuid.as_u64_pair().0 >> 16))
}
