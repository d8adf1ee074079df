//! Workflows: chains and fan-in, written in the order in which they run.

use std::collections::BTreeSet;

use tonic::Code;

use crate::{CallError, TaskStoreClient, v1};

/// One or more steps of a workflow that has not been created yet. See [`TypedQueue::step`](crate::TypedQueue::step).
#[derive(Debug, Clone, Default)]
pub struct Steps {
    /// A step comes before those that it waits for.
    steps: Vec<Step>,
    has_fan_out: bool,
}

#[derive(Debug, Clone)]
struct Step {
    queue: String,
    task: v1::NewTask,
    always: bool,
}

impl Steps {
    /// Returns a single step.
    pub fn new(queue: impl Into<String>, mut task: v1::NewTask) -> Steps {
        if task.id.is_empty() {
            task.id = host::time_ordered_uuid().to_string();
        }
        let step = Step {
            queue: queue.into(),
            task,
            always: false,
        };
        Steps {
            steps: vec![step],
            has_fan_out: false,
        }
    }

    /// Runs steps or chains at the same time. The result must come first in its chain.
    pub fn parallel(parts: impl IntoIterator<Item = Steps>) -> Steps {
        let mut all = Steps::default();
        for part in parts {
            all.steps.extend(part.steps);
            all.has_fan_out |= part.has_fan_out;
        }
        all
    }

    /// Makes each of these steps run even if the steps before it fail.
    pub fn always(mut self) -> Steps {
        for step in &mut self.steps {
            (step.always, step.task.needs_success) = (true, false);
        }
        self
    }

    /// Runs `later` after these steps.
    pub fn then(mut self, mut later: Steps) -> Steps {
        let parents = BTreeSet::from_iter(later.steps.iter().map(|step| step.task.parent.clone()));
        let mut firsts = later
            .steps
            .iter_mut()
            .filter(|step| !parents.contains(&step.task.id));
        match (firsts.next(), firsts.next()) {
            (Some(first), None) => {
                for last in self
                    .steps
                    .iter_mut()
                    .filter(|step| step.task.parent.is_empty())
                {
                    last.task.parent.clone_from(&first.task.id);
                    first.task.needs_success = !first.always;
                }
            }
            _ => self.has_fan_out = true,
        }
        Steps::parallel([later, self])
    }

    /// Returns the effects that create the steps as part of a transaction.
    pub fn into_effects(self) -> Result<Vec<v1::Effect>, CallError> {
        if self.has_fan_out {
            return Err(invalid(
                "parallel steps must come first in a chain: only one step can wait for a step",
            ));
        }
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

impl TaskStoreClient {
    /// Creates up to 1,000 steps atomically, and returns the id of the last one. The workflow stops at a step that is
    /// dead-lettered or cancelled, until that step is retried.
    pub async fn create_workflow(
        &self,
        namespace: &str,
        steps: Steps,
    ) -> Result<String, CallError> {
        let lasts = steps
            .steps
            .iter()
            .filter(|step| step.task.parent.is_empty());
        let lasts = Vec::from_iter(lasts.map(|step| step.task.id.clone()));
        let effects = steps.into_effects()?;
        let [id] = lasts
            .try_into()
            .map_err(|_| invalid("a workflow must end with a single step"))?;
        self.write(v1::WriteRequest {
            namespace: namespace.into(),
            effects,
            ..Default::default()
        })
        .await?;
        Ok(id)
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
