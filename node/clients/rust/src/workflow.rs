//! Workflows: chains, fan-out and fan-in, written in the order in which they run.

use std::any::Any;
use std::collections::BTreeSet;

use tonic::Code;

use crate::{CallError, TaskStoreClient, v1};

/// The limit on the parts of a transaction.
const STEPS_MAX: usize = 1_000;

/// One or more steps of a workflow that has not been created yet. See [`TypedQueue::step`](crate::TypedQueue::step).
#[derive(Debug, Clone, Default)]
pub struct Steps {
    /// A step comes before those that it waits for.
    steps: Vec<Step>,
}

#[derive(Debug, Clone)]
struct Step {
    queue: String,
    task: v1::NewTask,
    has_explicit_id: bool,
}

impl Steps {
    /// Returns a single step.
    pub fn new(queue: impl Into<String>, mut task: v1::NewTask) -> Steps {
        let has_explicit_id = !task.id.is_empty();
        if !has_explicit_id {
            task.id = host::time_ordered_uuid().to_string();
        }
        let step = Step {
            queue: queue.into(),
            task,
            has_explicit_id,
        };
        Steps { steps: vec![step] }
    }

    /// Runs steps or chains at the same time.
    pub fn parallel(parts: impl IntoIterator<Item = Steps>) -> Steps {
        Steps {
            steps: parts.into_iter().flat_map(|part| part.steps).collect(),
        }
    }

    /// Makes each of these steps handle a failure before it: the step runs, and the workflow goes on.
    pub fn always(mut self) -> Steps {
        for step in &mut self.steps {
            (step.task.always, step.task.needs_success) = (!step.task.cleanup, false);
        }
        self
    }

    /// Makes each of these steps run even after a failure, which still stops the steps after it.
    pub fn cleanup(mut self) -> Steps {
        for step in &mut self.steps {
            let task = &mut step.task;
            (task.cleanup, task.always, task.needs_success) = (true, false, false);
        }
        self
    }

    /// Sets the group of each of these steps that has none.
    pub fn group(mut self, group: &str) -> Steps {
        for step in self.steps.iter_mut().filter(|it| it.task.group.is_empty()) {
            step.task.group = group.into();
        }
        self
    }

    /// Adds a label to each of these steps.
    pub fn label(mut self, label: &str) -> Steps {
        for step in self
            .steps
            .iter_mut()
            .filter(|it| it.task.labels.iter().all(|own| own != label))
        {
            step.task.labels.push(label.into());
        }
        self
    }

    /// Runs `later` after these steps.
    pub fn then(mut self, mut later: Steps) -> Steps {
        let mut lasts = Vec::from_iter(
            self.steps
                .iter_mut()
                .filter(|step| step.task.parent.is_empty()),
        );
        if lasts.is_empty() {
            return Steps::parallel([later, self]);
        }
        let parents = BTreeSet::from_iter(later.steps.iter().map(|step| step.task.parent.clone()));
        let is_first =
            |step: &&mut Step| !parents.contains(&step.task.id) && step.task.waits_with.is_empty();
        // A task has one parent, so the other first steps wait with that.
        let mut parent = String::new();
        for Step { task, .. } in later.steps.iter_mut().filter(is_first) {
            task.needs_success = !task.always && !task.cleanup;
            task.waits_with.clone_from(&parent);
            if parent.is_empty() {
                parent.clone_from(&task.id);
            }
        }
        lasts
            .iter_mut()
            .for_each(|last| last.task.parent.clone_from(&parent));
        Steps::parallel([later, self])
    }

    /// The step that identifies the workflow.
    fn last(&self) -> Result<&Step, CallError> {
        self.check()?;
        let mut lasts = self.steps.iter().filter(|step| step.task.parent.is_empty());
        let last = lasts.next().filter(|_| lasts.next().is_none());
        last.ok_or_else(|| invalid("a workflow must end with a single step"))
    }

    fn check(&self) -> Result<(), CallError> {
        let mut ids = BTreeSet::new();
        if let Some(Step { task, .. }) = self.steps.iter().find(|step| !ids.insert(&step.task.id)) {
            return Err(invalid(&format!(
                "step {} is used twice; put the steps after it in parallel instead",
                task.id
            )));
        }
        match self.steps.len() {
            ..=STEPS_MAX => Ok(()),
            count => {
                let message = format!("a workflow can have at most {STEPS_MAX} steps, got {count}");
                Err(CallError::local(
                    Code::InvalidArgument,
                    "TOO_LARGE",
                    message,
                ))
            }
        }
    }

    /// Returns the effects that create the steps as part of a transaction.
    pub fn into_effects(self) -> Result<Vec<v1::Effect>, CallError> {
        let effect = |Step { queue, task, .. }| {
            let create = v1::CreateTask {
                queue,
                task: Some(task),
            };
            v1::Effect {
                effect: Some(v1::effect::Effect::Create(create)),
            }
        };
        Ok(self.steps.into_iter().map(effect).collect())
    }
}

fn invalid(message: &str) -> CallError {
    CallError::local(Code::InvalidArgument, "INVALID_FIELD", message.to_owned())
}

/// Logs a cancel that left other steps running, because its caller may have meant the whole workflow.
pub(crate) fn warn_if_workflow_continues(request: &dyn Any, response: &dyn Any) {
    if let Some(v1::CancelRequest { id, .. }) = request.downcast_ref()
        && let Some(v1::SettleResponse {
            workflow_continues: true,
            ..
        }) = response.downcast_ref()
    {
        tracing::warn!(target: "taskstore_api::workflow", id,
            "cancelled only one step; its workflow continues. To stop all steps, use cancel_workflow");
    }
}

impl TaskStoreClient {
    /// Creates up to 1,000 steps atomically, and returns the id of the last one. The workflow stops at a step that is
    /// dead-lettered or cancelled, until that step is retried.
    pub async fn create_workflow(
        &self,
        namespace: &str,
        steps: Steps,
    ) -> Result<String, CallError> {
        let id = steps.last()?.task.id.clone();
        let request = v1::WriteRequest {
            namespace: namespace.into(),
            effects: steps.into_effects()?,
            ..Default::default()
        };
        self.write(request).await.map(|_| id)
    }

    /// Like [`create_workflow`](Self::create_workflow), but succeeds without creating anything if the last step's id
    /// exists, as when a webhook is delivered twice. That id must be explicit.
    pub async fn ensure_workflow(
        &self,
        namespace: &str,
        steps: Steps,
    ) -> Result<String, CallError> {
        let last = steps.last()?;
        if !last.has_explicit_id {
            return Err(invalid(
                "ensure_workflow needs an explicit id on the last step",
            ));
        }
        let id = last.task.id.clone();
        let is_own = |(fact, value): &(String, String)| fact == "id" && *value == id;
        match self.create_workflow(namespace, steps).await {
            Err(error) if error.reason() == "DUPLICATE" && error.facts.iter().any(is_own) => Ok(id),
            created => created,
        }
    }

    /// Stops the workflow that a task belongs to, and runs its cleanup steps. Returns the number of steps cancelled.
    pub async fn cancel_workflow(&self, namespace: &str, id: &str) -> Result<u64, CallError> {
        let request = v1::ActRequest {
            namespace: namespace.into(),
            action: v1::Action::Cancel.into(),
            workflow: id.into(),
            ..Default::default()
        };
        Ok(self.act(request).await?.tasks)
    }

    /// Returns the steps that a task directly waits for, in their order and with their results.
    pub async fn children(&self, task: &v1::Task) -> Result<Vec<v1::Task>, CallError> {
        let mut request = v1::GetWorkflowRequest {
            namespace: task.namespace.clone(),
            id: task.id.clone(),
            children: true,
            view: v1::View::Full.into(),
            page_size: v1::bounds::GET_WORKFLOW_PAGE_SIZE_MAX as _,
            ..Default::default()
        };
        let mut children = Vec::new();
        loop {
            let page = self.get_workflow(request.clone()).await?;
            children.extend(page.steps);
            request.page_token = page.next_page_token;
            if request.page_token.is_empty() {
                return Ok(children);
            }
        }
    }
}
