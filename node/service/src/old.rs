//! Answers between members up to feature level 4. Those have the fields of level 1 by their positions, and from level 3
//! on `Response::More` has the later fields beside them. Only the two ends of a forwarded request see these forms.

use std::iter;
use std::mem::take;

use bytes::Bytes;
use prost::{DecodeError, Message};
use taskstore_api::v1;

use super::request::Response;
use state::command::{Claimed, Outcome};
use state::encoded::Encoded;
use state::old::answers::{Counters, TaskView};
use state::task::show::Shown;

/// A task and its payload.
pub type Task = (TaskView, Bytes);
/// The namespace, the name, the counters and the cancelled tasks of a queue.
pub type Queue = (String, String, Counters, u64);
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
            let mut stats = queue.stats.unwrap_or_default();
            let counters = Counters::take(&mut stats);
            match level {
                ..2 => Response::OldStats(counters),
                2.. => Response::OldCounts(counters, stats.cancelled),
            }
        }
        Response::Queues(Encoded(page), next) => {
            let queues = page.queues.into_iter();
            let (queues, recent) = queues.map(|queue| split_queue(queue, &mut more)).unzip();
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
    let (has_more, mut more) = (!more.is_empty(), more.into_iter());
    let stats = |counters: Counters, cancelled| {
        Response::Queue(Encoded(v1::Queue {
            stats: Some(counters.join(v1::QueueStatsResponse {
                cancelled,
                ..Default::default()
            })),
            ..v1::Queue::default()
        }))
    };
    Ok(match first {
        Response::OldClaimed(tasks) => {
            let tasks = tasks.into_iter().map(|one| {
                let rest: v1::ClaimedTask = next(&mut more)?;
                Ok(one.with(|task| join(task, rest.task.unwrap_or_default())))
            });
            Response::Claimed(tasks.collect::<Result<Vec<Claimed<_>>, DecodeError>>()?)
        }
        Response::OldTask(task) => Response::Task(Box::new(join(*task, next(&mut more)?))),
        Response::OldPage(page) => {
            let rests: Result<Vec<v1::Task>, _> = more.map(Message::decode).collect();
            let mut rests = rests?.into_iter();
            Response::Page(page.with(|task| join(task, rests.next().unwrap_or_default())))
        }
        Response::OldStats(counters) => stats(counters, 0),
        Response::OldCounts(counters, cancelled) => stats(counters, cancelled),
        Response::OldQueues(queues, place, recent) => {
            let queues = queues
                .into_iter()
                .zip(recent.into_iter().chain(iter::repeat(Vec::new())));
            let queues =
                queues.map(|(queue, recent)| Ok(join_queue(queue, recent, next(&mut more)?)));
            let page = v1::ListQueuesResponse {
                queues: queues.collect::<Result<_, DecodeError>>()?,
                ..v1::ListQueuesResponse::default()
            };
            Response::Queues(Encoded(page), place)
        }
        Response::Outcome(Outcome::Written(Ok(written))) if has_more => {
            let v1::RecordAcquired { lease_ms, .. } = next(&mut more)?;
            Response::Acquired { written, lease_ms }
        }
        response => response,
    })
}

fn encoded(message: impl Message) -> Bytes {
    message.encode_to_vec().into()
}

/// Decodes the later fields of the next item, which may have none.
fn next<M: Message + Default>(more: &mut impl Iterator<Item = Bytes>) -> Result<M, DecodeError> {
    M::decode(more.next().unwrap_or_default())
}

/// `item` puts the later fields of the task into the message that its answer has for each task.
fn split<M: Message>(
    mut shown: Shown,
    item: impl Fn(v1::Task) -> M,
    more: &mut Vec<Bytes>,
) -> Task {
    let first = (TaskView::take(&mut shown), take(&mut shown.task.payload));
    more.push(encoded(item(shown.task)));
    first
}

fn join((first, payload): Task, rest: v1::Task) -> Shown {
    first.join(v1::Task { payload, ..rest })
}

fn split_queue(mut queue: v1::ListedQueue, more: &mut Vec<Bytes>) -> (Queue, Vec<Sample>) {
    let stats = queue.stats.get_or_insert_default();
    let (counters, cancelled) = (Counters::take(stats), take(&mut stats.cancelled));
    let first = (
        take(&mut queue.namespace),
        take(&mut queue.queue),
        counters,
        cancelled,
    );
    let recent = take(&mut queue.recent).into_iter();
    more.push(encoded(queue));
    (
        first,
        recent
            .map(|mut sample| in_order(&mut sample).map(take))
            .collect(),
    )
}

fn join_queue(first: Queue, recent: Vec<Sample>, rest: v1::ListedQueue) -> v1::ListedQueue {
    let (namespace, queue, counters, cancelled) = first;
    let stats = counters.join(rest.stats.unwrap_or_default());
    let sample = |counts: Sample| {
        let mut sample = v1::QueueSample::default();
        let places = in_order(&mut sample).into_iter().zip(counts);
        places.for_each(|(place, count)| *place = count);
        sample
    };
    v1::ListedQueue {
        namespace,
        queue,
        stats: Some(v1::QueueStatsResponse { cancelled, ..stats }),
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
