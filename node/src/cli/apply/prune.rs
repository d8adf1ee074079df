//! Queues with rules and schedules that the store has and no file names.

use std::fmt;

use taskstore_api::{CallError, v1};
use tonic::Code;

use super::All;
use crate::cli::connection::{PAGE_SIZE, Session};

pub enum Other {
    Queue(String),
    Schedule(String),
}

/// A kind that no document has is left alone: its entries are in another file.
pub async fn find(store: &Session, named: &All) -> Result<Vec<Other>, CallError> {
    let mut others = Vec::new();
    if let Some(named) = &named.queues {
        let mut unnamed = Vec::new();
        let read = |page: v1::ListQueuesResponse| {
            let set = page.queues.into_iter();
            let set = set.filter(|queue| queue.has_rules || queue.paused);
            let names = set.map(|queue| queue.queue);
            unnamed.extend(names.filter(|name| !named.contains_key(name)));
        };
        store.client.pages(store.queues(""), read).await?;
        for queue in unnamed {
            if !is_of_sqs(store, &queue).await? {
                others.push(Other::Queue(queue));
            }
        }
    }
    if let Some(named) = &named.schedules {
        let request = v1::ListSchedulesRequest {
            namespace: store.namespace.clone(),
            page_size: PAGE_SIZE,
            ..Default::default()
        };
        let read = |page: v1::ListSchedulesResponse| {
            let names = page.schedules.into_iter().map(|schedule| schedule.name);
            let unnamed = names.filter(|name| !named.contains_key(name));
            others.extend(unnamed.map(Other::Schedule));
        };
        store.client.pages(request, read).await?;
    }
    Ok(others)
}

/// Whether a client of SQS has made the queue. The rules of such a queue make it behave like one of SQS.
async fn is_of_sqs(store: &Session, queue: &str) -> Result<bool, CallError> {
    let request = v1::GetRecordsRequest {
        namespace: store.namespace.clone(),
        keys: vec![format!("{}{queue}", server::SQS_QUEUE_KEYS)],
        ..Default::default()
    };
    match store.client.get_records(request).await {
        // Managing queues takes no right on records.
        Err(error) if error.code == Code::PermissionDenied => Ok(false),
        found => Ok(!found?.records.is_empty()),
    }
}

impl Other {
    /// Takes the rules and the pause of a queue back, or deletes a schedule. Tasks stay.
    pub async fn remove(&self, store: &Session) -> Result<(), CallError> {
        let (client, namespace) = (&store.client, store.namespace.clone());
        match self {
            Other::Queue(queue) => {
                let set = v1::SetQueueRequest {
                    namespace,
                    queue: queue.clone(),
                    rules: None,
                };
                client.set_queue(set).await?;
                store.set_paused(queue, false).await?;
            }
            Other::Schedule(name) => {
                let name = name.clone();
                let delete = v1::DeleteScheduleRequest { namespace, name };
                client.delete_schedule(delete).await?;
            }
        }
        Ok(())
    }

    /// Says what `remove` does, or that nothing was done.
    pub fn tell(&self, is_pruned: bool) {
        let done = match self {
            _ if !is_pruned => "in the store and in no file (--prune removes it)",
            Other::Queue(_) => "rules taken back",
            Other::Schedule(_) => "deleted",
        };
        eprintln!("{self}: {done}");
    }
}

impl fmt::Display for Other {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Other::Queue(name) => write!(f, "queue {name}"),
            Other::Schedule(name) => write!(f, "schedule {name}"),
        }
    }
}
