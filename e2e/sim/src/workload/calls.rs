//! The calls that several workloads share.

use taskstore_api::v1::{self, TaskState, effect::Effect};
use taskstore_api::{CallError, Records};

use super::Client;
use crate::pick;

impl Client {
    pub(super) fn records(&self) -> Records {
        Records::new(self.client.clone(), self.namespace)
    }

    pub(super) async fn transact<const COUNT: usize>(
        &self,
        effects: [Effect; COUNT],
    ) -> Result<v1::WriteResponse, CallError> {
        let request = v1::WriteRequest {
            namespace: self.namespace.into(),
            request_id: format!("{:x}", fastrand::u128(..)),
            effects: effects.map(|it| v1::Effect { effect: Some(it) }).into(),
            ..Default::default()
        };
        let copy = request.clone();
        self.duplicate(|client| async move { client.write(copy).await });
        self.client.write(request).await
    }

    /// Claims one task, with a lease that often expires.
    pub(super) async fn claim_briefly(&self, queue: &str) -> Result<Option<v1::Lease>, CallError> {
        let claim = v1::ClaimRequest {
            namespace: self.namespace.into(),
            queues: vec![queue.into()],
            lease_ms: 2_000,
            ..Default::default()
        };
        let claimed = self.client.claim(claim).await?.tasks.pop();
        Ok(claimed.map(|claimed| v1::Lease {
            namespace: self.namespace.into(),
            id: claimed.task.unwrap_or_default().id,
            lease_token: claimed.lease_token,
            ..Default::default()
        }))
    }

    pub(super) async fn settle_somehow(&self, lease: v1::Lease) -> Result<(), CallError> {
        let lease = Some(lease);
        match pick(&[
            "complete", "complete", "complete", "fail", "discard", "crash",
        ]) {
            "complete" => {
                let request = v1::CompleteRequest {
                    lease,
                    ..Default::default()
                };
                self.client.complete(request).await.map(drop)
            }
            "crash" => Ok(()),
            how => {
                let request = v1::FailRequest {
                    lease,
                    discard: how == "discard",
                    ..Default::default()
                };
                self.client.fail(request).await.map(drop)
            }
        }
    }

    /// In the order of their creates, from one consistent read.
    pub(super) async fn unfinished_tasks(&self, queue: &str) -> Result<Vec<v1::Task>, CallError> {
        use TaskState::{Available, Retryable, Running, Scheduled};
        let request = v1::ListRequest {
            namespace: self.namespace.into(),
            queue: queue.into(),
            states: [Scheduled, Available, Running, Retryable]
                .map(i32::from)
                .into(),
            page_size: 1_000,
            ..Default::default()
        };
        Ok(self.client.call(request).await?.tasks)
    }
}
