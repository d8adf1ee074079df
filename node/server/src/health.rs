//! The health port: plain HTTP with `/live` and `/ready` for probes, and `/metrics` for Prometheus.
//!
//! The port has its own thread, because one long entry can block the member's runtime. Each response still needs that
//! runtime, with two exceptions. `/live` spares a member whose apply uses CPU: a restart would only repeat the work. And
//! `/ready` and `/metrics` report a slow entry, which nothing else can.

use std::sync::Arc;
use std::time::Duration;

use axum::extract::State;
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use futures::future::BoxFuture;
use tokio::runtime::Handle;
use tokio_util::task::AbortOnDropHandle;

use member::Readiness;
use service::metrics::Metrics;
use settings::entry_name::EntryName;

#[derive(Clone)]
pub struct Health {
    /// The member's runtime.
    pub runtime: Handle,
    /// Waits until apply has used CPU since the call.
    pub applying: Arc<dyn Fn() -> BoxFuture<'static, ()> + Send + Sync>,
    /// Waits until an entry is slow, and returns it with its age.
    pub slow_entry: Arc<dyn Fn() -> BoxFuture<'static, (EntryName, Duration)> + Send + Sync>,
    pub readiness: Arc<dyn Fn() -> Readiness + Send + Sync>,
    pub metrics: Arc<Metrics>,
    /// Updates the gauges before each scrape.
    pub refresh: Arc<dyn Fn(&Metrics) + Send + Sync>,
}

pub fn router(health: Health) -> axum::Router {
    axum::Router::new()
        .route("/live", get(live))
        .route("/ready", get(ready))
        .route("/metrics", get(metrics))
        .with_state(health)
}

async fn live(State(health): State<Health>) -> Response {
    tokio::select! {
        biased;
        response = respond_on(&health.runtime, async { "ok\n" }) => response,
        () = (health.applying)() => "applying\n".into_response(),
    }
}

async fn ready(State(health): State<Health>) -> Response {
    let readiness = health.readiness;
    let response = async move {
        match readiness() {
            Readiness::Ready => (StatusCode::OK, "ready\n".to_owned()),
            Readiness::NotReady(reason) => (StatusCode::SERVICE_UNAVAILABLE, format!("{reason}\n")),
        }
    };
    tokio::select! {
        biased;
        (entry, age) = (health.slow_entry)() => (StatusCode::SERVICE_UNAVAILABLE, entry.slow_message(age)).into_response(),
        response = respond_on(&health.runtime, response) => response,
    }
}

async fn metrics(State(health): State<Health>) -> Response {
    let respond = |metrics: &Metrics, (index, age): (u64, Duration)| {
        metrics.gauges.slow_entry_index.set(index);
        metrics.gauges.slow_entry_age.set(age.as_secs());
        let content_type = "application/openmetrics-text; version=1.0.0; charset=utf-8";
        ([(header::CONTENT_TYPE, content_type)], metrics.text()).into_response()
    };
    let (refresh, metrics) = (health.refresh, health.metrics.clone());
    let response = async move {
        let refreshed = metrics.clone();
        // Scanning many queues would block this runtime thread.
        let _ = host::thread::spawn_blocking(move || refresh(&refreshed)).await;
        respond(&metrics, Default::default())
    };
    tokio::select! {
        biased;
        // The other gauges keep their last values.
        (entry, age) = (health.slow_entry)() => respond(&health.metrics, (entry.index, age)),
        response = respond_on(&health.runtime, response) => response,
    }
}

async fn respond_on(
    runtime: &Handle,
    response: impl Future<Output: IntoResponse + Send + 'static> + Send + 'static,
) -> Response {
    let response = AbortOnDropHandle::new(runtime.spawn(response)).await;
    let response = response.map_err(|_| StatusCode::SERVICE_UNAVAILABLE);
    response.into_response()
}
