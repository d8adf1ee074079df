//! Serves the web UI: static files, embedded in the binary, that get all their data from the HTTP API.

use axum::response::{IntoResponse, Response};
use http::header::{
    ACCEPT, CACHE_CONTROL, CONTENT_SECURITY_POLICY, CONTENT_TYPE, LOCATION, REFERRER_POLICY, VARY,
    X_CONTENT_TYPE_OPTIONS,
};
use http::{HeaderMap, Method, Request, StatusCode};

use crate::error::ApiResult;
use crate::http::routes::{method_matches, not_allowed};

const HTML: &str = "text/html; charset=utf-8";
const CSS: &str = "text/css; charset=utf-8";
const SCRIPT: &str = "text/javascript; charset=utf-8";

macro_rules! module {
    ($file:literal) => {
        (
            concat!("/ui/", $file),
            SCRIPT,
            include_str!(concat!("ui/", $file)),
        )
    };
}

/// Path, content type and content.
const FILES: &[(&str, &str, &str)] = &[
    ("/ui/", HTML, include_str!("ui/index.html")),
    ("/ui/style.css", CSS, include_str!("ui/style.css")),
    module!("account.js"),
    module!("api.js"),
    module!("chart-panel.js"),
    module!("charts.js"),
    module!("components.js"),
    module!("dialog.js"),
    module!("dom.js"),
    module!("fields.js"),
    module!("format.js"),
    module!("history.js"),
    module!("labels.js"),
    module!("live.js"),
    module!("messages.js"),
    module!("paged-list.js"),
    module!("queue/bulk.js"),
    module!("queue/failures.js"),
    module!("queue/filter-form.js"),
    module!("queue/filter.js"),
    module!("queue/group-actions.js"),
    module!("queue/groups.js"),
    module!("queue/held-groups.js"),
    module!("queue/settings.js"),
    module!("queue/task-list.js"),
    module!("schedule/editor.js"),
    module!("script.js"),
    module!("session.js"),
    module!("states.js"),
    module!("task/act.js"),
    module!("task/actions.js"),
    module!("task/attempts.js"),
    module!("task/editor.js"),
    module!("task/explanation.js"),
    module!("task/payload-editor.js"),
    module!("task/workflow.js"),
    module!("urls.js"),
    module!("views/find.js"),
    module!("views/namespaced.js"),
    module!("views/overview.js"),
    module!("views/queue.js"),
    module!("views/records.js"),
    module!("views/schedules.js"),
    module!("views/task.js"),
    module!("views/workers.js"),
    module!("views/workflow.js"),
    module!("views/workflows.js"),
    module!("workflow/actions.js"),
    module!("workflow/cards.js"),
    module!("workflow/draw-card.js"),
    module!("workflow/graph.js"),
    module!("workflow/read.js"),
    module!("workflow/status.js"),
    module!("workflow/steps.js"),
    module!("writes.js"),
];

/// The UI may load only its own files and connect only to the member that served it. Its icon is a data URL.
const POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; connect-src 'self'; img-src data:; \
                      base-uri 'none'; form-action 'none'; frame-ancestors 'none'";

/// Returns `None` if the request is not for the UI.
pub fn serve<B>(request: &Request<B>) -> Option<ApiResult<Response>> {
    let (method, path) = (request.method(), request.uri().path());
    let is_redirect = path == "/ui" || path == "/" && wants_html(request.headers());
    let found = FILES.iter().find(|(file_path, _, _)| *file_path == path);
    if !is_redirect && found.is_none() {
        return None;
    }
    if !method_matches(method, &Method::GET) {
        return Some(Err(not_allowed(method, path, &[&Method::GET])));
    }
    Some(Ok(match found {
        // A relative URL also works behind a proxy that adds a path prefix.
        None => (StatusCode::FOUND, [(LOCATION, "ui/"), (VARY, "accept")]).into_response(),
        Some((_, content_type, text)) => {
            let headers = [
                (CONTENT_TYPE, *content_type),
                (CONTENT_SECURITY_POLICY, POLICY),
                (X_CONTENT_TYPE_OPTIONS, "nosniff"),
                (REFERRER_POLICY, "no-referrer"),
                // Otherwise browsers would keep the old UI after an upgrade.
                (CACHE_CONTROL, "no-cache"),
            ];
            (headers, *text).into_response()
        }
    }))
}

fn wants_html(headers: &HeaderMap) -> bool {
    let accepted = headers.get(ACCEPT).and_then(|value| value.to_str().ok());
    accepted.is_some_and(|accepted| accepted.contains("text/html"))
}
