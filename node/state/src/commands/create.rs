//! Creates tasks, idempotently by id. Namespaces and queues are created on first use.

use uuid::Variant;

use super::length_limits::Growth;
use super::outcome::Created;
use crate::data::{Footprint, OtherEffects, PayloadEffect, State, Tier};
use crate::model::{
    Caller, Counted, CreateTasks, Creation, DetailsRow, Feature, InitialPhase, Name, NewTask,
    Phase, QueueId, Rejection, Seq, TaskId, TaskOptions, TaskRow, TaskState, UniqueKeyRow,
    WallTime,
};
use crate::queue::intern_texts;
use limits::{ATTEMPTS_DEFAULT_FIRST, ID_AGE_MS_MAX};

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
                let has_same_links = state.has_links(row, &options.links, find);
                self.ignores_options
                    || has_same_links && state.has_key(row, options.unique.as_ref())
            };
            let task_state = row.state();
            // Retrying the create of a task that has since been replaced is a no-op.
            let has_ended = matches!(task_state, TaskState::Discarded | TaskState::Cancelled)
                && !matches!(row.history().phase, Phase::Replaced { .. })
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
            state.check_accepts_children(row)?;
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
        // Without a child in between, the parent and all later steps would move on and back.
        let held_parent = replaced.and_then(|seq| state.parent(seq)).filter(|seq| {
            let id = state.tables.tasks.get(*seq).map(|row| &row.id);
            id == options.links.parent.as_ref() && state.feature_level().has(Feature::ReplacedSteps)
        });
        if let Some(parent) = held_parent {
            state.recount(parent, Counted::No, Counted::Unfinished);
        }
        if let Some(seq) = replaced {
            let finished_ms = state.now().wall_time_ms;
            state.update(seq, |row| row.enter(Phase::Replaced { finished_ms }));
        }
        let queue = match queue {
            TargetQueue::Known(id) => id,
            TargetQueue::New(namespace, name) => state.add_queue(&namespace, name),
        };
        state.evict_payloads(task.payload.len() as u64);
        state.totals(queue, |totals| totals.created += 1);
        let (now, revision) = (state.now(), state.revision());
        state.tables.meta.last_seq += 1;
        let seq = Seq(state.tables.meta.last_seq);
        let not_before_ms = WallTime(task.not_before_ms);
        let index = &mut state.index.queues[queue];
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
            lease_ms: stored_lease_ms(&task),
            queue,
            payload_bytes: task.payload.len() as u32,
            max_attempts: stored_max_attempts(&task, attempts_default),
            priority: task.priority,
            fresh: InitialPhase::new(not_before_ms, now),
        };
        state.insert(row);
        state.effects.push(PayloadEffect::Keep {
            seq: seq.0,
            payload: task.payload,
        });
        if let Some(unique) = options.unique {
            let key = unique.key.into();
            state.insert_key(UniqueKeyRow { seq, key });
        }
        if let Some(details) = options.details {
            let row = DetailsRow {
                seq,
                details: *details,
                ..DetailsRow::default()
            };
            state.insert_details(row);
        }
        state.add_step(seq, options.step);
        state.link(seq, options.links);
        if let Some(parent) = held_parent {
            state.recount(parent, Counted::Unfinished, Counted::No);
        }
        Created {
            id: task.id,
            revision,
            existed: false,
        }
    }
}

impl State {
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
