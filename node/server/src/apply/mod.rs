//! Brings queues and schedules to a declared state. `taskstore apply` runs this over the client API, and a member runs it
//! for a TaskStoreNamespace.
//!
//! ```text
//! Item ──plan──▶ Plan ──┬─▶ check: would the store accept it?
//!        reads          └─▶ execute: writes
//! ```
//!
//! Nothing here deletes a task, and an item that already matches causes no write.

mod queue;
mod schedule;
mod store;

use std::fmt;

use crate::error::ApiResult;
use crate::handlers::operations::Call;
use crate::handlers::{Handling, RequestContext};
use service::clock::now_ms;
use settings::Values;

pub use self::queue::{Omitted, current_values, sqs_record};
pub use self::store::{Object, Plan, Store, Write};

#[derive(Debug, Clone)]
pub struct Item {
    pub name: String,
    pub desired: Desired,
}

#[derive(Debug, Clone)]
pub enum Desired {
    Queue(Values, Omitted),
    /// The whole definition. A manual pause stays unless it sets `paused`.
    Schedule(Values),
    /// Pauses the schedule if it exists.
    PausedSchedule,
    NoSchedule,
}

impl Item {
    pub async fn plan<S: Store>(&self, store: &S) -> Result<Plan, S::Error> {
        let name = &self.name;
        match &self.desired {
            Desired::Queue(settings, omitted) => queue::plan(store, name, settings, *omitted).await,
            Desired::Schedule(settings) => schedule::plan(store, name, settings).await,
            Desired::PausedSchedule => schedule::plan_pause(store, name).await,
            Desired::NoSchedule => schedule::plan_delete(store, name).await,
        }
    }

    /// Plans the item, and fails if the store would reject it.
    pub async fn check<S: Store>(&self, store: &S) -> Result<Plan, S::Error> {
        let plan = self.plan(store).await?;
        let mut writes = plan.writes.iter().cloned();
        let validated = writes.try_for_each(|write| match write {
            Write::UpdateQueue(request) => validate(request),
            Write::SetSchedule(request) => validate(*request),
            Write::PauseQueue(_) | Write::ResumeQueue(_) | Write::DeleteSchedule(_) => Ok(()),
        });
        validated.and(plan.conflict.clone()).map_err(S::error)?;
        Ok(plan)
    }

    /// Plans the item and executes the plan at once, so that a concurrent change is unlikely to be overwritten.
    pub async fn apply<S: Store>(&self, store: &S) -> Result<Plan, S::Error> {
        let mut plan = self.plan(store).await?;
        for write in std::mem::take(&mut plan.writes) {
            plan.object = store.write(write).await?;
        }
        Ok(plan)
    }
}

impl fmt::Display for Item {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.desired {
            Desired::Queue(..) => write!(f, "queue {}", self.name),
            _ => write!(f, "schedule {}", self.name),
        }
    }
}

fn validate(request: impl Call) -> ApiResult<()> {
    let context = RequestContext {
        now_ms: now_ms(),
        sent: &[],
        handling: Handling::Strict,
    };
    request.prepare(context).map(drop)
}
