//! Finds configured queues and schedules that are not in any file.

use taskstore_api::v1;

use super::Files;
use crate::connection::{PAGE_SIZE, Session};
use server::apply::{Desired, Item, Omitted, Store};
use settings::{PAUSED, Values};

/// Returns the items that remove them. Skips a section that no document has, because another file may manage it.
pub async fn find(store: &Session, desired: &Files, may_resume: bool) -> anyhow::Result<Vec<Item>> {
    let mut unmanaged = Vec::new();
    if let Some(desired) = &desired.queues {
        let mut extra = Vec::new();
        let read = |page: v1::ListQueuesResponse| {
            let set = page.queues.into_iter();
            let set = set.filter(|queue| queue.has_settings || queue.paused && may_resume);
            let set = set.filter(|queue| !desired.contains_key(&queue.queue));
            extra.extend(set.map(|queue| (queue.queue, queue.paused && may_resume)));
        };
        store.client.pages(store.queues(""), read).await?;
        for (name, resumes) in extra {
            if !store.is_sqs_queue(&name).await? {
                let settings = Values::from_iter(resumes.then(|| (PAUSED.into(), false.into())));
                let desired = Desired::Queue(settings, Omitted::Reset);
                unmanaged.push(Item { name, desired });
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
            unmanaged.extend(extra.map(|name| Item {
                name,
                desired: Desired::NoSchedule,
            }));
        };
        store.client.pages(request, read).await?;
    }
    Ok(unmanaged)
}

pub fn report(item: &Item, is_pruned: bool) {
    let done = match &item.desired {
        _ if !is_pruned => "not in any file (use --prune to remove it)",
        Desired::Queue(settings, _) if settings.is_empty() => "settings reset",
        Desired::Queue(..) => "settings reset, and resumed",
        _ => "deleted",
    };
    eprintln!("{item}: {done}");
}
