//! Runs effects of sidecar mode against a mock API server: the dry run of a template, and patches of images.

use operator::actions::{Action, Impact, PodAction};
use std::sync::Arc;

use crate::apply::seen_m1;
use crate::world::World;
use crate::world::server::{CLUSTER, Server, failed};
use crate::world::sidecar::{cluster, mailer};
use crds::cluster::{TaskStoreClusterSpec, VolumePolicy};
use crds::conditions::get;
use crds::{ConditionType, TaskStoreCluster};
use operator::apply::{Scope, apply};
use operator::context::Context;
use operator::error::{Error, reason};
use operator::observe::Caches;
use operator::reconcile::reconcile;
use serde_json::{Value, json};

const PODS: &str = "/api/v1/namespaces/shop/pods";

async fn serve() -> (Server, Arc<Context>) {
    let server = Server::default();
    let context = server.operator().await;
    (server, context)
}

fn reject_dry_runs(server: &Server, code: u16, message: &'static str) {
    server.intercept(move |request, _| {
        let is_dry_run = request.line.contains("dryRun");
        is_dry_run.then(|| failed(code, "", message))
    });
}

/// Runs one reconcile and returns its writes. `cluster` is then as the reconcile has left it.
async fn reconcile_once(
    server: &Server,
    context: &Arc<Context>,
    cluster: &mut TaskStoreCluster,
) -> Vec<String> {
    // A saved spec would make the dry run of an equal one unnecessary.
    server.objects().clear();
    server.put(CLUSTER, json!(cluster));
    server.forget_requests();
    let _ = reconcile(
        Arc::new(cluster.clone()),
        context.clone(),
        Caches::default(),
    )
    .await;
    *cluster = serde_json::from_value(server.get(CLUSTER)).unwrap();
    let mut writes = server.writes();
    // Events are sent in the background, so they may arrive during any later reconcile.
    writes.retain(|line| !line.contains("/events"));
    writes
}

async fn dry_runs(
    server: &Server,
    context: &Arc<Context>,
    cluster: &mut TaskStoreCluster,
) -> usize {
    let writes = reconcile_once(server, context, cluster).await;
    writes.iter().filter(|what| what.contains("dryRun")).count()
}

#[tokio::test]
async fn a_rejected_template_changes_nothing_and_the_error_is_reported() {
    let (server, context) = serve().await;
    let mut cluster = cluster(mailer());
    let dry_run = format!("POST {PODS}?&dryRun=All");
    for (code, words) in [
        (
            422,
            r#"Pod "demo-0-0" is invalid: spec.initContainers[1].image: Required value"#,
        ),
        (
            403,
            r#"pods "demo-0-0" is forbidden: violates PodSecurity "restricted:latest""#,
        ),
        (400, "Pod in version \"v1\" cannot be handled as a Pod"),
    ] {
        reject_dry_runs(&server, code, words);
        let writes = reconcile_once(&server, &context, &mut cluster).await;
        assert_eq!(writes, [dry_run.clone(), format!("PUT {CLUSTER}/status?")]);
        let conditions = cluster.status.clone().unwrap().conditions;
        let known = get(&conditions, ConditionType::Progressing).unwrap();
        assert_eq!(
            (known.status.as_str(), known.reason.as_str()),
            ("False", "InvalidSpec")
        );
        assert_eq!(known.message, format!("spec.template: {}", reason(words)));
        let writes = reconcile_once(&server, &context, &mut cluster).await;
        assert_eq!(
            writes,
            std::slice::from_ref(&dry_run),
            "what it waits for is not watched"
        );
    }
    // A quota used up by the cluster's own pods says nothing about the template.
    let words = r#"pods "demo-0-0" is forbidden: exceeded quota: pods"#;
    reject_dry_runs(&server, 403, words);
    let writes = reconcile_once(&server, &context, &mut cluster).await;
    assert_eq!(writes, [dry_run, format!("PUT {CLUSTER}/status?")]);
    let status = cluster.status.clone().unwrap();
    assert!(status.identity.is_some(), "it goes on: {status:?}");
}

#[tokio::test]
async fn missing_sidecar_support_is_detected_from_the_dry_run() {
    let (server, context) = serve().await;
    let mut cluster = cluster(mailer());
    // An old API server drops the field that makes an init container a sidecar.
    server.intercept(|request, _| {
        let member = request.body.pointer_mut("/spec/initContainers/0")?;
        member.as_object_mut()?.remove("restartPolicy");
        None
    });
    reconcile_once(&server, &context, &mut cluster).await;
    let conditions = cluster.status.clone().unwrap().conditions;
    let known = get(&conditions, ConditionType::Progressing).unwrap();
    assert_eq!(known.reason, "InvalidSpec");
    assert!(known.message.contains("1.29"), "{}", known.message);
}

#[tokio::test]
async fn a_template_is_dry_run_once_per_generation() {
    let (server, context) = serve().await;
    let mut cluster = cluster(mailer());
    assert_eq!(dry_runs(&server, &context, &mut cluster).await, 1);
    let sent = &server.requests("POST")[0].body;
    assert_eq!(sent["spec"]["containers"][0]["image"], "mailer:1");
    assert_eq!(sent["spec"]["initContainers"][0]["name"], "taskstore");
    assert_eq!(
        sent["spec"]["serviceAccountName"],
        Value::Null,
        "ours may not be there yet"
    );
    assert_eq!(dry_runs(&server, &context, &mut cluster).await, 0);
    // Another process reads from status which generation was accepted.
    let later = server.operator().await;
    assert_eq!(dry_runs(&server, &later, &mut cluster).await, 0);
    cluster.metadata.generation = Some(2);
    assert_eq!(dry_runs(&server, &context, &mut cluster).await, 1);
    assert_eq!(dry_runs(&server, &context, &mut cluster).await, 0);
    cluster.metadata.generation = Some(3);
    cluster.spec.paused = true;
    assert_eq!(dry_runs(&server, &context, &mut cluster).await, 0);
}

#[tokio::test]
async fn a_spec_without_a_template_is_dry_run_too() {
    let mut plain = cluster(mailer());
    plain.spec = TaskStoreClusterSpec::default();
    let mut wishful = plain.clone();
    wishful.spec.scheduling.priority_class_name = Some("hgih".into());
    wishful.metadata.generation = Some(2);
    for (mut cluster, expected) in [(plain, 0), (wishful, 1)] {
        let (server, context) = serve().await;
        assert_eq!(dry_runs(&server, &context, &mut cluster).await, expected);
    }
}

#[tokio::test]
async fn images_are_patched_in_the_right_list_and_only_for_the_current_spec() {
    let (server, context) = serve().await;
    let mut world = World::new();
    world.create(3, VolumePolicy::Retain, VolumePolicy::Retain);
    let template = serde_json::from_value(mailer()).unwrap();
    world.edit(|cluster| cluster.spec.template = Some(template));
    world.run();
    let (mut cluster, observed) = world.look().unwrap();
    cluster.spec.image = Some("taskstore:2".into());
    let path = format!("{PODS}/demo-1-1");
    let mut later = json!(cluster);
    later["metadata"]["resourceVersion"] = json!("later");
    server.put(CLUSTER, later);
    let app = Action::Pod(PodAction::SetAppImages {
        pod: seen_m1("", "7"),
        images: [("app", "mailer:1"), ("logs", "logs:1")]
            .map(|(name, image)| (name.to_owned(), image.to_owned()))
            .into(),
        replaces: vec!["c1".into(), "c2".into()],
    });
    let member = Action::Pod(PodAction::SetImage {
        pod: seen_m1("", "7"),
        image: "taskstore:2".into(),
        replaces: None,
        impact: Impact::Nothing,
    });
    let scope = Scope::new(&context, &cluster, &observed);
    let rejected = apply(&scope, std::slice::from_ref(&app)).await;
    assert!(matches!(rejected, Err(Error::Stale { .. })), "{rejected:?}");
    assert_eq!(server.writes(), [""; 0]);

    server.put(CLUSTER, json!(cluster));
    for action in [app, member] {
        server.put(&path, json!({"metadata": {"resourceVersion": "7"}}));
        apply(&scope, &[action]).await.unwrap();
    }
    let patches = server.requests(&format!("PATCH {path}"));
    assert_eq!(
        patches[0].body,
        json!({
            "metadata": {"resourceVersion": "7", "annotations": {
                "taskstore.dev/app-images": r#"{"app":"mailer:1","logs":"logs:1"}"#,
                "taskstore.dev/replaced-app-containers": "c1,c2",
            }},
            "spec": {
                "initContainers": [{"name": "logs", "image": "logs:1"}],
                "containers": [{"name": "app", "image": "mailer:1"}],
            },
        })
    );
    assert_eq!(
        patches[1].body["spec"],
        json!({"initContainers": [{"name": "taskstore", "image": "taskstore:2"}]})
    );
}
