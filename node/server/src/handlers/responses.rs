//! Converts the service's responses about tasks, queue lists and members to protobuf.

use std::fmt;

use taskstore_wire::v1;
use taskstore_wire::v1::settle_result::Result as SettleItem;

use super::Handling;
use super::page_token;
use crate::error::{ApiResult, Problem, Reason};
use service::request::{MemberView, Response};
use state::commands::{BulkProgress, Created, Outcome, Settled};
use state::model::Rejection;
use state::query::{QueueFilter, Search, WorkflowQuery};

/// Matches the expected variants of a response. Any other is an internal error.
macro_rules! expect_response {
    ($response:expr, $($part:pat => $taken:expr),+ $(,)?) => {
        match $response {
            $($part => Ok($taken),)+
            other => Err($crate::handlers::responses::unexpected(&other)),
        }
    };
}
pub(crate) use expect_response;

pub fn unexpected(response: &impl fmt::Debug) -> Problem {
    tracing::error!(?response, "unexpected response from the service");
    Problem::internal("unexpected response from the service")
}

fn one<T>(results: Vec<T>) -> ApiResult<T> {
    let unexpected = |_| Problem::internal("unexpected number of results from the service");
    let [result] = <[T; 1]>::try_from(results).map_err(unexpected)?;
    Ok(result)
}

fn create_response(created: Created) -> v1::CreateResponse {
    v1::CreateResponse {
        id: created.id.to_text(),
        revision: created.revision,
        existed: created.existed,
    }
}

fn created(response: Response) -> ApiResult<Vec<Result<Created, Rejection>>> {
    expect_response!(response,
        Response::Outcome(Outcome::Created(results)) => results,
        Response::Outcome(Outcome::BatchRejected { at, rejection }) => Err(Problem::from(rejection).with("index", at))?,
    )
}

pub fn create(response: Response) -> ApiResult<v1::CreateResponse> {
    Ok(create_response(one(created(response)?)??))
}

pub fn create_batch(response: Response, handling: Handling) -> ApiResult<v1::CreateBatchResponse> {
    use v1::create_result::Result as Item;
    let results = created(response)?;
    if handling == Handling::Strict
        && let Some(shortage) = total_shortage(&results)
    {
        return Err(shortage.clone().into());
    }
    let results = results.into_iter().map(|result| {
        let item = match result {
            Ok(created) => Item::Created(create_response(created)),
            Err(rejection) => Item::Error(Problem::from(rejection).into_item()),
        };
        v1::CreateResult { result: Some(item) }
    });
    Ok(v1::CreateBatchResponse {
        results: results.collect(),
    })
}

/// Returns the rejection for lack of space, if none of the batch's tasks exists. The request then fails, so that a
/// caller that checks only the status loses nothing.
fn total_shortage(results: &[Result<Created, Rejection>]) -> Option<&Rejection> {
    let mut shortage = None;
    for result in results {
        match result {
            Ok(_) | Err(Rejection::Duplicate { .. } | Rejection::AlreadyEnded { .. }) => {
                return None;
            }
            Err(rejection @ Rejection::NoSpace(_)) => shortage = shortage.or(Some(rejection)),
            Err(_) => {}
        }
    }
    shortage
}

fn settle_response(settled: Settled) -> v1::SettleResponse {
    v1::SettleResponse {
        state: v1::TaskState::from(settled.state).into(),
        revision: settled.revision,
        workflow_continues: false,
    }
}

/// The state is unspecified for a record lease.
pub fn settle(response: Response) -> ApiResult<v1::SettleResponse> {
    expect_response!(one_change(response)?, SettleItem::Settled(settled) => settled)
}

pub fn extend(response: Response) -> ApiResult<v1::ExtendResponse> {
    expect_response!(one_change(response)?, SettleItem::Extended(extended) => extended)
}

fn one_change(response: Response) -> ApiResult<SettleItem> {
    changed(expect_response!(response,
        Response::Outcomes(outcomes) => one(outcomes)?,
        Response::Outcome(outcome) => outcome,
    )?)
}

fn changed(outcome: Outcome) -> ApiResult<SettleItem> {
    match outcome {
        Outcome::Settled(results) => Ok(SettleItem::Settled(settle_response(one(results)??))),
        Outcome::Extended(result) => Ok(SettleItem::Extended(v1::ExtendResponse {
            lease_ms: result?,
        })),
        Outcome::Written(result) => {
            let written = result.map_err(|failed| failed.rejection)?;
            Ok(SettleItem::Settled(v1::SettleResponse {
                revision: written.revision,
                ..Default::default()
            }))
        }
        other => Err(unexpected(&other)),
    }
}

pub fn settle_batch(response: Response) -> ApiResult<v1::SettleBatchResponse> {
    let outcomes: Vec<Outcome> = expect_response!(response,
        Response::Outcomes(outcomes) => outcomes,
        Response::Outcome(Outcome::Settled(results)) => {
            let each = results.into_iter();
            each.map(|result| Outcome::Settled(vec![result])).collect()
        },
    )?;
    let results = outcomes.into_iter().map(|outcome| {
        let item =
            changed(outcome).unwrap_or_else(|problem| SettleItem::Error(problem.into_item()));
        v1::SettleResult { result: Some(item) }
    });
    Ok(v1::SettleBatchResponse {
        results: results.collect(),
    })
}

/// The result for each id of an action.
fn acted(response: Response) -> ApiResult<Vec<Result<v1::SettleResponse, Rejection>>> {
    let (results, continuing) = expect_response!(response,
        Response::Outcome(Outcome::Acted(results)) => (results, Vec::new()),
        Response::Outcome(Outcome::Continuing { results, positions }) => (results, positions),
    )?;
    let of_one = |(result, position): (Result<Settled, Rejection>, u32)| {
        Ok(v1::SettleResponse {
            workflow_continues: continuing.contains(&position),
            ..settle_response(result?)
        })
    };
    Ok(results.into_iter().zip(0..).map(of_one).collect())
}

pub fn act_on_one(response: Response) -> ApiResult<v1::SettleResponse> {
    Ok(one(acted(response)?)??)
}

/// An erasure fails if it has spared anything, because its caller may read nothing but the status.
pub fn act(response: Response, is_erasure: bool) -> ApiResult<v1::ActResponse> {
    use v1::act_result::Result as Item;
    if let Response::Outcome(outcome) = &response
        && let Some(progress) = outcome.bulk_progress()
    {
        if is_erasure && progress.spared > 0 && progress.next_after_seq == 0 {
            let BulkProgress { tasks, spared, .. } = progress;
            let detail = format!(
                "deleted {tasks} tasks, but not {spared} steps of running or stuck workflows; cancel those and wait, or pass force"
            );
            return Err(Problem::new(Reason::WrongState, detail)
                .with("tasks", tasks)
                .with("spared", spared));
        }
        return Ok(v1::ActResponse {
            results: Vec::new(),
            tasks: progress.tasks,
            more: progress.next_after_seq > 0,
            spared: progress.spared,
            needed: progress.needed,
        });
    }
    let of_one = |result: Result<v1::SettleResponse, Rejection>| {
        let item = match result {
            Ok(done) => Item::Done(done),
            Err(rejection) => Item::Error(Problem::from(rejection).into_item()),
        };
        v1::ActResult { result: Some(item) }
    };
    Ok(v1::ActResponse {
        results: acted(response)?.into_iter().map(of_one).collect(),
        ..Default::default()
    })
}

pub fn claim(response: Response) -> ApiResult<v1::ClaimResponse> {
    let tasks = expect_response!(response, Response::Claimed(tasks) => tasks)?;
    let tasks = tasks.into_iter().map(|claimed| v1::ClaimedTask {
        task: Some(claimed.task.task),
        lease_token: claimed.token.0,
        lease_ms: claimed.lease_ms,
    });
    Ok(v1::ClaimResponse {
        tasks: tasks.collect(),
    })
}

pub fn get(response: Response) -> ApiResult<v1::Task> {
    expect_response!(response, Response::Task(view) => view.task)
}

pub fn workflow(response: Response, query: &WorkflowQuery) -> ApiResult<v1::Workflow> {
    let page = expect_response!(response, Response::Workflow(page) => page)?;
    Ok(v1::Workflow {
        id: page.last_step.to_text(),
        state: v1::TaskState::from(page.state).into(),
        counts: state::query::step_counts(page.counts),
        next_page_token: match page.steps.next_after_seq {
            0 => String::new(),
            after_seq => page_token::encode_steps(after_seq, query),
        },
        steps: page.steps.tasks.into_iter().map(|view| view.task).collect(),
        status: page.summary.status.into(),
        failing_step: page.summary.failing_step,
        failing_error: page.summary.failing_error,
        revision: page.steps.revision,
    })
}

pub fn list(response: Response, search: &Search) -> ApiResult<v1::ListResponse> {
    let (page, searched_percent) = match response {
        Response::Searched(page, percent) => (page, percent),
        response => (expect_response!(response, Response::Page(page) => page)?, 0),
    };
    let next_page_token = match page.next_after_seq {
        0 => String::new(),
        after_seq => page_token::encode_tasks(after_seq, search),
    };
    Ok(v1::ListResponse {
        tasks: page.tasks.into_iter().map(|view| view.task).collect(),
        next_page_token,
        revision: page.revision,
        searched_percent,
    })
}

pub fn count(response: Response) -> ApiResult<v1::CountResponse> {
    expect_response!(response, Response::Count(count) => count)
}

pub fn failures(response: Response) -> ApiResult<v1::ListFailuresResponse> {
    expect_response!(response, Response::Failures(failures) => failures)
}

pub fn check_leases(response: Response) -> ApiResult<v1::CheckLeasesResponse> {
    expect_response!(response, Response::CheckedLeases(checked) => checked)
}

pub fn queue_stats(response: Response) -> ApiResult<v1::QueueStatsResponse> {
    expect_response!(response, Response::Queue(queue) => queue.0.stats.unwrap_or_default())
}

pub fn list_queues(response: Response, filter: &QueueFilter) -> ApiResult<v1::ListQueuesResponse> {
    let (queues, next) =
        expect_response!(response, Response::Queues(queues, next) => (queues, next))?;
    let next = next.map(|next| page_token::encode_queues(&next, filter));
    Ok(v1::ListQueuesResponse {
        queues: queues.into_iter().map(|queue| queue.0).collect(),
        next_page_token: next.unwrap_or_default(),
    })
}

pub fn list_workers(response: Response) -> ApiResult<v1::ListWorkersResponse> {
    expect_response!(response, Response::Workers(workers) => workers)
}

pub fn list_members(response: Response) -> ApiResult<v1::ListMembersResponse> {
    let members = expect_response!(response, Response::Members(members) => members)?;
    Ok(v1::ListMembersResponse {
        members: members.into_iter().map(member).collect(),
    })
}

fn member(view: MemberView) -> v1::ListedMember {
    let named = v1::ListedMember {
        id: view.id.0,
        name: view.name,
        votes: view.is_voter,
        ..v1::ListedMember::default()
    };
    match view.status {
        None => named,
        Some(status) => v1::ListedMember {
            answers: true,
            leads: status.leads,
            ready: status.ready,
            disk_high_water: status.disk_high_water,
            version: status.version,
            applied_index: status.applied_index,
            backup_ms: status.backup_ms,
            ..named
        },
    }
}
