//! The calls on tasks, queues and schedules.

use serde_json::{Value, json};
use taskstore_api::v1;

use crate::Driver;
use crate::protocol::{Command, Data, Result, describe};

/// Builds a request in the driver's namespace, with defaults for the other fields.
macro_rules! request {
    ($driver:ident, $name:ident { $($field:ident $(: $value:expr)?),* }) => {{
        #[allow(clippy::needless_update)]
        v1::$name { namespace: $driver.namespace.clone(), $($field $(: $value)?,)* ..Default::default() }
    }};
}
pub(crate) use request;

impl Driver {
    pub async fn task_call(&self, command: Command) -> Result<Value> {
        let (client, id, queue) = (&self.client, command.id.clone(), command.queue.clone());
        let (lease, lease_ms) = (self.leases.lock().await.get(&id).cloned(), command.lease_ms);
        match command.call.as_str() {
            "create" => {
                let task = Some(command.new_task()?);
                let created = client
                    .create(request!(self, CreateRequest { queue, task }))
                    .await?;
                let revision = created.revision.to_string();
                return Ok(
                    json!({"id": created.id, "revision": revision, "existed": created.existed}),
                );
            }
            "create_many" => {
                let tasks = command
                    .tasks
                    .iter()
                    .map(Command::new_task)
                    .collect::<Result<_>>()?;
                let created = client
                    .try_create_batch(request!(self, CreateBatchRequest { queue, tasks }))
                    .await?;
                let results = created.results.into_iter().flat_map(|item| item.result);
                let results = results.map(|result| match result {
                    v1::create_result::Result::Created(created) => {
                        json!({"id": created.id, "existed": created.existed})
                    }
                    v1::create_result::Result::Error(error) => json!({"error": error.reason}),
                });
                return Ok(results.collect());
            }
            "claim" => return self.claim(command).await,
            "extend" => {
                let request = v1::ExtendRequest {
                    lease,
                    lease_ms,
                    ..Default::default()
                };
                client.extend(request).await?;
            }
            "complete" => {
                let (result, _) = Data::encode(command.result.as_ref())?;
                client
                    .complete(v1::CompleteRequest { lease, result })
                    .await?;
            }
            "fail" => {
                let request = v1::FailRequest {
                    lease,
                    error: command.message,
                    ..Default::default()
                };
                client.fail(request).await?;
            }
            "release" => {
                client
                    .release(v1::ReleaseRequest {
                        lease,
                        ..Default::default()
                    })
                    .await?;
            }
            "get" => return Ok(describe(&self.get(id, 0).await?)),
            "result" => {
                let task = self.get(id, v1::bounds::GET_WAIT_MS_MAX).await?;
                return match task.state() {
                    v1::TaskState::Completed => {
                        Ok(json!(Data::new(&task.result, &task.content_type)))
                    }
                    state => Err(format!("the task is {state:?}").into()),
                };
            }
            "tasks" => {
                let mut ids = Vec::new();
                let read =
                    |page: v1::ListResponse| ids.extend(page.tasks.into_iter().map(|task| task.id));
                client
                    .pages(
                        request!(
                            self,
                            ListRequest {
                                queue,
                                group: command.group
                            }
                        ),
                        read,
                    )
                    .await?;
                return Ok(ids.into());
            }
            "cancel" => {
                client.cancel(request!(self, CancelRequest { id })).await?;
            }
            "run_now" => {
                client.run(request!(self, RunRequest { id })).await?;
            }
            "delete_task" => {
                client.delete(request!(self, DeleteRequest { id })).await?;
            }
            "act" => {
                let action = v1::Action::from_str_name(&format!("ACTION_{}", command.action));
                let state = v1::TaskState::from_str_name(&format!("TASK_STATE_{}", command.state));
                let action = action.ok_or("unknown action")?;
                let filter = Some(v1::Filter {
                    queue,
                    states: Vec::from_iter(state.map(Into::into)),
                    group: command.group,
                    all: command.all,
                    ..Default::default()
                });
                let request = request!(
                    self,
                    ActRequest {
                        action: action.into(),
                        filter
                    }
                );
                return Ok(client.act(request).await?.tasks.into());
            }
            call => return Err(format!("unknown call {call}").into()),
        }
        Ok(Value::Null)
    }

    async fn get(&self, id: String, wait_ms: u64) -> Result<v1::Task> {
        let view = v1::View::Full.into();
        Ok(self
            .client
            .get(request!(self, GetRequest { id, view, wait_ms }))
            .await?)
    }

    async fn claim(&self, command: Command) -> Result<Value> {
        let Command {
            queue,
            max_tasks,
            wait_ms,
            lease_ms,
            ..
        } = command;
        let queues = vec![queue];
        let request = request!(
            self,
            ClaimRequest {
                queues,
                max_tasks,
                wait_ms,
                lease_ms
            }
        );
        let mut tasks = Vec::new();
        for claimed in self.client.claim(request).await?.tasks {
            let (task, lease_token) = (claimed.task.unwrap_or_default(), claimed.lease_token);
            tasks.push(describe(&task));
            let lease = request!(
                self,
                Lease {
                    id: task.id.clone(),
                    lease_token
                }
            );
            self.leases.lock().await.insert(task.id, lease);
        }
        Ok(tasks.into())
    }

    pub async fn namespaces(&self) -> Result<Value> {
        let mut listed = Vec::new();
        let read = |page: v1::ListNamespacesResponse| {
            listed.extend(page.namespaces.into_iter().map(|it| {
                let memory = it.memory.unwrap_or_default();
                json!({"namespace": it.namespace, "memory_bytes": memory.used_bytes})
            }))
        };
        let request = v1::ListNamespacesRequest::default();
        self.client.pages(request, read).await?;
        Ok(listed.into())
    }

    pub async fn queue_call(&self, command: Command) -> Result<Value> {
        let (client, reset, queue) = (&self.client, command.reset(), command.queue);
        let queue = match command.call.as_str() {
            "stats" => {
                let stats = client
                    .queue_stats(request!(self, QueueStatsRequest { queue }))
                    .await?;
                return Ok(json!({"available": stats.available}));
            }
            "queues" => {
                let mut names = Vec::new();
                let read = |page: v1::ListQueuesResponse| {
                    names.extend(page.queues.into_iter().map(|it| it.queue))
                };
                client
                    .pages(request!(self, ListQueuesRequest {}), read)
                    .await?;
                return Ok(names.into());
            }
            "set_group_rate" => {
                let settings = Some(v1::QueueSettings {
                    group_rate_limit: 1,
                    group_rate_period_ms: command.every_ms,
                    ..Default::default()
                });
                client
                    .update_queue(request!(self, UpdateQueueRequest { queue, settings }))
                    .await?
            }
            "set_queue" => {
                let settings = Some(v1::QueueSettings {
                    max_concurrency: command.max_concurrency.value(),
                    ..Default::default()
                });
                let update = request!(
                    self,
                    UpdateQueueRequest {
                        queue,
                        settings,
                        reset
                    }
                );
                client.update_queue(update).await?
            }
            "copy_settings" => {
                let found = client
                    .get_queue(request!(self, GetQueueRequest { queue }))
                    .await?;
                let settings = Some(v1::QueueSettings {
                    rate_limit: command.rate_limit.value(),
                    ..found.settings.unwrap_or_default()
                });
                let queue = command.to;
                client
                    .set_queue(request!(self, SetQueueRequest { queue, settings }))
                    .await?
            }
            "pause" => {
                client
                    .pause_queue(request!(self, PauseQueueRequest { queue }))
                    .await?
            }
            "resume" => {
                client
                    .resume_queue(request!(self, ResumeQueueRequest { queue }))
                    .await?
            }
            "delete_queue" => {
                client
                    .delete_queue(request!(self, DeleteQueueRequest { queue }))
                    .await?
            }
            _ => {
                client
                    .get_queue(request!(self, GetQueueRequest { queue }))
                    .await?
            }
        };
        let max_concurrency = queue.settings.unwrap_or_default().max_concurrency;
        Ok(json!({"paused": queue.paused, "max_concurrency": max_concurrency}))
    }

    pub async fn schedule_call(&self, command: Command) -> Result<Value> {
        let (client, name) = (&self.client, command.name.clone());
        let schedule = match command.call.as_str() {
            "schedules" => {
                let mut names = Vec::new();
                let read = |page: v1::ListSchedulesResponse| {
                    names.extend(page.schedules.into_iter().map(|it| it.name))
                };
                client
                    .pages(request!(self, ListSchedulesRequest {}), read)
                    .await?;
                return Ok(names.into());
            }
            "run_schedule" => {
                let created = client
                    .run_schedule(request!(self, RunScheduleRequest { name }))
                    .await?;
                return Ok(json!({"id": created.id}));
            }
            "delete_schedule" => {
                client
                    .delete_schedule(request!(self, DeleteScheduleRequest { name }))
                    .await?;
                return Ok(Value::Null);
            }
            "set_schedule" => {
                let (task, queue, every_ms) =
                    (Some(command.new_task()?), command.queue, command.every_ms);
                let request = request!(
                    self,
                    SetScheduleRequest {
                        name,
                        queue,
                        every_ms,
                        task
                    }
                );
                client.set_schedule(request).await?
            }
            "pause_schedule" => {
                client
                    .pause_schedule(request!(self, PauseScheduleRequest { name }))
                    .await?
            }
            "resume_schedule" => {
                client
                    .resume_schedule(request!(self, ResumeScheduleRequest { name }))
                    .await?
            }
            _ => {
                client
                    .get_schedule(request!(self, GetScheduleRequest { name }))
                    .await?
            }
        };
        Ok(
            json!({"queue": schedule.queue, "every_ms": schedule.every_ms, "paused": schedule.paused}),
        )
    }
}
