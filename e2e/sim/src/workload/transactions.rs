//! Transactions over tasks and records. A counter with a limit rises with each create and falls with each completion,
//! so it must equal the number of unfinished tasks, even after a restore.

use std::time::Duration;

use taskstore_api::CallError;
use taskstore_api::v1::{self, effect::Effect, settle::Action};
use tokio::time::sleep;

use super::Client;
use crate::checks::Invariant;
use crate::pick;
use crate::run::fail;
use crate::timeline::{Milestone, reach};

const QUEUE: &str = "orders";
const COUNTER: &str = "open-orders";
const OPEN_MAX: i64 = 2;

impl Client {
    pub(super) async fn process_order(&self, name: &str) -> Result<(), CallError> {
        // A transaction that fails must be atomic too.
        let _ = match fastrand::bool() {
            true => self.open_order(name).await,
            false => self.close_order().await,
        };
        let (records, incarnation) = (self.records(), self.client.incarnation());
        let counter = records.get::<i64>(COUNTER).await?;
        let tasks = self.unfinished_tasks(QUEUE).await?.len() as i64;
        if counter != records.get(COUNTER).await? || incarnation != self.client.incarnation() {
            return Ok(());
        }
        let open = counter.map_or(0, |it| it.value);
        if open != tasks || open > OPEN_MAX {
            let detail =
                format!("after {name}, the counter is {open} with {tasks} unfinished tasks");
            fail(Invariant::Atomicity.broken(detail));
        }
        Ok(())
    }

    async fn open_order(&self, name: &str) -> Result<(), CallError> {
        let create = Effect::Create(v1::CreateTask {
            queue: QUEUE.into(),
            task: Some(v1::NewTask {
                id: name.into(),
                max_attempts: 1_000,
                ..Default::default()
            }),
        });
        if !self.transact([create, add(1)]).await?.done {
            reach(Milestone::TransactionBlocked);
        }
        Ok(())
    }

    async fn close_order(&self) -> Result<(), CallError> {
        let Some(lease) = self.claim_briefly(QUEUE).await? else {
            return Ok(());
        };
        // Another worker may take the task meanwhile.
        sleep(Duration::from_secs(pick(&[0, 0, 6]))).await;
        let action = Some(Action::Complete(v1::CompleteRequest {
            lease: Some(lease),
            ..Default::default()
        }));
        let effects = [add(-1), Effect::Settle(v1::Settle { action })];
        self.transact(effects).await.map(drop)
    }
}

fn add(by: i64) -> Effect {
    Effect::Add(v1::Add {
        key: COUNTER.into(),
        by,
        max: Some(OPEN_MAX),
        ttl_ms: 0,
    })
}
