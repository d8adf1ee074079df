//! The health port: `/live` for probes, and `/metrics` for Prometheus.

use std::sync::Arc;
use std::time::Duration;

use anyhow::anyhow;
use axum::extract::State;
use axum::http::header::CONTENT_TYPE;
use axum::response::IntoResponse;
use axum::routing::get;
use prometheus_client::encoding::text::encode;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::gauge::ConstGauge;
use prometheus_client::registry::Registry;
use state::model::Name;
use tokio::sync::Mutex;
use tokio::time::timeout;
use tracing::warn;

use crate::error::Error;
use crate::postgres::{self, Database, Table};

/// Shorter than Prometheus's default scrape timeout.
const BACKLOG_TIMEOUT: Duration = Duration::from_secs(5);
/// Shorter again, so that a blocked statement ends with its scrape.
pub const STATEMENT_TIMEOUT: Duration = Duration::from_secs(3);
const OPENMETRICS: &str = "application/openmetrics-text; version=1.0.0; charset=utf-8";

pub struct Health {
    pub name: Name,
    /// A connection of its own, so that the metrics stay current while the relay waits for the store.
    pub database: Mutex<Database>,
    pub table: Table,
    pub sent: Counter,
}

pub fn router(health: Health) -> axum::Router {
    axum::Router::new()
        .route("/live", get(|| async { "ok\n" }))
        .route("/metrics", get(metrics))
        .with_state(Arc::new(health))
}

async fn metrics(State(health): State<Arc<Health>>) -> impl IntoResponse {
    let query =
        async { postgres::backlog(&mut *health.database.lock().await, &health.table).await };
    let backlog = timeout(BACKLOG_TIMEOUT, query).await;
    let backlog = backlog.unwrap_or(Err(Error::Timeout));

    let label = ("outbox".into(), health.name.as_str().to_owned().into());
    let mut registry = Registry::with_prefix_and_labels("taskstore_outbox", [label].into_iter());
    registry.register("sent", "Rows that this relay sent", health.sent.clone());
    let is_up = ConstGauge::new(i64::from(backlog.is_ok()));
    registry.register("database_up", "Whether the table is readable", is_up);
    match backlog {
        Ok(backlog) => {
            let oldest = ConstGauge::new(backlog.oldest_seconds);
            let help = "Age of the oldest unsent row without an error";
            registry.register("oldest_unsent_seconds", help, oldest);
            let failed = ConstGauge::new(backlog.failed_rows);
            registry.register("failed_rows", "Rows with an error", failed);
        }
        Err(error) => warn!("cannot measure the backlog: {:#}", anyhow!(error)),
    }
    let mut text = String::new();
    encode(&mut text, &registry).expect("writing to a string cannot fail");
    ([(CONTENT_TYPE, OPENMETRICS)], text)
}
