//! Tasks that share a unique key, and are replaced, retried, cancelled and completed.

use taskstore_api::{CallError, v1};

use super::Client;
use crate::checks::Invariant;
use crate::run::fail;
use crate::timeline::{Milestone, reach};

const QUEUE: &str = "unique";

impl Client {
    pub(super) async fn create_unique(&self, name: &str) -> Result<(), CallError> {
        let lease = match fastrand::bool() {
            true => self.claim_briefly(QUEUE).await?,
            false => None,
        };
        let task = v1::NewTask {
            id: name.into(),
            unique_key: "key".into(),
            // Otherwise a task that has failed could wait beside a new one.
            unique_running: true,
            replace: fastrand::u8(..3) == 0,
            ..Default::default()
        };
        let create = v1::CreateRequest {
            namespace: self.namespace.into(),
            queue: QUEUE.into(),
            task: Some(task),
        };
        if self
            .client
            .create(create)
            .await
            .is_ok_and(|it| it.id != name)
        {
            reach(Milestone::Deduplicated);
        }
        if let [first, second, ..] = &self.unfinished_tasks(QUEUE).await?[..] {
            let [first, second] =
                [first, second].map(|it| format!("{} is {:?}", it.id, it.state()));
            fail(Invariant::UniqueTasks.broken(format!("{first}, and {second}")));
        }
        match lease {
            Some(v1::Lease { namespace, id, .. }) if fastrand::u8(..4) == 0 => self
                .client
                .call(v1::CancelRequest { namespace, id })
                .await
                .map(drop),
            Some(lease) => self.settle_somehow(lease).await,
            None => Ok(()),
        }
    }
}
