//! The calls on the groups of a queue.

use serde_json::{Value, json};
use taskstore_api::v1;

use crate::Driver;
use crate::calls::request;
use crate::protocol::{Command, Result};

impl Driver {
    pub async fn group_call(&self, command: Command) -> Result<Value> {
        let (client, reset) = (&self.client, command.reset());
        let (queue, group) = (command.queue, command.group.unwrap_or_default());
        Ok(describe(match command.call.as_str() {
            "set_group" => {
                let settings = Some(v1::GroupSettings {
                    max_concurrency: command.max_concurrency.value(),
                    rate_limit: command.rate_limit.value(),
                    rate_period_ms: command.every_ms,
                });
                client
                    .update_group(request!(
                        self,
                        UpdateGroupRequest {
                            queue,
                            group,
                            settings,
                            reset
                        }
                    ))
                    .await?
            }
            "pause_group" => {
                let duration_ms = command.delay_ms.unwrap_or(0);
                client
                    .pause_group(request!(
                        self,
                        PauseGroupRequest {
                            queue,
                            group,
                            duration_ms
                        }
                    ))
                    .await?
            }
            "resume_group" => {
                client
                    .resume_group(request!(self, ResumeGroupRequest { queue, group }))
                    .await?
            }
            _ => {
                let (overridden, mut listed) = (command.overridden, Vec::new());
                let read = |page: v1::ListGroupsResponse| listed.extend(page.groups);
                client
                    .pages(
                        request!(self, ListGroupsRequest { queue, overridden }),
                        read,
                    )
                    .await?;
                return Ok(listed.into_iter().map(describe).collect());
            }
        }))
    }
}

fn describe(it: v1::Group) -> Value {
    let max_concurrency = it.settings.unwrap_or_default().max_concurrency;
    json!({"group": it.group, "paused": it.paused, "max_concurrency": max_concurrency, "unfinished": it.unfinished})
}
