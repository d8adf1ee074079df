//! Tells the web UI who is signed in, and what they may do. Behind a proxy, the browser never sees the token.

use axum::Json;
use axum::response::{IntoResponse, Response};
use http::header::CACHE_CONTROL;
use http::{Method, Request};
use serde_json::{Value, json};

use crate::error::ApiResult;
use crate::handlers::dispatch::Dispatcher;
use state::model::{AccessPolicy, Caller, Pattern, Permission, ResourceKind};

/// Returns `None` if the request is for something else.
pub fn serve<B>(dispatcher: &Dispatcher, request: &Request<B>) -> Option<ApiResult<Response>> {
    (request.uri().path() == "/ui/session" && request.method() == Method::GET).then(|| {
        dispatcher.authenticate(None)?;
        let session = match dispatcher.caller()? {
            None => json!({"name": null, "grants": null}),
            Some((rules, caller)) => {
                json!({"grants": grants(&rules.access, &caller), "name": name(caller)})
            }
        };
        Ok(([(CACHE_CONTROL, "no-store")], Json(session)).into_response())
    })
}

fn name(caller: Caller) -> String {
    match caller {
        Caller::User { name, .. } => name,
        other => other.to_string(),
    }
}

/// One entry for each permission of each rule that applies to the caller.
fn grants(policy: &AccessPolicy, caller: &Caller) -> Vec<Value> {
    let texts = |patterns: &[Pattern]| Vec::from_iter(patterns.iter().map(Pattern::to_string));
    let of = |permission: Permission| {
        policy.granting(caller, permission).map(move |rule| {
            json!({
                "permission": permission.to_string(),
                "namespaces": texts(&rule.namespaces),
                "queues": texts(rule.patterns(ResourceKind::Queues)),
                "keys": texts(rule.patterns(ResourceKind::Records)),
            })
        })
    };
    Permission::ALL.into_iter().flat_map(of).collect()
}
