//! Finds and removes configured queues and schedules that are not in any file.

use std::fmt;

use taskstore_api::{CallError, v1};

use super::Desired;
use super::sqs::is_sqs_queue;
use crate::cli::connection::{PAGE_SIZE, Session};
use crate::cli::queue::QueueSettings;

pub enum Unmanaged {
    Queue { name: String, resumes: bool },
    Schedule(String),
}

/// Skips a section that no document has, because another file may manage it.
pub async fn find(
    store: &Session,
    desired: &Desired,
    may_resume: bool,
) -> Result<Vec<Unmanaged>, CallError> {
    let mut unmanaged = Vec::new();
    if let Some(desired) = &desired.queues {
        let mut extra = Vec::new();
        let read = |page: v1::ListQueuesResponse| {
            let set = page.queues.into_iter();
            let set = set.filter(|queue| queue.has_rules || queue.paused && may_resume);
            let set = set.filter(|queue| !desired.contains_key(&queue.queue));
            extra.extend(set.map(|queue| (queue.queue, queue.paused && may_resume)));
        };
        store.client.pages(store.queues(""), read).await?;
        for (name, resumes) in extra {
            if !is_sqs_queue(store, &name).await? {
                unmanaged.push(Unmanaged::Queue { name, resumes });
            }
        }
    }
    if let Some(desired) = &desired.schedules {
        let request = v1::ListSchedulesRequest {
            namespace: store.namespace.clone(),
            page_size: PAGE_SIZE,
            ..Default::default()
        };
        let read = |page: v1::ListSchedulesResponse| {
            let names = page.schedules.into_iter().map(|schedule| schedule.name);
            let extra = names.filter(|name| !desired.contains_key(name));
            unmanaged.extend(extra.map(Unmanaged::Schedule));
        };
        store.client.pages(request, read).await?;
    }
    Ok(unmanaged)
}

impl Unmanaged {
    /// Fails if the store would reject the removal.
    pub async fn check(&self, store: &Session) -> anyhow::Result<()> {
        if let Unmanaged::Queue { name, .. } = self {
            let reset = QueueSettings::default().with_defaults(&[]);
            reset.apply(store, name, true).await?;
        }
        Ok(())
    }

    /// Resets a queue, or deletes a schedule. Existing tasks remain.
    pub async fn remove(&self, store: &Session) -> Result<(), CallError> {
        let (client, namespace) = (&store.client, store.namespace.clone());
        match self {
            Unmanaged::Queue { name, resumes } => {
                let set = v1::SetQueueRequest {
                    namespace,
                    queue: name.clone(),
                    rules: None,
                };
                client.set_queue(set).await?;
                if *resumes {
                    store.set_paused(name, false).await?;
                }
            }
            Unmanaged::Schedule(name) => {
                let name = name.clone();
                let delete = v1::DeleteScheduleRequest { namespace, name };
                client.delete_schedule(delete).await?;
            }
        }
        Ok(())
    }

    pub fn report(&self, is_pruned: bool) {
        let done = match self {
            _ if !is_pruned => "not in any file (use --prune to remove it)",
            Unmanaged::Queue { resumes: true, .. } => "settings reset, and resumed",
            Unmanaged::Queue { .. } => "settings reset",
            Unmanaged::Schedule(_) => "deleted",
        };
        eprintln!("{self}: {done}");
    }
}

impl fmt::Display for Unmanaged {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Unmanaged::Queue { name, .. } => write!(f, "queue {name}"),
            Unmanaged::Schedule(name) => write!(f, "schedule {name}"),
        }
    }
}
