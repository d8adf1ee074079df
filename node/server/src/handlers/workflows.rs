//! Converts the read of a workflow.

use taskstore_wire::v1;

use super::operations::{MapResponse, Prepared};
use super::{page_size, page_token, responses, search, tasks};
use service::request::{LocalRequest, Request};
use state::query::WorkflowQuery;
use state::validate::REQUEST;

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
