//! Converts the reads of workflows.

use taskstore_wire::v1;

use super::operations::{MapResponse, Prepared};
use super::responses::expect_response;
use super::{create, page_size, page_token, responses, search, tasks};
use crate::error::ApiResult;
use service::request::{LocalRequest, Request, Response};
use state::model::TaskState;
use state::query::{ListWorkflows, StepFilter, WorkflowQuery};
use state::validate::{REQUEST, each};

pub fn get(request: v1::GetWorkflowRequest) -> Prepared<impl MapResponse<v1::Workflow>> {
    let mut query = WorkflowQuery {
        namespace: REQUEST.name("namespace", &request.namespace)?,
        id: REQUEST.task_id("id", &request.id)?,
        only_children: request.children,
        states: search::states(&request.states)?,
        with_payload: tasks::view(request.view)? == v1::View::Full,
        page_size: page_size(request.page_size),
        after_seq: 0,
    };
    if !request.page_token.is_empty() {
        query.after_seq = page_token::decode_steps(&request.page_token, &query)?;
    }
    let read = Request::Local(LocalRequest::Workflow {
        query: query.clone(),
        by: None,
    });
    Ok((read, move |response| responses::workflow(response, &query)))
}

pub fn list(
    request: v1::ListWorkflowsRequest,
) -> Prepared<impl MapResponse<v1::ListWorkflowsResponse>> {
    let namespace = REQUEST.name("namespace", &request.namespace)?;
    let states = search::states(&request.states)?;
    if states
        .iter()
        .any(|it| *it != TaskState::Running && !TaskState::FINISHED.contains(it))
    {
        let constraint = "must be RUNNING, COMPLETED, DISCARDED or CANCELLED";
        return Err(REQUEST.invalid("states", constraint).into());
    }
    create::labels(REQUEST, &request.labels)?;
    let list = ListWorkflows {
        namespace: namespace.clone(),
        states,
        statuses: statuses(&request.statuses)?,
        step: StepFilter {
            group: request.group,
            labels: request.labels,
        },
        page_size: page_size(request.page_size),
        before_seq: Some(match &*request.page_token {
            "" => u64::MAX,
            token => page_token::decode_workflows(token, &namespace)?,
        }),
    };
    let read = Request::Local(LocalRequest::ListWorkflows { list, by: None });
    Ok((read, move |response| {
        let token = |before_seq| page_token::encode_workflows(before_seq, &namespace);
        expect_response!(response, Response::Workflows(page, next) => v1::ListWorkflowsResponse {
            workflows: page.into_iter().map(|it| it.0).collect(),
            next_page_token: next.map(token).unwrap_or_default(),
        })
    }))
}

fn statuses(numbers: &[i32]) -> ApiResult<Vec<v1::WorkflowStatus>> {
    let mut statuses = each("statuses", numbers, |at, number| {
        let status = v1::WorkflowStatus::try_from(*number).ok();
        let status = status.filter(|it| *it != v1::WorkflowStatus::Unspecified);
        status.ok_or_else(|| at.invalid("", format!("must be a workflow status, got {number}")))
    })?;
    // Each workflow is compared with the whole list.
    statuses.sort();
    statuses.dedup();
    Ok(statuses)
}
