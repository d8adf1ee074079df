//! Handlers for the groups of a queue: list, limits and pause.

use taskstore_wire::v1;

use super::operations::{MapResponse, Prepared};
use super::responses::expect_response;
use super::{page_size, page_token, queue_name, queues};
use crate::error::ApiResult;
use service::request::{LocalRequest, Request, Response};
use state::commands::{GroupChange, Outcome, SettingsChange};
use state::model::{Encoded, Rejection, Settings};
use state::query::{GroupQuery, GroupSelection};
use state::validate::REQUEST;

pub fn list(request: v1::ListGroupsRequest) -> Prepared<impl MapResponse<v1::ListGroupsResponse>> {
    let (namespace, queue) = queue_name(&request.namespace, &request.queue)?;
    let selection = match (request.overridden, request.group(), &*request.page_token) {
        (false, "", "") => GroupSelection::Largest,
        (false, group, "") => GroupSelection::One(group.into()),
        (true, "", "") => GroupSelection::Overridden(String::new()),
        (true, "", token) => {
            GroupSelection::Overridden(page_token::decode_groups(token, &namespace, &queue)?)
        }
        (false, ..) => {
            return Err(REQUEST
                .invalid("overridden", "is required with page_token")
                .into());
        }
        (true, ..) => {
            return Err(REQUEST
                .invalid("overridden", "cannot be combined with group")
                .into());
        }
    };
    let read = Request::Local(LocalRequest::ListGroups(GroupQuery {
        namespace: namespace.clone(),
        queue: queue.clone(),
        selection,
        page_size: page_size(request.page_size),
    }));
    Ok((read, move |response| {
        let mut page = expect_response!(response, Response::Groups(page) => page.0)?;
        if !page.next_page_token.is_empty() {
            page.next_page_token =
                page_token::encode_groups(&page.next_page_token, &namespace, &queue);
        }
        Ok(page)
    }))
}

pub fn set(request: &v1::SetGroupRequest) -> ApiResult<Request> {
    let limits = request.settings.unwrap_or_default();
    limits.check().map_err(Rejection::SettingsConflict)?;
    change(
        &request.namespace,
        &request.queue,
        &request.group,
        GroupChange::Limits(Encoded(limits)),
    )
}

pub fn update(request: &v1::UpdateGroupRequest) -> ApiResult<Request> {
    let update = GroupChange::Update(queues::settings_update(request.settings, &request.reset)?);
    change(&request.namespace, &request.queue, &request.group, update)
}

pub fn pause(request: &v1::PauseGroupRequest) -> ApiResult<Request> {
    let pause = GroupChange::Pause {
        duration_ms: request.duration_ms,
    };
    change(&request.namespace, &request.queue, &request.group, pause)
}

pub fn resume(request: &v1::ResumeGroupRequest) -> ApiResult<Request> {
    change(
        &request.namespace,
        &request.queue,
        &request.group,
        GroupChange::Resume,
    )
}

fn change(namespace: &str, queue: &str, group: &str, change: GroupChange) -> ApiResult<Request> {
    if group.is_empty() {
        return Err(REQUEST.invalid("group", "must not be empty").into());
    }
    queues::change(
        namespace,
        queue,
        SettingsChange::Group(group.into(), change),
    )
}

pub fn group(response: Response) -> ApiResult<v1::Group> {
    expect_response!(response, Response::Outcome(Outcome::Group(result)) => result?.0)
}
