//! Workflows with a cleanup step and a fan-out, whose steps fail, expire, lose their workers and meet retention, purges
//! and cancels by filter. Each is a group with its own rate limit, which gets paused.
//!
//! A check looks at one consistent read of a workflow, or at calls in one incarnation, so it also holds after a restore.

use std::time::Duration;

use taskstore_api::v1::{self, Action, TaskState};
use taskstore_api::{CallError, Steps};

use super::Client;
use crate::checks::Invariant;
use crate::pick;
use crate::run::fail;
use crate::timeline::{Milestone, reach};

const QUEUE: &str = "steps";
/// The stages of each workflow.
const STAGES: [&[&str]; 4] = [
    &["charge", "pack"],
    &[CLEANUP],
    &["ship", "invoice"],
    &["notify"],
];
const CLEANUP: &str = "unlock";
/// Per workflow. The period outlasts the run, so a failed step or two exhaust it.
const STARTS_MAX: u32 = 7;
const PERIOD: Duration = Duration::from_secs(86_400);
/// Longer than a lease.
const LATE_BY: Duration = Duration::from_secs(3);
const ROUNDS: usize = 6;
const CLAIMS_PER_ROUND: usize = 2;

impl Client {
    pub(super) async fn run_workflow(&self, name: &str) -> Result<(), CallError> {
        let rules = Some(v1::QueueSettings {
            group_rate_limit: 2 * STARTS_MAX,
            group_rate_period_ms: PERIOD.as_millis() as u64,
            max_lease_expirations: pick(&[0, 1, 1, 2]),
            keep_payloads: pick(&[true, true, false]),
            retention_ms: pick(&[1_000, limits::FINISHED_AGE_MS_MIN]),
            ..Default::default()
        });
        let (namespace, queue) = (self.namespace.into(), QUEUE.into());
        self.client
            .call(v1::SetQueueRequest {
                namespace,
                queue,
                settings: rules,
            })
            .await?;
        let incarnation = self.client.incarnation();
        self.limit_group(name, STARTS_MAX).await?;
        let _ = self
            .follow_workflow(name, || self.client.incarnation() == incarnation)
            .await;
        let (namespace, queue, group) = (self.namespace.into(), QUEUE.into(), name.into());
        self.client
            .call(v1::ResumeGroupRequest {
                namespace,
                queue,
                group,
            })
            .await?;
        self.limit_group(name, 0).await
    }

    /// `is_intact` tells that no restore can have undone an earlier call.
    async fn follow_workflow(
        &self,
        name: &str,
        is_intact: impl Fn() -> bool,
    ) -> Result<(), CallError> {
        let id = self
            .client
            .create_workflow(self.namespace, steps(name))
            .await?;
        let read = || {
            self.client.call(v1::GetWorkflowRequest {
                namespace: self.namespace.into(),
                id: id.clone(),
                ..Default::default()
            })
        };
        let act = |action: Action| {
            self.client.act(v1::ActRequest {
                namespace: self.namespace.into(),
                workflow: id.clone(),
                action: action.into(),
                force: action == Action::Delete,
                ..Default::default()
            })
        };
        // A copy of a retry may arrive at any time, so a workflow is either retried or cancelled.
        let is_retried = fastrand::bool();
        for _ in 0..ROUNDS {
            self.pause().await;
            for _ in 0..CLAIMS_PER_ROUND {
                let _ = self.work_on_a_step().await;
            }
            if fastrand::u8(..4) == 0 {
                self.purge_finished_steps().await?;
            }
            let workflow = match read().await {
                Ok(workflow) => workflow,
                Err(error) => return self.check_is_over(name, error, &is_intact).await,
            };
            check(&workflow);
            let starts: u32 = workflow
                .steps
                .iter()
                .map(|it| it.attempts + it.lease_expirations)
                .sum();
            if starts > STARTS_MAX + late_settles(&workflow) && is_intact() {
                broken("a group has exceeded its rate limit", &workflow);
            }
            match workflow.state() {
                TaskState::Discarded if !is_retried => {
                    match fastrand::bool() {
                        true => _ = act(Action::Cancel).await?,
                        false => self.cancel_by_filter(name).await?,
                    }
                    self.act_on_steps(Action::Run, &[TaskState::Discarded], "")
                        .await?;
                    let workflow = read().await?;
                    let goes_on =
                        |it: &v1::Task| it.finished_ms == 0 && !it.cancelling && !it.cleanup;
                    if workflow.steps.iter().any(goes_on) && is_intact() {
                        broken("a redrive has undone a cancel", &workflow);
                    }
                    break;
                }
                TaskState::Discarded if act(Action::Run).await.is_ok_and(|it| it.tasks > 1) => {
                    reach(Milestone::WorkflowResumed)
                }
                _ => {}
            }
        }
        let (namespace, queue, group) = (self.namespace.into(), QUEUE.into(), name.into());
        let paused = self
            .client
            .call(v1::PauseGroupRequest {
                namespace,
                queue,
                group,
                duration_ms: 0,
            })
            .await?;
        if paused.available > 0 {
            reach(Milestone::GroupPaused);
            self.pause().await;
            let claimed = self.claim_briefly(QUEUE).await?;
            if claimed.is_some_and(|it| it.id.starts_with(&format!("{name}-"))) && is_intact() {
                broken("a paused group has started a task", &read().await?);
            }
        }
        // A purge of one tenant's finished tasks must leave the running workflow whole.
        self.act_on_steps(Action::Delete, &[TaskState::Completed], name)
            .await?;
        check(&read().await?);
        act(Action::Delete).await.map(drop)
    }

    /// The nightly job of a user, across all workflows.
    async fn purge_finished_steps(&self) -> Result<(), CallError> {
        for (state, milestone) in [
            (TaskState::Completed, Milestone::ResultSpared),
            (TaskState::Cancelled, Milestone::StoppedStepSpared),
        ] {
            if self
                .act_on_steps(Action::Delete, &[state], "")
                .await?
                .spared
                > 0
            {
                reach(milestone);
            }
        }
        Ok(())
    }

    /// The filter takes every state, because other clients may redrive the dead letters meanwhile.
    async fn cancel_by_filter(&self, name: &str) -> Result<(), CallError> {
        loop {
            let cancelled = self.act_on_steps(Action::Cancel, &[], name).await?;
            if !cancelled.more {
                reach(Milestone::WorkflowCancelledByFilter);
                return Ok(());
            }
        }
    }

    /// Housekeeping may take a workflow's id only once none of its steps can run any more.
    async fn check_is_over(
        &self,
        name: &str,
        error: CallError,
        is_intact: impl Fn() -> bool,
    ) -> Result<(), CallError> {
        if error.reason() != "TASK_NOT_FOUND" {
            return Err(error);
        }
        let list = v1::ListRequest {
            namespace: self.namespace.into(),
            queue: QUEUE.into(),
            group: Some(name.into()),
            ..Default::default()
        };
        let steps = self.client.call(list).await?.tasks;
        let is_live = |it: &v1::Task| {
            it.finished_ms == 0 || it.state() == TaskState::Discarded && !it.step_final
        };
        if steps.iter().any(is_live) && is_intact() {
            fail(
                Invariant::Workflows.broken(format!("a live workflow has lost its id: {steps:?}")),
            );
        }
        Ok(())
    }

    async fn work_on_a_step(&self) -> Result<(), CallError> {
        match self.claim_briefly(QUEUE).await? {
            Some(lease) if fastrand::u8(..10) == 0 => {
                let release = v1::ReleaseRequest {
                    lease: Some(lease),
                    delay_ms: 1_000,
                    pause_group: true,
                    ..Default::default()
                };
                self.client.call(release).await.map(drop)
            }
            Some(lease) if fastrand::u8(..5) == 0 => self.complete_late(lease).await,
            Some(lease) => self.settle_somehow(lease).await,
            None => Ok(()),
        }
    }

    /// The expiration of the lease may have dead-lettered the step meanwhile.
    async fn complete_late(&self, lease: v1::Lease) -> Result<(), CallError> {
        tokio::time::sleep(LATE_BY).await;
        let get = v1::GetRequest {
            namespace: self.namespace.into(),
            id: lease.id.clone(),
            ..Default::default()
        };
        let step = self.client.call(get).await?;
        let complete = v1::CompleteRequest {
            lease: Some(lease),
            ..Default::default()
        };
        self.client.complete(complete).await?;
        if step.state() == TaskState::Discarded {
            reach(Milestone::DeadLetterCompleted);
        }
        Ok(())
    }

    async fn limit_group(&self, group: &str, rate_limit: u32) -> Result<(), CallError> {
        let (namespace, queue, group) = (self.namespace.into(), QUEUE.into(), group.into());
        let limits = Some(v1::GroupSettings {
            rate_limit,
            ..Default::default()
        });
        self.client
            .call(v1::SetGroupRequest {
                namespace,
                queue,
                group,
                settings: limits,
            })
            .await
            .map(drop)
    }

    /// An empty `group` or `states` matches every step.
    async fn act_on_steps(
        &self,
        action: Action,
        states: &[TaskState],
        group: &str,
    ) -> Result<v1::ActResponse, CallError> {
        let filter = Some(v1::Filter {
            queue: QUEUE.into(),
            states: states.iter().map(|it| (*it).into()).collect(),
            group: (!group.is_empty()).then(|| group.into()),
            ..Default::default()
        });
        let act = v1::ActRequest {
            namespace: self.namespace.into(),
            filter,
            action: action.into(),
            ..Default::default()
        };
        self.client.act(act).await
    }
}

fn steps(name: &str) -> Steps {
    let step = |kind: &&str| {
        let expires = fastrand::u8(..12) == 0 && *kind != CLEANUP;
        let task = v1::NewTask {
            id: format!("{name}-{kind}"),
            kind: (*kind).into(),
            group: name.into(),
            cleanup: *kind == CLEANUP,
            expires_ms: if expires { host::unix_ms() + 2_000 } else { 0 },
            ..Default::default()
        };
        Steps::new(QUEUE, task)
    };
    let stages = STAGES.map(|stage| Steps::parallel(stage.iter().map(step)));
    stages.into_iter().fold(Steps::default(), Steps::then)
}

fn broken(what: &str, workflow: &v1::Workflow) -> ! {
    fail(Invariant::Workflows.broken(format!("{what}: {workflow:?}")))
}

fn check(workflow: &v1::Workflow) {
    let stage = |step: &v1::Task| {
        STAGES
            .iter()
            .take_while(|it| !it.contains(&&*step.kind))
            .count()
    };
    for step in &workflow.steps {
        if step.waits_for() == v1::Wait::Rate {
            reach(Milestone::GroupThrottled);
        }
        let Some(previous) = stage(step).checked_sub(1) else {
            continue;
        };
        let earlier = || workflow.steps.iter().filter(|it| stage(it) <= previous);
        let is_released = step.lease_token != 0 || step.state() == TaskState::Available;
        let is_in_the_way = |it: &v1::Task| match step.cleanup {
            true => it.finished_ms == 0,
            false => it.state() != TaskState::Completed,
        };
        if is_released && earlier().any(is_in_the_way) {
            broken("a step can start too early", workflow);
        }
        if step.state() == TaskState::Pending && earlier().all(|it| it.finished_ms != 0) {
            broken("a step waits for nothing", workflow);
        }
        let results = earlier().filter(|it| stage(it) == previous).count();
        if step.finished_ms == 0
            && results + (step.children_failed as usize) < STAGES[previous].len()
        {
            broken("a step lacks a result", workflow);
        }
    }
}

/// A settle after a lease expiration counts the same start twice.
fn late_settles(workflow: &v1::Workflow) -> u32 {
    workflow
        .steps
        .iter()
        .map(|step| step.attempts.min(step.lease_expirations))
        .sum()
}
