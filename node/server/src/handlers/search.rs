//! Converts lists, counts and actions to service requests. They share one filter.
//!
//! A plain list, or an action without search criteria, goes to the leader. For any other request,
//! this member searches its own state.

use taskstore_wire::v1;

use super::operations::{MapResponse, Prepared};
use super::{create, local_read, page_size, page_token, responses, tasks};
use crate::error::ApiResult;
use service::request::{List, LocalRequest, Purpose, Request};
use state::commands::{Action, Command, Target, TaskAction};
use state::model::{Seen, TaskState};
use state::query::{Criteria, Fingerprint, Search, Selection, TaskFilter};
use state::validate::{Bounded, Fields, Invalid, REQUEST, each};

const FILTER: Fields = Fields::Member("filter");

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
        ..v1::Filter::default()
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

pub fn count(request: v1::CountRequest) -> ApiResult<Request> {
    let action = (request.action != 0)
        .then(|| action(request.action, request.force))
        .transpose()?;
    let states = action.map_or(&[][..], default_states);
    let search = parse_member(&request.namespace, request.filter, states)?;
    let action = action.map(|action| for_search(action, &search));
    Ok(local(search, Purpose::Count(action), None))
}

pub fn failures(request: v1::ListFailuresRequest) -> ApiResult<Request> {
    let mut search = parse_member(&request.namespace, request.filter, &TaskState::FAILED)?;
    search.newest_first = request.newest_first;
    Ok(local(search, Purpose::GroupFailures, None))
}

pub fn act_on_one(namespace: &str, id: &str, action: Action) -> ApiResult<Request> {
    let id = REQUEST.task_id("id", id)?;
    act_on(namespace, Target::Ids(vec![id]), action, None)
}

pub fn act(request: v1::ActRequest) -> Prepared<impl MapResponse<v1::ActResponse>> {
    let request = act_request(request)?;
    let is_erasure = match &request {
        Request::Write(Command::Act(act)) => act.action == Action::Delete,
        Request::Local(LocalRequest::Search { purpose, .. }) => {
            *purpose == Purpose::Act(Action::Delete)
        }
        _ => false,
    };
    Ok((request, move |response| {
        responses::act(response, is_erasure)
    }))
}

fn act_request(request: v1::ActRequest) -> ApiResult<Request> {
    let mut action = action(request.action, request.force)?;
    if request.max_revision.is_none() && request.max_lease_token.is_some() {
        return Err(REQUEST
            .invalid("max_lease_token", "requires max_revision")
            .into());
    }
    let seen = request.max_revision.map(|revision| Seen {
        revision,
        lease_token: request.max_lease_token.unwrap_or(0),
    });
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
        Some(ref filter) => {
            let confirmed = check_scope(filter, action);
            let mut search =
                parse_member(&request.namespace, request.filter, default_states(action))?;
            confirmed?;
            action = for_search(action, &search);
            search.criteria.seen = seen;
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
    act_on(&request.namespace, target, action, seen)
}

/// Requires `all` for an action that is probably wider than intended.
fn check_scope(filter: &v1::Filter, action: Action) -> Result<(), Invalid> {
    let whole_queue = v1::Filter {
        queue: filter.queue.clone(),
        ..v1::Filter::default()
    };
    let is_by_age = filter.since_ms.or(filter.before_ms).is_some();
    let has_states = !filter.states.is_empty()
        || filter.error.is_some()
        || filter.fingerprint.is_some()
        || filter
            .finished_from_ms
            .or(filter.finished_before_ms)
            .is_some();
    let constraint = match action.kind() {
        _ if filter.all => return Ok(()),
        Action::Cancel | Action::Delete if *filter == whole_queue => {
            "is required to cancel or delete every task of a queue"
        }
        Action::Delete if is_by_age && !has_states => {
            "or states is required to delete by age, which would include unfinished tasks"
        }
        _ => return Ok(()),
    };
    Err(FILTER.invalid("all", constraint))
}

fn act_on(
    namespace: &str,
    target: Target,
    action: Action,
    seen: Option<Seen>,
) -> ApiResult<Request> {
    Ok(Request::Write(Command::Act(TaskAction {
        namespace: REQUEST.name("namespace", namespace)?,
        target,
        action,
        seen,
    })))
}

fn local(search: Search, purpose: Purpose, min_revision: Option<u64>) -> Request {
    let search = Box::new(search);
    Request::Local(LocalRequest::Search {
        search,
        purpose,
        min_revision,
        by: None,
    })
}

pub fn delete(force: bool) -> Action {
    match force {
        true => Action::ForceDelete,
        false => Action::Delete,
    }
}

fn action(number: i32, force: bool) -> ApiResult<Action> {
    match v1::Action::try_from(number) {
        Ok(v1::Action::Run | v1::Action::Cancel) if force => {
            Err(REQUEST.invalid("force", "applies only to DELETE").into())
        }
        Ok(v1::Action::Run) => Ok(Action::Run),
        Ok(v1::Action::Cancel) => Ok(Action::Cancel),
        Ok(v1::Action::Delete) => Ok(delete(force)),
        Ok(v1::Action::Unspecified) | Err(_) => Err(REQUEST
            .invalid("action", "must be RUN, CANCEL or DELETE")
            .into()),
    }
}

/// A delete by state, time and kind is routine. One by state and label or group may be the erasure of a customer, but
/// not of work in progress. Any other may be an erasure that must leave nothing behind.
///
/// A retry runs an expired task only if it names the task's error.
fn for_search(action: Action, search: &Search) -> Action {
    let Search {
        filter, criteria, ..
    } = search;
    if action == Action::Run && !criteria.has_error() {
        return Action::RunUnexpired;
    }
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
        false if has_states || filter.kind.is_empty() => Action::Prune,
        true if has_states => Action::Purge,
        _ => Action::Delete,
    }
}

/// A bulk retry selects only dead letters, because making every scheduled task due cannot be undone.
fn default_states(action: Action) -> &'static [TaskState] {
    match action.kind() {
        Action::Run => &[TaskState::Discarded],
        _ => &[],
    }
}

fn parse_member(
    namespace: &str,
    filter: Option<v1::Filter>,
    default_states: &[TaskState],
) -> ApiResult<Search> {
    let filter = filter.ok_or_else(|| REQUEST.invalid("filter", "is required"))?;
    filter.check(FILTER)?;
    parse(namespace, FILTER, filter, default_states)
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
    at.filter_time_ms("since_ms", filter.since_ms())?;
    at.filter_time_ms("before_ms", filter.before_ms())?;
    at.filter_time_ms("finished_from_ms", filter.finished_from_ms())?;
    at.filter_time_ms("finished_before_ms", filter.finished_before_ms())?;
    let fingerprint = Fingerprint::parse(filter.fingerprint());
    if fingerprint.is_none() && filter.fingerprint.is_some() {
        let constraint = "must be that of a failure cause, which starts with 12 hexadecimal digits";
        return Err(at.invalid("fingerprint", constraint).into());
    }
    let criteria = Criteria {
        group: filter.group().to_owned(),
        error: filter.error().to_ascii_lowercase(),
        fingerprint,
        since_ms: filter.since_ms(),
        before_ms: filter.before_ms(),
        payload: filter.payload_contains().to_ascii_lowercase(),
        seen: None,
    };
    let states = match &filter.states[..] {
        // A task keeps its error while it runs again, and after it has succeeded.
        [] if criteria.has_error() => TaskState::FAILED.into(),
        [] => default_states.into(),
        numbers => states(numbers)?,
    };
    let filter = TaskFilter {
        queue,
        kind: filter.kind().to_owned(),
        // Unfinished tasks have a finish time of 0, and must not match.
        finished_from_ms: filter
            .finished_from_ms
            .unwrap_or(filter.finished_before_ms.is_some().into()),
        finished_before_ms: filter.finished_before_ms(),
        selection: Selection {
            states,
            labels: filter.labels,
        },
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
