//! The health port: plain HTTP with `/live` and `/ready` for probes, and `/metrics` for Prometheus.

use std::sync::Arc;

use axum::extract::State;
use axum::http::{StatusCode, header};
use axum::response::IntoResponse;
use axum::routing::get;

use member::Readiness;
use service::metrics::Metrics;

#[derive(Clone)]
pub struct Health {
    pub readiness: Arc<dyn Fn() -> Readiness + Send + Sync>,
    pub metrics: Arc<Metrics>,
    /// Updates the gauges before each scrape.
    pub refresh: Arc<dyn Fn(&Metrics) + Send + Sync>,
}

pub fn router(health: Health) -> axum::Router {
    axum::Router::new()
        .route("/live", get(|| async { "ok\n" }))
        .route("/ready", get(ready))
        .route("/metrics", get(metrics))
        .with_state(health)
}

async fn ready(State(health): State<Health>) -> (StatusCode, String) {
    match (health.readiness)() {
        Readiness::Ready => (StatusCode::OK, "ready\n".to_owned()),
        Readiness::NotReady(reason) => (StatusCode::SERVICE_UNAVAILABLE, format!("{reason}\n")),
    }
}

async fn metrics(State(health): State<Health>) -> impl IntoResponse {
    let (refresh, metrics) = (health.refresh, health.metrics.clone());
    // Scanning many queues would block this runtime thread.
    let _ = host::thread::spawn_blocking(move || refresh(&metrics)).await;
    let content_type = "application/openmetrics-text; version=1.0.0; charset=utf-8";
    let text = health.metrics.text();
    ([(header::CONTENT_TYPE, content_type)], text)
}
