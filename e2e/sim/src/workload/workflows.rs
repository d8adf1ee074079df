//! Workflows whose steps fail, expire, lose their workers and are retried, under a rate limit per group.
//!
//! Each check looks at one consistent read of a workflow, so it also holds after a restore.

use std::time::Duration;

use taskstore_api::v1::{self, TaskState};
use taskstore_api::{CallError, Steps};

use super::Client;
use crate::checks::Invariant;
use crate::run::fail;
use crate::timeline::{Milestone, reach};

const QUEUE: &str = "steps";
/// Per workflow, whose steps form one group. The period outlasts the run, so a failed step or two exhaust it.
const STARTS_MAX: u32 = 5;
const PERIOD: Duration = Duration::from_secs(86_400);
const ROUNDS: usize = 8;

impl Client {
    pub(super) async fn run_workflow(&self, name: &str) -> Result<(), CallError> {
        let rules = Some(v1::QueueRules {
            group_starts_max: STARTS_MAX,
            keep_payloads: true,
            group_starts_per_ms: PERIOD.as_millis() as u64,
            ..Default::default()
        });
        let (namespace, queue) = (self.namespace.to_owned(), QUEUE.into());
        self.client
            .call(v1::SetQueueRequest {
                namespace: namespace.clone(),
                queue,
                rules,
            })
            .await?;
        let step = |step: &str| {
            let start_by_ms = if fastrand::u8(..8) == 0 {
                host::unix_ms() + 2_000
            } else {
                0
            };
            let task = v1::NewTask {
                id: format!("{name}-{step}"),
                group: name.into(),
                start_by_ms,
                ..Default::default()
            };
            Steps::new(QUEUE, task)
        };
        let steps = Steps::parallel([step("charge"), step("pack")])
            .then(step("ship"))
            .then(step("notify"));
        let id = self.client.create_workflow(self.namespace, steps).await?;
        let act = |action: v1::Action| {
            let (namespace, workflow) = (namespace.clone(), id.clone());
            self.client.act(v1::ActRequest {
                namespace,
                workflow,
                action: action.into(),
                ..Default::default()
            })
        };
        for _ in 0..ROUNDS {
            self.pause().await;
            if let Ok(Some(lease)) = self.claim_briefly(QUEUE).await {
                let _ = self.settle_somehow(lease).await;
            }
            let read = v1::GetWorkflowRequest {
                namespace: namespace.clone(),
                id: id.clone(),
                ..Default::default()
            };
            let workflow = self.client.get_workflow(read).await?;
            check(&workflow);
            if workflow.state() == TaskState::Discarded && act(v1::Action::Run).await?.tasks > 1 {
                reach(Milestone::WorkflowResumed);
            }
        }
        act(v1::Action::Delete).await.map(drop)
    }
}

fn check(workflow: &v1::Workflow) {
    let broken = |what: &str| fail(Invariant::Workflows.broken(format!("{what}: {workflow:?}")));
    if workflow
        .steps
        .iter()
        .map(|step| step.attempts + step.abandonments)
        .sum::<u32>()
        > STARTS_MAX + late_settles(workflow)
    {
        broken("a group has exceeded its rate limit");
    }
    for step in &workflow.steps {
        if step.waits_for() == v1::Wait::Rate {
            reach(Milestone::GroupThrottled);
        }
        let children = || {
            workflow
                .steps
                .iter()
                .filter(|child| child.parent == step.id)
        };
        if step.lease_token != 0 && children().any(|child| child.state() != TaskState::Completed) {
            broken("a step has started too early");
        }
        if step.state() == TaskState::Pending && children().all(|child| child.finished_ms != 0) {
            broken("a step waits for nothing");
        }
    }
}

/// A settle after a lease expiration counts the same start twice.
fn late_settles(workflow: &v1::Workflow) -> u32 {
    workflow
        .steps
        .iter()
        .map(|step| step.attempts.min(step.abandonments))
        .sum()
}
