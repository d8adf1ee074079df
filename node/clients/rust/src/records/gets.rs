//! Coalesces concurrent gets into one request. A get joins only a request that has not been sent, so reads stay
//! linearizable.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};

use tokio::sync::oneshot;

use super::Records;
use crate::error::{CallError, RetryAction};
use crate::v1;

/// Fewer than the store allows, because it also limits the size of the values.
const KEYS_MAX: usize = v1::bounds::WRITE_BATCH_WRITES_MAX;

type Found = Result<Option<v1::Record>, CallError>;
/// Dropping the sender makes the caller send its get alone.
type Waiting = (String, oneshot::Sender<Found>);

#[derive(Debug, Default)]
pub(super) struct Gets {
    callers: AtomicUsize,
    waiting: Mutex<Vec<Waiting>>,
}

impl Gets {
    fn waiting(&self) -> MutexGuard<'_, Vec<Waiting>> {
        self.waiting.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

struct Caller<'a>(&'a Gets);

impl Drop for Caller<'_> {
    fn drop(&mut self) {
        self.0.callers.fetch_sub(1, Ordering::Relaxed);
    }
}

/// The duty to send the waiting gets. If its runtime shuts down first, their callers go alone.
struct Flush(Option<Records>);

impl Drop for Flush {
    fn drop(&mut self) {
        if let Some(records) = &self.0 {
            records.gets.waiting().clear();
        }
    }
}

impl Flush {
    async fn run(mut self) {
        // Callers that just got their responses are about to join.
        tokio::task::yield_now().await;
        let Some(records) = self.0.take() else { return };
        let mut waiting = std::mem::take(&mut *records.gets.waiting());
        while waiting.len() > KEYS_MAX {
            let batch = waiting.split_off(waiting.len() - KEYS_MAX);
            tokio::spawn(records.clone().send_batch(batch));
        }
        records.send_batch(waiting).await;
    }
}

impl Records {
    pub(super) async fn get_coalesced(&self, key: &str) -> Found {
        let others = self.gets.callers.fetch_add(1, Ordering::Relaxed);
        let _caller = Caller(&self.gets);
        if others > 0 {
            let (reply, found) = oneshot::channel();
            let is_first = {
                let mut waiting = self.gets.waiting();
                waiting.push((key.to_owned(), reply));
                waiting.len() == 1
            };
            if is_first {
                tokio::spawn(Flush(Some(self.clone())).run());
            }
            if let Ok(found) = found.await {
                return found;
            }
        }
        // Boxed, because this future would otherwise be moved with that of every get.
        Ok(Box::pin(self.get_keys(vec![key.to_owned()])).await?.pop())
    }

    async fn send_batch(self, mut batch: Vec<Waiting>) {
        batch.sort_unstable_by(|a, b| a.0.cmp(&b.0));
        let mut keys = Vec::from_iter(batch.iter().map(|(key, _)| key.clone()));
        keys.dedup();
        match self.get_keys(keys).await {
            Ok(mut records) => {
                records.sort_unstable_by(|a, b| a.key.cmp(&b.key));
                for (key, reply) in batch {
                    let found = records.binary_search_by(|record| record.key.cmp(&key));
                    let _ = reply.send(Ok(found.ok().map(|at| records[at].clone())));
                }
            }
            // One key may be invalid or forbidden, or the values too large together.
            Err(error) if error.retry_action() == RetryAction::Stop => {}
            Err(error) => {
                for (_, reply) in batch {
                    let _ = reply.send(Err(error.clone()));
                }
            }
        }
    }

    async fn get_keys(&self, keys: Vec<String>) -> Result<Vec<v1::Record>, CallError> {
        let request = v1::GetRecordsRequest {
            namespace: self.namespace.clone(),
            keys,
            min_revision: self.min_revision(),
        };
        let response = self.client.get_records(request).await?;
        self.observe_revision(response.revision);
        Ok(response.records)
    }
}
