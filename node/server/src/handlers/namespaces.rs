//! The handler that deletes a namespace after a split.

use taskstore_wire::v1;

use super::responses::expect_response;
use crate::error::ApiResult;
use service::request::{Request, Response};
use state::commands::{Command, Outcome};
use state::validate::REQUEST;

pub fn delete(request: &v1::DeleteNamespaceRequest) -> ApiResult<Request> {
    let namespace = REQUEST.name("namespace", &request.namespace)?;
    Ok(Request::Write(Command::DeleteNamespace(namespace)))
}

pub fn deleted(response: Response) -> ApiResult<v1::DeleteNamespaceResponse> {
    let done = expect_response!(response,
        Response::Outcome(Outcome::NamespaceDeleted(result)) => result?,
    )?;
    Ok(v1::DeleteNamespaceResponse { done })
}
