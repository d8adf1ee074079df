//! Runs the controller against a mock API server that delays one list.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use axum::Json;
use axum::http::{Method, StatusCode, Uri};
use serde_json::json;
use tokio::sync::mpsc;
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;

use crate::world::{World, server};

#[tokio::test]
async fn reconciles_wait_for_all_caches_except_config_maps_and_nodes() {
    let needed = "taskstoreclusters pods persistentvolumeclaims services serviceaccounts poddisruptionbudgets \
                  taskstorebackups taskstorerestores";
    for slow in needed.split_whitespace() {
        let mut world = World::new();
        world.create(3, Default::default(), Default::default());
        let cluster = json!(world.cluster);
        let (release_responses, (written, mut writes)) =
            (CancellationToken::new(), mpsc::unbounded_channel());
        let held = release_responses.clone();
        let respond = async move |method: Method, uri: Uri| {
            let query = uri.query().unwrap_or_default();
            let kind = uri.path().rsplit('/').next().unwrap_or_default();
            if query.contains("watch=true") || ["configmaps", "nodes"].contains(&kind) {
                std::future::pending::<()>().await;
            }
            if kind == slow {
                held.cancelled().await;
            }
            if method == Method::PUT {
                let _ = written.send(uri.path().to_owned());
                return (StatusCode::OK, Json(cluster));
            }
            if uri.path().contains("/secrets/") {
                let absent = json!({"kind": "Status", "status": "Failure", "reason": "NotFound", "code": 404});
                return (StatusCode::NOT_FOUND, Json(absent));
            }
            let items = Vec::from_iter((kind == "taskstoreclusters").then_some(cluster));
            let list = json!({"metadata": {"resourceVersion": "1"}, "items": items});
            (StatusCode::OK, Json(list))
        };
        let context = Arc::new(server::context(axum::Router::new().fallback(respond)).await);
        let (stop, (_news, news)) = (CancellationToken::new(), mpsc::channel(1));
        let run = operator::controller::run(context.clone(), Vec::new(), news, stop.clone());
        let running = tokio::spawn(run);

        sleep(Duration::from_millis(300)).await;
        let is_ready = || context.is_ready.load(Ordering::Relaxed);
        assert!(!is_ready() && writes.is_empty(), "{slow} are not known");
        release_responses.cancel();
        let path = timeout(Duration::from_secs(30), writes.recv()).await;
        let path = path.expect("a pass begins").expect("the server runs");
        assert!(path.ends_with("/taskstoreclusters/demo/status"), "{path}");
        assert!(is_ready());
        assert!(
            context
                .metrics
                .text()
                .contains("taskstore_operator_clusters")
        );
        stop.cancel();
        running.await.expect("the controller ends");
    }
}
