//! The handlers that list namespaces, and delete one after a split.

use taskstore_wire::v1;

use super::responses::expect_response;
use super::{page_size, page_token};
use crate::error::ApiResult;
use service::request::{Request, Response};
use state::commands::{Command, Outcome};
use state::validate::REQUEST;

pub fn list(request: &v1::ListNamespacesRequest) -> ApiResult<Request> {
    let from = match request.page_token.as_str() {
        "" => String::new(),
        token => page_token::decode_namespaces(token)?,
    };
    let page_size = page_size(request.page_size);
    Ok(Request::ListNamespaces { from, page_size })
}

pub fn listed(response: Response) -> ApiResult<v1::ListNamespacesResponse> {
    let (namespaces, next) =
        expect_response!(response, Response::Namespaces(page, next) => (page, next))?;
    Ok(v1::ListNamespacesResponse {
        namespaces: namespaces.into_iter().map(|it| it.0).collect(),
        next_page_token: next
            .as_ref()
            .map(page_token::encode_namespaces)
            .unwrap_or_default(),
    })
}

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
