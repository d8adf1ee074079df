//! Checks new tasks, and makes the command that creates them.

use taskstore_api::v1;

use super::convert::{Arrival, Checked, or_minted, place};
use limits::*;
use service::level;
use service::request::Request;
use state::command::{CreateTasks, Extras, NewTask, Rejection};
use state::creates;
use state::id::Name;
use state::task::details::Details;
use state::validate::{Fields, REQUEST, each};

pub fn create(request: v1::CreateRequest, arrival: Arrival) -> Checked<Request> {
    let missing = || REQUEST.invalid("task", "must be given");
    let task = request.task.ok_or_else(missing)?;
    let (namespace, queue) = place(&request.namespace, &request.queue)?;
    let tasks = vec![new_task(REQUEST, task, arrival)?];
    Ok(create_all(namespace, queue, tasks, arrival))
}

pub fn create_batch(request: v1::CreateBatchRequest, arrival: Arrival) -> Checked<Request> {
    let (namespace, queue) = place(&request.namespace, &request.queue)?;
    let tasks = each("tasks", request.tasks, |at, task| {
        new_task(at, task, arrival)
    })?;
    // Everything else of a task is small.
    let sizes = tasks
        .iter()
        .map(|(task, extras)| task.payload.len() + extras.bytes());
    REQUEST.fits("tasks", sizes.sum(), BATCH_BYTES_MAX)?;
    Ok(create_all(namespace, queue, tasks, arrival))
}

fn create_all(
    namespace: Name,
    queue: Name,
    tasks: Vec<(NewTask, Extras)>,
    arrival: Arrival,
) -> Request {
    let create = CreateTasks {
        namespace,
        queue,
        tasks,
    };
    Request::Write(create.at_level(arrival.level))
}

/// Carried fields are among the details, and need no check of their own.
fn details(at: Fields, task: &v1::NewTask, arrival: Arrival) -> Checked<Option<Box<Details>>> {
    let carried = arrival.carried.get(at.place()).cloned();
    let Some(details) = Details::of(task, carried.unwrap_or_default()) else {
        return Ok(None);
    };
    if arrival.level < 5 {
        // Clients add a trace by themselves, which must not cost the task while a store is upgraded.
        return match details.decides() {
            true => Err(Rejection::FeatureNotActive { level: 5 }.into()),
            false => Ok(None),
        };
    }
    labels(at, &task.labels)?;
    at.time_ms("start_by_ms", task.start_by_ms, arrival.now_ms)?;
    if task.start_by_ms != 0 && task.start_by_ms < task.not_before_ms {
        let bound = "must not be before not_before_ms";
        return Err(at.invalid("start_by_ms", bound).into());
    }
    let whole = "labels, traceparent and tracestate together";
    at.fits(whole, details.bytes(), DETAILS_BYTES_MAX)?;
    Ok(Some(details))
}

pub fn labels(at: Fields, labels: &[String]) -> Checked<()> {
    let is_malformed = |label: &String| label.is_empty() || label.contains(',');
    if labels.iter().any(is_malformed) {
        let bound = "must have no empty text, and none with a comma";
        return Err(at.invalid("labels", bound).into());
    }
    Ok(())
}

/// Checks a new task that is within its bounds, and gives it what its caller has left out.
pub fn new_task(at: Fields, mut task: v1::NewTask, arrival: Arrival) -> Checked<(NewTask, Extras)> {
    if task.unique_key.is_empty() && (task.unique_running || task.replace) {
        return Err(at.invalid("unique_key", "must be given, too").into());
    }
    let details = details(at, &task, arrival)?;
    if !task.parent.is_empty() {
        at.task_id("parent", &task.parent)?;
        if task.parent == task.id {
            return Err(at.invalid("parent", "must be another task").into());
        }
    }
    task.id = or_minted(task.id);
    let id = at.new_task_id(&task.id)?;
    at.time_ms("not_before_ms", task.not_before_ms, arrival.now_ms)?;
    if task.attempts_max == 0 {
        task.attempts_max = level::attempts_default(arrival.level);
    }
    Ok(creates::of_message(id, task, details))
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use prost::Message;
    use state::task::carried::Carried;

    use super::*;
    use crate::convert::tests::fits;
    use crate::operations::Call;

    const ARRIVAL: Arrival = Arrival {
        now_ms: 0,
        level: 1,
        carried: &[],
    };

    /// Every text, number and payload of the batch is as large as allowed, and one entry still holds the
    /// batch.
    #[test]
    fn the_largest_batch_of_creates_fits_into_an_entry() {
        let bytes = BATCH_BYTES_MAX / BATCH_ITEMS_MAX;
        fits(create_batch(batch(vec![7; bytes], String::new()), ARRIVAL).unwrap());
        // The number and the length of the field take five bytes.
        let mut largest = batch(Vec::new(), "s".repeat(bytes - 5));
        for task in &mut largest.tasks {
            (task.run_ms_max, task.start_by_ms) = (u64::MAX, NOT_BEFORE_AHEAD_MS_MAX);
        }
        let create = |batch: v1::CreateBatchRequest| {
            let carried = batch
                .tasks
                .iter()
                .map(|task| Carried::of(&task.encode_to_vec()));
            let carried = &carried.collect::<Vec<_>>();
            create_batch(
                batch,
                Arrival {
                    level: 5,
                    carried,
                    ..ARRIVAL
                },
            )
        };
        fits(create(largest).unwrap());
        assert!(create(batch(vec![7; bytes], "s".into())).is_err());
    }

    fn batch(payload: Vec<u8>, tracestate: String) -> v1::CreateBatchRequest {
        let kind = "k".repeat(NEW_TASK_KIND_BYTES_MAX);
        let payload = Bytes::from(payload);
        let tasks = (0..BATCH_ITEMS_MAX).map(|n| v1::NewTask {
            id: format!("{n:0width$}", width = TASK_ID_BYTES_MAX),
            kind: kind.clone(),
            content_type: kind.clone(),
            payload: payload.clone(),
            priority: NEW_TASK_PRIORITY_MAX as u32,
            not_before_ms: NOT_BEFORE_AHEAD_MS_MAX,
            lease_ms: NEW_TASK_LEASE_MS_MAX,
            attempts_max: ATTEMPTS_MAX,
            unique_key: kind.clone(),
            unique_running: true,
            replace: true,
            group: kind.clone(),
            parent: "p".repeat(TASK_ID_BYTES_MAX),
            tracestate: tracestate.clone(),
            ..Default::default()
        });
        v1::CreateBatchRequest {
            namespace: "n".repeat(NAME_CHARS_MAX),
            queue: "q".repeat(NAME_CHARS_MAX),
            tasks: tasks.collect(),
        }
    }

    #[test]
    fn a_store_below_level_5_takes_a_task_without_its_trace_and_refuses_one_with_labels() {
        let mut task = v1::NewTask {
            traceparent: "00-1-2-01".into(),
            ..v1::NewTask::default()
        };
        let arrival = Arrival {
            level: 4,
            carried: &[Carried::of(&task.encode_to_vec())],
            ..ARRIVAL
        };
        let (_, extras) = new_task(REQUEST, task.clone(), arrival).unwrap();
        assert_eq!(extras, Extras::default());
        task.labels.push("customer=7".into());
        assert!(new_task(REQUEST, task, arrival).is_err());
    }

    #[test]
    fn texts_are_bounded_in_bytes() {
        let kind = "\u{1f980}".repeat(NEW_TASK_KIND_BYTES_MAX / 4 + 1);
        let request = v1::CreateRequest {
            namespace: "n".into(),
            queue: "q".into(),
            task: Some(v1::NewTask {
                kind,
                ..v1::NewTask::default()
            }),
        };
        assert!(request.ask(ARRIVAL).is_err());
    }
}
