//! Detects cancelled tasks between renewals, with one read per second for all of a worker's leases.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use tokio::sync::Notify;
use tokio::task::AbortHandle;
use tokio::time::sleep;

use crate::{TaskStoreClient, locked, v1};

const INTERVAL: Duration = Duration::from_secs(1);

/// Task id and lease token.
type Key = (String, u64);
type Leases = Arc<Mutex<BTreeMap<Key, Arc<Notify>>>>;

/// Checks leases in the background until it is dropped.
pub(super) struct LeaseChecker {
    leases: Leases,
    task: AbortHandle,
}

impl LeaseChecker {
    pub fn start(client: TaskStoreClient, namespace: String) -> LeaseChecker {
        let leases = Leases::default();
        let task = tokio::spawn(check(client, namespace, leases.clone())).abort_handle();
        LeaseChecker { leases, task }
    }

    /// Resolves when the lease may have ended. Checks begin after a second, so short tasks cause none.
    pub async fn suspects(&self, lease: &v1::Lease) {
        sleep(INTERVAL).await;
        let entry = RemoveOnDrop(&self.leases, (lease.id.clone(), lease.lease_token));
        let ended = Arc::new(Notify::new());
        locked(&self.leases).insert(entry.1.clone(), ended.clone());
        ended.notified().await;
    }
}

impl Drop for LeaseChecker {
    fn drop(&mut self) {
        self.task.abort();
    }
}

struct RemoveOnDrop<'a>(&'a Leases, Key);

impl Drop for RemoveOnDrop<'_> {
    fn drop(&mut self) {
        locked(self.0).remove(&self.1);
    }
}

async fn check(client: TaskStoreClient, namespace: String, leases: Leases) {
    let checked = |(id, lease_token)| v1::CheckedLease { id, lease_token };
    loop {
        sleep(INTERVAL).await;
        let held = Vec::from_iter(locked(&leases).clone());
        for batch in held.chunks(v1::bounds::CHECK_LEASES_LEASES_MAX) {
            let request = v1::CheckLeasesRequest {
                namespace: namespace.clone(),
                leases: batch.iter().map(|(key, _)| checked(key.clone())).collect(),
            };
            // If this fails, the next renewal finds out.
            let Some(response) = client.try_once(&request).await else {
                break;
            };
            let ended = BTreeSet::from_iter(response.ended);
            for ((id, _), renewal) in batch {
                if ended.contains(id) {
                    renewal.notify_one();
                }
            }
        }
    }
}
