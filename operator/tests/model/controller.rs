//! Runs the controller against a mock API server that delays some responses.

use std::sync::atomic::Ordering;
use std::time::Duration;

use axum::http::Uri;
use axum::response::IntoResponse;
use serde_json::json;
use tokio::sync::{mpsc, watch};
use tokio::time::{advance, sleep, timeout};
use tokio_util::sync::CancellationToken;

use crate::world::World;
use crate::world::server::{CLUSTER, Server, context};

#[tokio::test]
#[ignore = "slow"]
async fn reconciles_wait_for_all_caches_except_config_maps_and_nodes() {
    let needed = "taskstoreclusters pods persistentvolumeclaims services serviceaccounts poddisruptionbudgets \
                  taskstorebackups taskstorerestores";
    for slow in needed.split_whitespace() {
        let mut world = World::new();
        world.create(3, Default::default(), Default::default());
        let (server, release_responses) = (Server::default(), CancellationToken::new());
        server.put(CLUSTER, json!(world.cluster));
        let (delayed, held) = (server.clone(), release_responses.clone());
        let respond = async move |method, uri: Uri, body| {
            let query = uri.query().unwrap_or_default();
            let kind = uri.path().rsplit('/').next().unwrap_or_default();
            if query.contains("watch=true") || ["configmaps", "nodes"].contains(&kind) {
                std::future::pending::<()>().await;
            }
            if kind == slow {
                held.cancelled().await;
            }
            delayed.respond(method, uri, body)
        };
        let context = context(axum::Router::new().fallback(respond)).await;
        let (stop, (_news, news)) = (CancellationToken::new(), mpsc::channel(1));
        let run = operator::controller::run(context.clone(), Vec::new(), news, stop.clone());
        let running = tokio::spawn(run);

        sleep(Duration::from_millis(300)).await;
        let is_ready = || context.is_ready.load(Ordering::Relaxed);
        assert!(
            !is_ready() && server.writes().is_empty(),
            "{slow} are not known"
        );
        release_responses.cancel();
        let first = timeout(Duration::from_secs(30), server.first_request("PUT")).await;
        let line = first.expect("a reconcile begins").line;
        assert_eq!(line, format!("PUT {CLUSTER}/status?"));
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

/// As after the loss of a zone, more clusters are queued than can be reconciled at once.
#[tokio::test]
async fn a_spec_change_does_not_wait_for_other_clusters() {
    let (server, mut world) = (Server::default(), World::settled_with(1));
    for number in 0..40 {
        let mut cluster = json!(world.cluster);
        cluster["metadata"]["namespace"] = json!(format!("busy-{number}"));
        server.put(&CLUSTER.replace("shop", &format!("busy-{number}")), cluster);
    }
    world.edit(|cluster| cluster.spec.replicas = 3);
    let edited = json!({"type": "ADDED", "object": world.cluster});
    let (held, known) = (watch::Sender::new(0), server.clone());
    let respond = async move |method, uri: Uri, body| {
        let is_watch = uri.query().is_some_and(|it| it.contains("watch=true"));
        if is_watch && uri.path().ends_with("taskstoreclusters") {
            held.subscribe().wait_for(|it| *it >= 16).await.unwrap();
            return format!("{edited}\n").into_response();
        }
        let is_busy = uri.path().contains("busy-");
        held.send_modify(|held| *held += usize::from(is_busy));
        if is_watch || is_busy {
            std::future::pending::<()>().await;
        }
        known.respond(method, uri, body).into_response()
    };
    let context = context(axum::Router::new().fallback(respond)).await;
    let (stop, (_news, news)) = (CancellationToken::new(), mpsc::channel(1));
    tokio::spawn(operator::controller::run(context, Vec::new(), news, stop));
    let first = server.first_request("GET /api/v1/namespaces/shop/");
    // The other reconciles time out after 30 s.
    let first = timeout(Duration::from_secs(20), first).await;
    first.expect("the edited cluster is reconciled");
}

/// The clock moves only in this loop, so no pause between two triggers is longer than a millisecond.
#[tokio::test(start_paused = true)]
async fn a_cluster_is_reconciled_while_its_triggers_never_pause() {
    let (server, world) = (Server::default(), World::settled_with(1));
    server.put(CLUSTER, json!(world.cluster));
    let known = server.clone();
    let respond = async move |method, uri: Uri, body| {
        if uri.query().is_some_and(|it| it.contains("watch=true")) {
            std::future::pending::<()>().await;
        }
        known.respond(method, uri, body)
    };
    let context = context(axum::Router::new().fallback(respond)).await;
    let (stop, (trigger, triggers)) = (CancellationToken::new(), mpsc::channel(1));
    tokio::spawn(operator::controller::run(
        context,
        Vec::new(),
        triggers,
        stop,
    ));
    for _ in 0..20_000 {
        if !server.requests("GET /api/v1/namespaces/shop/").is_empty() {
            return;
        }
        trigger.send(("shop".into(), "demo".into())).await.unwrap();
        advance(Duration::from_millis(1)).await;
    }
    panic!("the cluster was not reconciled within 20 s");
}
