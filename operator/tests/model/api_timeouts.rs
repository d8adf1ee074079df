//! Tests an API server that dies silently: its connections stay open but deliver nothing.

use std::convert::Infallible;
use std::future::{pending, ready};
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use axum::Router;
use axum::body::Body;
use axum::http::Uri;
use futures::future::{BoxFuture, join_all};
use futures::{FutureExt as _, StreamExt as _, stream};
use k8s_openapi::api::core::v1::ConfigMap;
use kube::api::{Api, DeleteParams, ListParams, Patch, PatchParams, PostParams, WatchParams};
use kube::runtime::watcher::{Event, watcher};
use operator::clients::api_server::{watch_config, with_timeouts};
use serde_json::json;

use crate::world;

/// The factor by which this test gives up a silent connection sooner than an operator.
const FASTER: u32 = 50;
/// A request that takes longer counts as hanging.
const LIMIT: Duration = Duration::from_secs(20);

async fn config_maps(router: Router) -> Api<ConfigMap> {
    let mut config = with_timeouts(world::server::config(router).await);
    config.read_timeout = config.read_timeout.map(|limit| limit / FASTER);
    Api::namespaced(kube::Client::try_from(config).unwrap(), "shop")
}

/// Responds to a list. The first watch opens and then hangs; every later one delivers an object.
fn respond(uri: &Uri, watches: &AtomicU32) -> Body {
    let query = uri.query().unwrap_or_default();
    if !query.contains("watch=true") {
        let nothing = json!({"metadata": {"resourceVersion": "1"}, "items": []});
        return Body::from(nothing.to_string());
    }
    let object = json!({"metadata": {"name": "news", "resourceVersion": "2"}});
    let added = json!({"type": "ADDED", "object": object});
    let line = Ok::<_, Infallible>(format!("{added}\n"));
    let news = (watches.fetch_add(1, Ordering::Relaxed) > 0).then_some(line);
    Body::from_stream(stream::iter(news).chain(stream::pending()))
}

#[test]
fn a_dead_server_is_detected_within_30_s_and_an_idle_one_is_kept() {
    let config = with_timeouts(kube::Config::new(Uri::from_static("http://localhost")));
    let silence = config.read_timeout.expect("a limit");
    let connect = config.connect_timeout.expect("a limit");
    // kube's longest pause before it renews a watch that has failed once.
    let pause = Duration::from_millis(1_600);
    assert!(silence + pause + connect <= Duration::from_secs(30));
    let watch = watch_config().timeout.expect("a limit");
    assert!(Duration::from_secs(watch.into()) < silence);
}

#[tokio::test]
async fn a_watch_that_falls_silent_is_renewed_on_another_connection() {
    let watches = Arc::new(AtomicU32::new(0));
    let seen = watches.clone();
    let router = Router::new().fallback(move |uri: Uri| ready(respond(&uri, &seen)));
    let events = watcher(config_maps(router).await, watch_config());
    let news = events.filter_map(|event| {
        ready(match event {
            Ok(Event::Apply(object)) => object.metadata.name,
            // An error means that the first watch timed out.
            _ => None,
        })
    });
    let mut news = pin!(news);
    let name = tokio::time::timeout(LIMIT, news.next()).await;
    assert_eq!(name, Ok(Some("news".to_owned())));
    assert_eq!(watches.load(Ordering::Relaxed), 2);
}

#[tokio::test]
async fn a_request_of_any_kind_that_is_never_answered_fails() {
    let silent = Router::new().fallback(pending::<()>);
    let maps = config_maps(silent).await;
    let (post, delete, patch) = (
        PostParams::default(),
        DeleteParams::default(),
        PatchParams::default(),
    );
    let (list, watch) = (ListParams::default(), WatchParams::default());
    let (map, change) = (ConfigMap::default(), Patch::Merge(json!({})));
    let requests: [(&str, BoxFuture<'_, bool>); 7] = [
        ("get", maps.get("a").map(|got| got.is_err()).boxed()),
        ("list", maps.list(&list).map(|got| got.is_err()).boxed()),
        (
            "watch",
            maps.watch(&watch, "1").map(|got| got.is_err()).boxed(),
        ),
        (
            "create",
            maps.create(&post, &map).map(|got| got.is_err()).boxed(),
        ),
        (
            "replace",
            maps.replace("a", &post, &map)
                .map(|got| got.is_err())
                .boxed(),
        ),
        (
            "patch",
            maps.patch("a", &patch, &change)
                .map(|got| got.is_err())
                .boxed(),
        ),
        (
            "delete",
            maps.delete("a", &delete).map(|got| got.is_err()).boxed(),
        ),
    ];
    let checks = requests.map(|(kind, request)| async move {
        let has_failed = tokio::time::timeout(LIMIT, request).await;
        assert_eq!(has_failed, Ok(true), "{kind}");
    });
    join_all(checks).await;
}
