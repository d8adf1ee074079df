//! Counts admin requests by method, to show what the operator asked of a member and when.

use std::sync::Arc;

use axum::Router;
use axum::extract::{Request, State};
use axum::middleware::{Next, from_fn_with_state};
use axum::response::Response;
use tonic::{Code, Status};

use service::metrics::Metrics;

/// Also counts requests that the client cancels.
pub fn counted(admin: Router, metrics: Arc<Metrics>) -> Router {
    admin.layer(from_fn_with_state(metrics, count))
}

async fn count(State(metrics): State<Arc<Metrics>>, request: Request, next: Next) -> Response {
    let method = request.uri().path().rsplit('/').next();
    let mut guard = CountOnDrop {
        method: Some(method.unwrap_or_default().to_owned()),
        metrics,
    };
    let response = next.run(request).await;
    let status = Status::from_header_map(response.headers());
    let is_unknown = status.is_some_and(|status| status.code() == Code::Unimplemented);
    guard.method.take_if(|_| is_unknown);
    response
}

/// Unknown methods are not counted, to limit label cardinality.
struct CountOnDrop {
    method: Option<String>,
    metrics: Arc<Metrics>,
}

impl Drop for CountOnDrop {
    fn drop(&mut self) {
        if let Some(method) = self.method.take() {
            self.metrics.record_admin_request(method);
        }
    }
}

#[cfg(test)]
mod tests {
    use axum::body::Body;
    use axum::routing::post;
    use tower::ServiceExt;

    use super::*;

    #[tokio::test]
    async fn unknown_methods_are_not_counted() {
        let metrics = Arc::new(Metrics::default());
        let unknown = || async { Status::unimplemented("no such method").into_http::<Body>() };
        let admin = Router::new()
            .route("/taskstore.v1.Admin/Format", post(|| async {}))
            .fallback(unknown);
        let admin = counted(admin, metrics.clone());
        for method in ["Format", "Forget", "Format"] {
            let request = Request::post(format!("/taskstore.v1.Admin/{method}"));
            let request = request.body(Body::empty()).unwrap();
            let _ = admin.clone().oneshot(request).await;
        }
        let text = metrics.text();
        assert!(
            text.contains(r#"taskstore_admin_requests_total{method="Format"} 2"#),
            "{text}"
        );
        assert!(!text.contains("Forget"), "{text}");
    }
}
