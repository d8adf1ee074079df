//! The calls on workflows.

use serde::Deserialize;
use serde_json::{Value, json};
use taskstore_api::{Steps, TypedQueue, v1};

use crate::Driver;
use crate::calls::request;
use crate::protocol::{Command, Result};

/// A step, a chain or parallel parts.
#[derive(Deserialize, Default)]
#[serde(default)]
pub struct Node {
    chain: Option<Vec<Node>>,
    parallel: Option<Vec<Node>>,
    id: String,
    kind: String,
    unique_key: String,
    always: bool,
    cleanup: bool,
}

impl Node {
    fn steps(&self, queue: &TypedQueue<String>) -> Result<Steps> {
        if let Some(nodes) = &self.chain {
            return chain(nodes, queue);
        }
        if let Some(nodes) = &self.parallel {
            let parts: Result<Vec<Steps>> = nodes.iter().map(|it| it.steps(queue)).collect();
            return parts.map(Steps::parallel);
        }
        let step = queue.step_with(&self.id, |task| {
            task.id.clone_from(&self.id);
            task.kind.clone_from(&self.kind);
            task.unique_key.clone_from(&self.unique_key);
        })?;
        Ok(match (self.cleanup, self.always) {
            (true, _) => step.cleanup(),
            (_, true) => step.always(),
            _ => step,
        })
    }
}

fn chain(nodes: &[Node], queue: &TypedQueue<String>) -> Result<Steps> {
    nodes.iter().try_fold(Steps::default(), |earlier, node| {
        Ok(earlier.then(node.steps(queue)?))
    })
}

fn status_name(status: v1::WorkflowStatus) -> &'static str {
    status.as_str_name().trim_start_matches("WORKFLOW_STATUS_")
}

impl Driver {
    pub async fn workflow_call(&self, command: Command) -> Result<Value> {
        let (client, id) = (&self.client, command.id);
        let queue = TypedQueue::new(&self.namespace, command.queue)
            .with_defaults(|task| task.kind = command.kind);
        match command.call.as_str() {
            "create_workflow" => {
                let steps = chain(&command.steps, &queue)?
                    .group(command.group.as_deref().unwrap_or_default());
                let steps = command
                    .labels
                    .iter()
                    .fold(steps, |steps, label| steps.label(label));
                Ok(json!(match command.exist_ok {
                    true => client.ensure_workflow(&self.namespace, steps).await?,
                    false => client.create_workflow(&self.namespace, steps).await?,
                }))
            }
            "child_results" => Ok(queue
                .child_results::<String>(client, &request!(self, Task { id }))
                .await?
                .into()),
            "workflows" => {
                let state = v1::TaskState::from_str_name(&format!("TASK_STATE_{}", command.state));
                let (states, mut listed) = (Vec::from_iter(state.map(i32::from)), Vec::new());
                let status = v1::WorkflowStatus::from_str_name(&format!(
                    "WORKFLOW_STATUS_{}",
                    command.status
                ));
                let statuses = Vec::from_iter(status.map(i32::from));
                let (group, labels) = (command.group.clone(), command.labels.clone());
                let read = |page: v1::ListWorkflowsResponse| {
                    listed.extend(page.workflows.iter().map(|it| {
                        let state = it.state().as_str_name().trim_start_matches("TASK_STATE_");
                        json!({"id": it.id, "state": state, "failed_step": it.failed_step,
                            "status": status_name(it.status()), "failing_step": it.failing_step})
                    }))
                };
                client
                    .pages(
                        request!(
                            self,
                            ListWorkflowsRequest {
                                states,
                                statuses,
                                group,
                                labels
                            }
                        ),
                        read,
                    )
                    .await?;
                Ok(listed.into())
            }
            "children" => {
                let children = client.children(&request!(self, Task { id })).await?;
                let result = |task: &v1::Task| serde_json::from_slice::<Value>(&task.result).ok();
                Ok(children
                    .iter()
                    .map(|task| json!([task.id, result(task)]))
                    .collect())
            }
            "workflow" => {
                let workflow = client
                    .get_workflow(request!(
                        self,
                        GetWorkflowRequest {
                            id,
                            page_size: 1_000
                        }
                    ))
                    .await?;
                let state = workflow
                    .state()
                    .as_str_name()
                    .trim_start_matches("TASK_STATE_");
                Ok(json!([workflow.id, state, workflow.steps.len()]))
            }
            "workflow_status" => {
                let it = client
                    .get_workflow(request!(self, GetWorkflowRequest { id }))
                    .await?;
                Ok(json!([
                    status_name(it.status()),
                    it.failing_step,
                    it.failing_error
                ]))
            }
            "cancel_workflow" => Ok(json!(client.cancel_workflow(&self.namespace, &id).await?)),
            "act_on_workflow" => {
                let action = v1::Action::from_str_name(&format!("ACTION_{}", command.action));
                let action = action.ok_or("unknown action")?.into();
                Ok(json!(
                    client
                        .act(request!(
                            self,
                            ActRequest {
                                action,
                                workflow: id,
                                force: command.force
                            }
                        ))
                        .await?
                        .tasks
                ))
            }
            call => Err(format!("unknown call {call}").into()),
        }
    }
}
