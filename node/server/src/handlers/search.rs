//! Converts lists, counts and actions to service requests. They share one filter.
//!
//! A request that older leaders understand goes to the leader. For any other, this member searches its own state.

use taskstore_wire::v1;

use super::operations::{MapResponse, Prepared};
use super::{create, local_read, page_size, page_token, responses, tasks};
use crate::error::ApiResult;
use service::request::{List, LocalRequest, Purpose, Request};
use state::commands::{Action, Command, Target, TaskAction};
use state::model::{Feature, Level, TaskState};
use state::query::{Criteria, Fingerprint, Search, Selection, TaskFilter};
use state::validate::{Bounded, Fields, REQUEST, each};

pub fn list(request: v1::ListRequest) -> Prepared<impl MapResponse<v1::ListResponse>> {
    let filter = v1::Filter {
        queue: request.queue,
        states: request.states,
        kind: request.kind,
        labels: request.labels,
        group: request.group,
        error: request.error,
        fingerprint: request.fingerprint,
        since_ms: request.since_ms,
        before_ms: request.before_ms,
        payload_contains: request.payload_contains,
        finished_from_ms: 0,
        finished_before_ms: 0,
    };
    let mut search = parse(&request.namespace, REQUEST, filter, &[])?;
    search.newest_first = request.newest_first;
    let page_size = page_size(request.page_size);
    let with_payload = tasks::view(request.view)? == v1::View::Full;
    if !request.page_token.is_empty() {
        search.filter.after_seq = page_token::decode_tasks(&request.page_token, &search)?;
    }
    let Search {
        namespace,
        filter,
        criteria,
        newest_first,
    } = search.clone();
    let read = if criteria == Criteria::default() && filter.kind.is_empty() && !newest_first {
        let list = List {
            namespace,
            queue: filter.queue,
            selection: filter.selection,
            page_size,
            after_seq: filter.after_seq,
            with_payload,
        };
        local_read(Request::List(list), request.min_revision, 0)
    } else {
        local(
            search.clone(),
            Purpose::List {
                page_size,
                with_payload,
            },
            request.min_revision,
        )
    };
    Ok((read, move |response| responses::list(response, &search)))
}

pub fn count(request: v1::CountRequest, level: Level) -> ApiResult<Request> {
    let action = (request.action != 0)
        .then(|| action(request.action))
        .transpose()?;
    let states = action.map_or(&[][..], default_states);
    let search = parse_member(&request.namespace, request.filter, states)?;
    let action = action.map(|action| for_search(action, &search, level));
    Ok(local(search, Purpose::Count(action), None))
}

pub fn failures(request: v1::ListFailuresRequest) -> ApiResult<Request> {
    let mut search = parse_member(&request.namespace, request.filter, &TaskState::FAILED)?;
    search.newest_first = request.newest_first;
    Ok(local(search, Purpose::GroupFailures, None))
}

pub fn act_on_one(namespace: &str, id: &str, action: Action) -> ApiResult<Request> {
    let id = REQUEST.task_id("id", id)?;
    act_on(namespace, Target::Ids(vec![id]), action)
}

pub fn act(request: v1::ActRequest, level: Level) -> ApiResult<Request> {
    let mut action = action(request.action)?;
    let target = match request.filter {
        None if request.ids.is_empty() && !request.workflow.is_empty() => {
            Target::Workflow(REQUEST.task_id("workflow", &request.workflow)?)
        }
        _ if !request.workflow.is_empty() => {
            let constraint = "cannot be combined with ids or filter";
            return Err(REQUEST.invalid("workflow", constraint).into());
        }
        Some(_) if !request.ids.is_empty() => {
            let constraint = "cannot be combined with filter";
            return Err(REQUEST.invalid("ids", constraint).into());
        }
        Some(_) => {
            let search = parse_member(&request.namespace, request.filter, default_states(action))?;
            action = for_search(action, &search, level);
            if search.criteria != Criteria::default() {
                return Ok(local(search, Purpose::Act(action), None));
            }
            Target::Filter(search.filter)
        }
        None if request.ids.is_empty() => {
            return Err(REQUEST.invalid("ids", "must not be empty").into());
        }
        None => Target::Ids(each("ids", &request.ids, |at, id| at.task_id("", id))?),
    };
    act_on(&request.namespace, target, action)
}

fn act_on(namespace: &str, target: Target, action: Action) -> ApiResult<Request> {
    Ok(Request::Write(Command::Act(TaskAction {
        namespace: REQUEST.name("namespace", namespace)?,
        target,
        action,
    })))
}

fn local(search: Search, purpose: Purpose, min_revision: Option<u64>) -> Request {
    let search = Box::new(search);
    Request::Local(LocalRequest::Search {
        search,
        purpose,
        min_revision,
    })
}

fn action(number: i32) -> ApiResult<Action> {
    match v1::Action::try_from(number) {
        Ok(v1::Action::Run) => Ok(Action::Run),
        Ok(v1::Action::Cancel) => Ok(Action::Cancel),
        Ok(v1::Action::Delete) => Ok(Action::Delete),
        Ok(v1::Action::Unspecified) | Err(_) => Err(REQUEST
            .invalid("action", "must be RUN, CANCEL or DELETE")
            .into()),
    }
}

/// A delete by state, time and kind is routine. One by state and label or group may be the erasure of a customer, but
/// not of work in progress. Any other may be an erasure that must leave nothing behind.
fn for_search(action: Action, search: &Search, level: Level) -> Action {
    let Search {
        filter, criteria, ..
    } = search;
    let by_time_and_group = Criteria {
        since_ms: criteria.since_ms,
        before_ms: criteria.before_ms,
        group: criteria.group.clone(),
        ..Criteria::default()
    };
    if action != Action::Delete || *criteria != by_time_and_group {
        return action;
    }
    let has_states = !filter.selection.states.is_empty();
    let has_owner = !(filter.selection.labels.is_empty() && criteria.group.is_empty());
    match has_owner {
        false if has_states || filter.kind.is_empty() => Action::routine_delete(level),
        true if has_states && level.has(Feature::WorkflowActions) => Action::Purge,
        _ => Action::Delete,
    }
}

/// A bulk retry selects only dead letters, because making every scheduled task due cannot be undone.
fn default_states(action: Action) -> &'static [TaskState] {
    match action {
        Action::Run => &[TaskState::Discarded],
        Action::Cancel | Action::Delete | Action::Prune | Action::Purge => &[],
    }
}

fn parse_member(
    namespace: &str,
    filter: Option<v1::Filter>,
    default_states: &[TaskState],
) -> ApiResult<Search> {
    let at = Fields::Member("filter");
    let filter = filter.ok_or_else(|| REQUEST.invalid("filter", "is required"))?;
    filter.check(at)?;
    parse(namespace, at, filter, default_states)
}

fn parse(
    namespace: &str,
    at: Fields,
    filter: v1::Filter,
    default_states: &[TaskState],
) -> ApiResult<Search> {
    let (namespace, queue) = (
        REQUEST.name("namespace", namespace)?,
        at.name("queue", &filter.queue)?,
    );
    create::labels(at, &filter.labels)?;
    at.filter_time_ms("since_ms", filter.since_ms)?;
    at.filter_time_ms("before_ms", filter.before_ms)?;
    at.filter_time_ms("finished_from_ms", filter.finished_from_ms)?;
    at.filter_time_ms("finished_before_ms", filter.finished_before_ms)?;
    let fingerprint = Fingerprint::parse(&filter.fingerprint);
    if fingerprint.is_none() && !filter.fingerprint.is_empty() {
        let constraint = "must be that of a failure cause, which starts with 12 hexadecimal digits";
        return Err(at.invalid("fingerprint", constraint).into());
    }
    let criteria = Criteria {
        group: filter.group,
        error: filter.error.to_ascii_lowercase(),
        fingerprint,
        since_ms: filter.since_ms,
        before_ms: filter.before_ms,
        payload: filter.payload_contains.to_ascii_lowercase(),
    };
    let states = match &filter.states[..] {
        // A task keeps its error while it runs again, and after it has succeeded.
        [] if criteria.has_error() => TaskState::FAILED.into(),
        [] => default_states.into(),
        numbers => states(numbers)?,
    };
    let filter = TaskFilter {
        queue,
        selection: Selection {
            states,
            labels: filter.labels,
        },
        kind: filter.kind,
        // Unfinished tasks have a finish time of 0, and must not match.
        finished_from_ms: match filter.finished_before_ms {
            0 => filter.finished_from_ms,
            _ => filter.finished_from_ms.max(1),
        },
        finished_before_ms: filter.finished_before_ms,
        after_seq: 0,
    };
    Ok(Search {
        criteria,
        ..Search::new(namespace, filter)
    })
}

pub fn states(numbers: &[i32]) -> ApiResult<Vec<TaskState>> {
    if numbers.len() > TaskState::ALL.len() {
        return Err(REQUEST
            .invalid("states", "must not contain duplicates")
            .into());
    }
    Ok(each("states", numbers, |at, number| {
        let mut all = TaskState::ALL.into_iter();
        let state = all.find(|state| v1::TaskState::from(*state) as i32 == *number);
        state.ok_or_else(|| at.invalid("", format!("must be a task state, got {number}")))
    })?)
}
