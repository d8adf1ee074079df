//! Answers between members up to feature level 4. Those have the fields of level 1 by their positions, and from level 3
//! on `Response::More` has the later fields beside them. Only the two ends of a forwarded request see these forms.

use std::mem::take;

use bytes::Bytes;
use prost::{DecodeError, Message};
use taskstore_api::v1;

use super::request::Response;
use state::commands::Outcome;
use state::legacy::{LegacyCounters, LegacyTask};
use state::model::{Encoded, TaskView};

/// A task and its payload.
pub type Task = (LegacyTask, Bytes);
/// The namespace, the name, the counters and the cancelled tasks of a queue.
pub type Queue = (String, String, LegacyCounters, u64);
/// The fields of `v1::QueueSample`.
pub type Sample = [u64; 5];

/// Returns an answer in the form that every member of a store at this feature level reads.
pub(super) fn at_level(response: Response, level: u32) -> Response {
    let mut more: Vec<Bytes> = Vec::new();
    let first = match response {
        response if level >= 5 => return response,
        Response::Claimed(tasks) => {
            let in_claim = |rest| v1::ClaimedTask {
                task: Some(rest),
                ..v1::ClaimedTask::default()
            };
            let tasks = tasks.into_iter();
            let tasks = tasks.map(|one| one.with(|task| split(task, in_claim, &mut more)));
            Response::OldClaimed(tasks.collect())
        }
        Response::Task(task) => Response::OldTask(Box::new(split(*task, |rest| rest, &mut more))),
        Response::Page(page) => {
            Response::OldPage(page.with(|task| split(task, |rest| rest, &mut more)))
        }
        Response::Queue(Encoded(queue)) if level < 3 => {
            let (counters, cancelled) = LegacyCounters::take(&mut queue.stats.unwrap_or_default());
            match level {
                ..2 => Response::OldStats(counters),
                2.. => Response::OldCounts(counters, cancelled),
            }
        }
        Response::Queues(queues, next) => {
            let queues = queues.into_iter();
            let (queues, recent) = queues.map(|queue| split_queue(queue.0, &mut more)).unzip();
            Response::OldQueues(queues, next, recent)
        }
        Response::Acquired { written, lease_ms } => {
            let lease_token = written.revision;
            more.push(encoded(v1::RecordAcquired {
                lease_token,
                lease_ms,
            }));
            Response::Outcome(Outcome::Written(Ok(written)))
        }
        response => return response,
    };
    match level < 3 || more.iter().all(Bytes::is_empty) {
        true => first,
        false => Response::More(Box::new(first), more),
    }
}

/// Reverses `at_level`.
pub(super) fn read(response: Response) -> Result<Response, DecodeError> {
    let (first, more) = match response {
        Response::More(first, more) => (*first, more),
        first => (first, Vec::new()),
    };
    let stats = |counters: LegacyCounters, cancelled| {
        Response::Queue(Encoded(v1::Queue {
            stats: Some(counters.join(cancelled, None)),
            ..v1::Queue::default()
        }))
    };
    Ok(match first {
        Response::OldClaimed(tasks) => {
            let mut rest = decoded::<v1::ClaimedTask>(more)?;
            let mut whole = |task| join(task, rest().task.unwrap_or_default());
            Response::Claimed(tasks.into_iter().map(|one| one.with(&mut whole)).collect())
        }
        Response::OldTask(task) => Response::Task(Box::new(join(*task, decoded(more)?()))),
        Response::OldPage(page) => {
            let mut rest = decoded(more)?;
            Response::Page(page.with(|task| join(task, rest())))
        }
        Response::OldStats(counters) => stats(counters, 0),
        Response::OldCounts(counters, cancelled) => stats(counters, cancelled),
        Response::OldQueues(queues, next, recent) => {
            let (mut rest, mut recent) = (decoded(more)?, recent.into_iter());
            let whole = |queue| join_queue(queue, recent.next().unwrap_or_default(), rest());
            Response::Queues(queues.into_iter().map(whole).map(Encoded).collect(), next)
        }
        Response::Outcome(Outcome::Written(Ok(written))) if !more.is_empty() => {
            let v1::RecordAcquired { lease_ms, .. } = decoded(more)?();
            Response::Acquired { written, lease_ms }
        }
        response => response,
    })
}

fn encoded(message: impl Message) -> Bytes {
    message.encode_to_vec().into()
}

/// Returns a function that gives the later fields of one item after the other. An answer may have none.
fn decoded<M: Message + Default>(more: Vec<Bytes>) -> Result<impl FnMut() -> M, DecodeError> {
    let items: Result<Vec<M>, _> = more.into_iter().map(M::decode).collect();
    let mut items = items?.into_iter();
    Ok(move || items.next().unwrap_or_default())
}

/// `item` puts the later fields of the task into the message that its answer has for each task.
fn split<M: Message>(
    mut shown: TaskView,
    item: impl Fn(v1::Task) -> M,
    more: &mut Vec<Bytes>,
) -> Task {
    let first = (LegacyTask::take(&mut shown), take(&mut shown.task.payload));
    more.push(encoded(item(shown.task)));
    first
}

fn join((first, payload): Task, rest: v1::Task) -> TaskView {
    first.join(v1::Task { payload, ..rest })
}

fn split_queue(mut queue: v1::ListedQueue, more: &mut Vec<Bytes>) -> (Queue, Vec<Sample>) {
    let (counters, cancelled) = LegacyCounters::take(queue.stats.get_or_insert_default());
    let (namespace, name) = (take(&mut queue.namespace), take(&mut queue.queue));
    let recent = take(&mut queue.recent).into_iter();
    let recent = recent.map(|mut sample| in_order(&mut sample).map(take));
    more.push(encoded(queue));
    ((namespace, name, counters, cancelled), recent.collect())
}

fn join_queue(first: Queue, recent: Vec<Sample>, rest: v1::ListedQueue) -> v1::ListedQueue {
    let (namespace, queue, counters, cancelled) = first;
    let sample = |counts: Sample| {
        let mut sample = v1::QueueSample::default();
        let places = in_order(&mut sample).into_iter().zip(counts);
        places.for_each(|(place, count)| *place = count);
        sample
    };
    v1::ListedQueue {
        namespace,
        queue,
        stats: Some(counters.join(cancelled, rest.stats)),
        recent: recent.into_iter().map(sample).collect(),
        ..rest
    }
}

fn in_order(sample: &mut v1::QueueSample) -> [&mut u64; 5] {
    [
        &mut sample.ago_ms,
        &mut sample.available,
        &mut sample.created_total,
        &mut sample.completed_total,
        &mut sample.failed_total,
    ]
}

#[cfg(test)]
mod tests;
