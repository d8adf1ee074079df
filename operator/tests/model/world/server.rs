//! Creates an API server that the test implements, and an operator's context for it.

use operator::context::Context;
use operator::leadership::Role;

/// Serves these responses, and returns how to connect to them.
pub async fn config(router: axum::Router) -> kube::Config {
    let _ = rustls::crypto::ring::default_provider().install_default();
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
