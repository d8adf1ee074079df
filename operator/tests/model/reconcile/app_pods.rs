//! Tests that the app pods and the members keep working while the API server rejects the other.

use std::sync::Arc;

use crds::ConditionType;
use crds::conditions::get;
use operator::context::Context;
use operator::reconcile::reconcile;
use operator::resources::app_pods;
use serde_json::{Value, json};

use super::{CORE, Server, WRONG_IMAGE};
use crate::world::server::failed;

const DEPLOYMENT: &str = "/apis/apps/v1/namespaces/shop/deployments/demo-app";

fn template(image: &str) -> Value {
    json!({"spec": {"containers": [{"name": "app", "image": image}]}})
}

async fn with_app_pods() -> (Server, Arc<Context>) {
    let server = Server::with_store();
    server.set("template", template("app:1"));
    server.set("members", json!(3));
    server.set("replicas", json!(10));
    server.put(
        DEPLOYMENT,
        json!(app_pods::build(&server.cluster(), 1, false)),
    );
    let operator = server.operator().await;
    server.settle(&operator).await;
    (server, operator)
}

#[tokio::test]
async fn a_rejected_template_does_not_stop_scaling() {
    let (server, operator) = with_app_pods().await;
    server.forbid_pods_with(WRONG_IMAGE, "denied".into());
    server.set("template", template(WRONG_IMAGE));
    server.set("replicas", json!(5));
    server.settle(&operator).await;
    assert!(server.rejection().is_some());
    assert_eq!(server.get(DEPLOYMENT)["spec"]["replicas"], 2);
}

#[tokio::test]
async fn replicas_of_a_rejected_spec_never_become_voters() {
    let server = Server::with_store();
    let operator = server.operator().await;
    server.settle(&operator).await;
    server.forbid_pods_with(WRONG_IMAGE, "denied".into());
    server.set("template", template(WRONG_IMAGE));
    server.set("members", json!(3));
    server.set("replicas", json!(1));
    let (spec, _) = operator::admission::admit(&operator, &server.cluster())
        .await
        .unwrap();
    assert_eq!(spec.unwrap().voters(), 3);
}

#[tokio::test]
async fn app_pods_scale_down_while_a_quota_keeps_a_member_out() {
    let (server, operator) = with_app_pods().await;
    server.intercept(|request, objects| {
        let is_member = request.line.starts_with(&format!("POST {CORE}/pods"));
        let is_full = objects[DEPLOYMENT]["spec"]["replicas"] == 7;
        (is_member && is_full).then(|| failed(403, "Forbidden", "exceeded quota"))
    });
    server.delete(|path| path.ends_with("/pods/demo-1-2"));
    let mut failures = 0;
    for _ in 0..10 {
        let done = reconcile(
            Arc::new(server.cluster()),
            operator.clone(),
            server.caches(),
        )
        .await;
        failures += usize::from(done.is_err_and(|it| it.is_rejection()));
    }
    assert!(failures > 0);
    server.set("replicas", json!(4));
    server.settle(&operator).await;
    assert!(server.get(&format!("{CORE}/pods/demo-1-2")).is_object());
}

#[tokio::test]
async fn a_failing_deployment_does_not_fail_the_reconcile() {
    for (code, is_cached) in [(403, true), (500, true), (403, false), (500, false)] {
        let (server, operator) = with_app_pods().await;
        server.intercept(move |request, _| {
            request
                .line
                .contains("/deployments")
                .then(|| failed(code, "No", "no"))
        });
        server.delete(|path| path.ends_with("/pods/demo-1-2") || path == DEPLOYMENT && !is_cached);
        server.set("replicas", json!(4));
        server.settle(&operator).await;
        assert!(server.get(&format!("{CORE}/pods/demo-1-2")).is_object());
        let cluster = server.cluster();
        let status = cluster.status.unwrap();
        assert_eq!(status.observed_generation, cluster.metadata.generation);
        // The members are unreachable, and the store's own reasons go first.
        let reason = &get(&status.conditions, ConditionType::Progressing)
            .unwrap()
            .reason;
        assert!(!["DeploymentRejected", "WaitingForApiServer"].contains(&reason.as_str()));
    }
}
