//! Creates an API server that the test implements, and an operator's context for it.

use axum::Json;
use axum::http::StatusCode;
use operator::context::Context;
use operator::leadership::Role;
use serde_json::{Value, json};

pub const CLUSTER: &str = "/apis/taskstore.dev/v1alpha1/namespaces/shop/taskstoreclusters/demo";

pub type Response = (StatusCode, Json<Value>);

pub fn failed(code: u16, reason: &str, message: &str) -> Response {
    let status = json!({
        "kind": "Status", "apiVersion": "v1", "metadata": {}, "status": "Failure",
        "reason": reason, "code": code, "message": message,
    });
    (StatusCode::from_u16(code).unwrap(), Json(status))
}

/// Responds with the object, or with 404.
pub fn found(object: Option<Value>) -> Response {
    match object {
        Some(object) => (StatusCode::OK, Json(object)),
        None => failed(404, "NotFound", "not found"),
    }
}

/// Serves these responses, and returns how to connect to them.
pub async fn config(router: axum::Router) -> kube::Config {
    taskstore_wire::tls::install_crypto_provider();
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    tokio::spawn(async move { axum::serve(listener, router).await });
    kube::Config::new(format!("http://{address}").parse().unwrap())
}

/// Returns the context of an operator that leads and is connected to no member.
pub async fn context(router: axum::Router) -> Context {
    let client = kube::Client::try_from(config(router).await).unwrap();
    let (wake, _) = tokio::sync::mpsc::channel(1);
    let (_, role) = tokio::sync::watch::channel(Role::Leading);
    let (name, image) = ("test".into(), "taskstore:1".into());
    Context::new(client, name, role, wake, image, Default::default())
}
