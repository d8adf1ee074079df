//! Records the tasks that a test creates, and responds to the calls that concern them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};

use prost::Message;
use serde::de::DeserializeOwned;
use tonic::{Code, Status};
use tonic_types::{ErrorDetails, StatusExt};

use crate::typed_queue::decode;
use crate::v1::TaskState::{Available, Cancelled, Completed, Discarded, Running};
use crate::v1::effect::Effect;
use crate::{CallError, Failure, Method, Outcome, TaskStoreClient, TypedQueue, locked, v1};

const FAILING_ERROR_BYTES_MAX: usize = 256;

/// Records the tasks that a producer creates. It checks no limits, and only a transaction rejects an id that exists.
#[derive(Debug, Clone, Default)]
pub struct Recorder(Arc<Mutex<Recording>>);

#[derive(Debug, Default)]
struct Recording {
    created: Vec<v1::NewTask>,
    /// The current state of each.
    tasks: Vec<v1::Task>,
    /// By namespace and queue.
    settings: BTreeMap<(String, String), v1::QueueSettings>,
}

impl Recorder {
    /// Returns a client that records new tasks. It also reads tasks and workflows, and runs transactions that create or
    /// complete tasks. It accepts the settings of queues and groups, without enforcing them. Its other calls fail.
    pub fn client(&self) -> TaskStoreClient {
        TaskStoreClient::new(Vec::new(), 0, Some(self.clone()))
    }

    /// Returns the tasks of a queue in creation order. If the queue has a kind, returns only those of that kind.
    pub fn tasks<P>(&self, queue: &TypedQueue<P>) -> Vec<v1::NewTask> {
        let (kind, recording) = (&queue.defaults.kind, locked(&self.0));
        let all = recording.tasks.iter().zip(&recording.created);
        all.filter(|(it, _)| it.namespace == queue.namespace && it.queue == queue.name)
            .filter(|(it, _)| kind.is_empty() || it.kind == *kind)
            .map(|(_, new)| new.clone())
            .collect()
    }

    /// Returns the payloads of [`tasks`](Self::tasks). Panics if one is not a `P`.
    pub fn payloads<P: DeserializeOwned>(&self, queue: &TypedQueue<P>) -> Vec<P> {
        let payload = |task: &v1::NewTask| decode(&task.payload).expect("invalid payload");
        self.tasks(queue).iter().map(payload).collect()
    }

    pub(crate) fn call<Q: Method>(&self, request: &Q) -> Result<Q::Answer, CallError> {
        let response = locked(&self.0).respond(Q::PATH, &request.encode_to_vec())?;
        Ok(message(&response))
    }

    /// Starts a task whose children have finished.
    pub(super) fn next(&self) -> Option<(usize, v1::Task)> {
        let mut recording = locked(&self.0);
        loop {
            let is_ready = |task: &v1::Task| {
                task.state() == Available && recording.children(task).all(is_finished)
            };
            let slot = recording.tasks.iter().position(is_ready)?;
            let failed = recording
                .children(&recording.tasks[slot])
                .filter_map(|it| recording.failure_of(it));
            let failed = Vec::from_iter(failed.cloned());
            let task = &mut recording.tasks[slot];
            task.children_failed = failed.len() as u32;
            let Some(cause) = failed.first().filter(|_| !task.always && !task.cleanup) else {
                task.set_state(Running);
                return Some((slot, task.clone()));
            };
            task.set_state(Cancelled);
            task.set_cause(v1::Cause::FailedStep);
            task.failed_step = match cause.state() {
                Cancelled => cause.failed_step.clone(),
                _ => cause.id.clone(),
            };
            task.error = format!(
                "the workflow stopped: step {} did not complete",
                task.failed_step
            );
        }
    }

    pub(super) fn settle(&self, slot: usize, outcome: Result<Outcome, Failure>) {
        locked(&self.0).settle(slot, outcome);
    }
}

impl Recording {
    fn respond(&mut self, path: &str, request: &[u8]) -> Result<Vec<u8>, Status> {
        match path {
            v1::CreateRequest::PATH => {
                let create: v1::CreateRequest = message(request);
                Ok(self
                    .record(
                        &create.namespace,
                        &create.queue,
                        create.task.unwrap_or_default(),
                    )
                    .encode_to_vec())
            }
            v1::CreateBatchRequest::PATH => {
                let batch: v1::CreateBatchRequest = message(request);
                let record = |task| {
                    let created = self.record(&batch.namespace, &batch.queue, task);
                    v1::CreateResult {
                        result: Some(v1::create_result::Result::Created(created)),
                    }
                };
                let results = batch.tasks.into_iter().map(record).collect();
                Ok(v1::CreateBatchResponse { results }.encode_to_vec())
            }
            v1::WriteRequest::PATH => Ok(self.write(message(request))?.encode_to_vec()),
            v1::GetRequest::PATH => {
                Ok(self.tasks[self.find(&message::<v1::GetRequest>(request).id)?].encode_to_vec())
            }
            v1::GetWorkflowRequest::PATH => Ok(self.workflow(message(request))?.encode_to_vec()),
            v1::GetQueueRequest::PATH => {
                let get: v1::GetQueueRequest = message(request);
                Ok(self.queue(get.namespace, get.queue))
            }
            v1::SetQueueRequest::PATH => {
                let set: v1::SetQueueRequest = message(request);
                self.settings.insert(
                    (set.namespace.clone(), set.queue.clone()),
                    set.settings.unwrap_or_default(),
                );
                Ok(self.queue(set.namespace, set.queue))
            }
            v1::UpdateQueueRequest::PATH => {
                let update: v1::UpdateQueueRequest = message(request);
                if !update.reset.is_empty() {
                    return Err(unsupported("resetting a setting"));
                }
                let key = (update.namespace.clone(), update.queue.clone());
                let settings = self.settings.entry(key).or_default();
                // Of two concatenated messages, the second overrides the fields that it has set.
                let both = [*settings, update.settings.unwrap_or_default()];
                *settings = message(&both.map(|it| it.encode_to_vec()).concat());
                Ok(self.queue(update.namespace, update.queue))
            }
            v1::SetGroupRequest::PATH => {
                let set: v1::SetGroupRequest = message(request);
                Ok(group(set.group, set.settings))
            }
            v1::UpdateGroupRequest::PATH => {
                let update: v1::UpdateGroupRequest = message(request);
                Ok(group(update.group, update.settings))
            }
            _ => Err(unsupported(path)),
        }
    }

    fn queue(&self, namespace: String, queue: String) -> Vec<u8> {
        let settings = self
            .settings
            .get(&(namespace.clone(), queue.clone()))
            .copied();
        v1::Queue {
            namespace,
            queue,
            settings,
            ..Default::default()
        }
        .encode_to_vec()
    }

    fn record(&mut self, namespace: &str, queue: &str, new: v1::NewTask) -> v1::CreateResponse {
        let (id, state) = (new.id.clone(), Available.into());
        self.tasks.push(v1::Task {
            state,
            ..super::running(namespace, queue, new.clone())
        });
        self.created.push(new);
        v1::CreateResponse {
            id,
            revision: self.tasks.len() as u64,
            existed: false,
        }
    }

    fn write(&mut self, write: v1::WriteRequest) -> Result<v1::WriteResponse, Status> {
        let is_on_record =
            |it: &v1::Condition| matches!(it.condition, Some(v1::condition::Condition::Record(_)));
        if write.conditions.iter().any(is_on_record) {
            return Err(unsupported("a condition on a record"));
        }
        let (mut creates, mut completes) = (Vec::new(), Vec::new());
        for effect in write.effects {
            match effect.effect {
                Some(Effect::Create(create)) => creates.push(create),
                Some(Effect::Settle(v1::Settle {
                    action: Some(v1::settle::Action::Complete(complete)),
                })) => {
                    completes.push((
                        self.find(&complete.lease.unwrap_or_default().id)?,
                        complete.result,
                    ));
                }
                _ => return Err(unsupported("this effect")),
            }
        }
        let mut ids = creates.iter().flat_map(|it| &it.task).map(|it| &it.id);
        if let Some(id) = ids.find(|id| !id.is_empty() && self.find(id).is_ok()) {
            return Err(duplicate(id));
        }
        for create in creates {
            self.record(
                &write.namespace,
                &create.queue,
                create.task.unwrap_or_default(),
            );
        }
        for (slot, result) in completes {
            self.settle(slot, Ok(Outcome::Complete(result)));
        }
        Ok(v1::WriteResponse {
            done: true,
            revision: self.tasks.len() as u64,
            ..Default::default()
        })
    }

    /// Does nothing if the task's handler has already completed it.
    fn settle(&mut self, slot: usize, outcome: Result<Outcome, Failure>) {
        let task = &mut self.tasks[slot];
        match outcome {
            _ if is_finished(task) => {}
            Ok(Outcome::Complete(result)) => (task.state, task.result) = (Completed.into(), result),
            Ok(Outcome::Release(_)) => {
                (task.state, task.error) = (Discarded.into(), "released".into())
            }
            Err(failure) => (task.state, task.error) = (Discarded.into(), failure.error),
        }
    }

    fn workflow(&self, request: v1::GetWorkflowRequest) -> Result<v1::Workflow, Status> {
        let task = &self.tasks[self.find(&request.id)?];
        if request.children {
            return Ok(v1::Workflow {
                steps: self.children(task).cloned().collect(),
                ..Default::default()
            });
        }
        let parent = |task: &&v1::Task| self.find(&task.parent).ok().map(|slot| &self.tasks[slot]);
        let (mut steps, mut next) = (
            Vec::from_iter(std::iter::successors(Some(task), parent).last()),
            0,
        );
        while let Some(step) = steps.get(next).copied() {
            steps.extend(self.tasks.iter().filter(|task| task.parent == step.id));
            next += 1;
        }
        let ended = [Discarded, Cancelled]
            .into_iter()
            .find(|state| steps.iter().any(|it| it.state() == *state));
        let state = if steps.iter().copied().all(is_finished) {
            ended.unwrap_or(Completed)
        } else {
            Running
        };
        let (status, dead) = self.status(&steps);
        let (failing_step, error) = dead.map_or(("", ""), |task| (&task.id, &task.error));
        Ok(v1::Workflow {
            id: steps[0].id.clone(),
            status: status.into(),
            failing_step: failing_step.into(),
            failing_error: error[..error.floor_char_boundary(FAILING_ERROR_BYTES_MAX)].into(),
            state: state.into(),
            steps: steps.into_iter().cloned().collect(),
            ..Default::default()
        })
    }

    /// Returns the status of the workflow whose last step is `steps[0]`, and its failing step.
    fn status(&self, steps: &[&v1::Task]) -> (v1::WorkflowStatus, Option<&v1::Task>) {
        let ordered = || self.tasks.iter().filter(|task| steps.contains(task));
        let mut final_parents = BTreeSet::new();
        for step in ordered() {
            if !matches!(step.state(), Available | Cancelled)
                || final_parents.contains(&step.parent)
            {
                final_parents.insert(join(step));
            }
        }
        let dead = || ordered().filter(|task| task.state() == Discarded);
        let retriable = dead().find(|task| !final_parents.contains(&task.parent));
        let failing = retriable.or(dead().next());
        let status = match is_finished(steps[0]) {
            false if failing.is_some() => v1::WorkflowStatus::Failing,
            false => v1::WorkflowStatus::Running,
            true if retriable.is_some() => v1::WorkflowStatus::Stuck,
            true if self.failure_of(steps[0]).is_some() || dead().any(|it| it.cleanup) => {
                v1::WorkflowStatus::Failed
            }
            true => return (v1::WorkflowStatus::Completed, None),
        };
        (status, failing)
    }

    fn find(&self, id: &str) -> Result<usize, Status> {
        let slot = self.tasks.iter().position(|task| task.id == id);
        slot.ok_or_else(|| Status::not_found(format!("task {id} not found")))
    }

    fn children(&self, step: &v1::Task) -> impl Iterator<Item = &v1::Task> {
        let parent = join(step);
        self.tasks.iter().filter(move |task| task.parent == *parent)
    }

    /// The task itself if it did not complete, or the failure that it passes on as a cleanup step.
    fn failure_of<'a>(&'a self, task: &'a v1::Task) -> Option<&'a v1::Task> {
        match task.state() {
            Completed if task.cleanup => self.children(task).find_map(|it| self.failure_of(it)),
            Completed => None,
            _ => Some(task),
        }
    }
}

/// The id that a step's children name as their parent.
fn join(step: &v1::Task) -> &String {
    match step.waits_with.is_empty() {
        true => &step.id,
        false => &step.waits_with,
    }
}

fn is_finished(task: &v1::Task) -> bool {
    matches!(task.state(), Completed | Discarded | Cancelled)
}

fn group(group: String, settings: Option<v1::GroupSettings>) -> Vec<u8> {
    v1::Group {
        group,
        settings,
        ..Default::default()
    }
    .encode_to_vec()
}

fn duplicate(id: &str) -> Status {
    let details =
        ErrorDetails::with_error_info("DUPLICATE", "", [("id".to_owned(), id.to_owned())]);
    Status::with_error_details(
        Code::AlreadyExists,
        format!("task {id} already exists"),
        details,
    )
}

fn unsupported(what: &str) -> Status {
    Status::unimplemented(format!(
        "a Recorder only creates tasks, completes and reads them; {what} needs a store"
    ))
}

fn message<M: Message + Default>(encoded: &[u8]) -> M {
    M::decode(encoded).expect("the method's path determines its types")
}
