//! Tests what a Kubernetes cluster may impose on a running store: labels and annotations, injected sidecars and its own
//! DNS domain.

use std::sync::Arc;

use k8s_openapi::ByteString;
use operator::certificates::names_of;
use operator::observe::objects;
use serde_json::{Value, json};

use super::{CORE, Server};

const OBJECTS: [&str; 3] = [
    "persistentvolumeclaims/demo-1-1",
    "persistentvolumeclaims/demo-1-3",
    "serviceaccounts/demo-members",
];

#[tokio::test]
async fn existing_pvcs_and_the_service_account_follow_the_spec_and_keep_other_keys() {
    let server = Server::with_store();
    let operator = server.operator().await;
    server.settle(&operator).await;
    let paths = OBJECTS.map(|object| format!("{CORE}/{object}"));
    let edit = |part: &str, key: &str, value: &str| {
        let mut objects = server.objects();
        for path in &paths {
            objects.get_mut(path).unwrap()["metadata"][part][key] = json!(value);
        }
    };
    edit("labels", "other", "kept");
    edit("annotations", "other", "kept");
    let before = paths
        .clone()
        .map(|path| server.get(&path)["metadata"].take());
    let set = async |metadata: Value| {
        server.set("storage", metadata.clone());
        server.set("serviceAccountMetadata", metadata);
        server.settle(&operator).await;
    };
    let assert_all = |team: &str, role: Value| {
        for path in &paths {
            let metadata = &server.get(path)["metadata"];
            assert_eq!(metadata["labels"]["team"], team, "{path}");
            assert_eq!(metadata["annotations"]["example.org/role"], role, "{path}");
        }
    };

    set(json!({"labels": {"team": "blue"}, "annotations": {"example.org/role": "a"}})).await;
    assert_all("blue", json!("a"));
    edit("labels", "team", "edited");
    server.settle(&operator).await;
    assert_all("blue", json!("a"));
    set(json!({"labels": {"team": "red"}})).await;
    assert_all("red", Value::Null);
    set(json!({})).await;
    for (path, before) in paths.iter().zip(before) {
        for part in ["labels", "annotations"] {
            assert_eq!(server.get(path)["metadata"][part], before[part], "{path}");
        }
    }
}

#[test]
fn an_injected_sidecar_is_not_taken_for_the_member() {
    let read =
        |pod: &Value| objects::pod(&serde_json::from_value(pod.clone()).unwrap(), "uid").unwrap();
    let status = |name: &str| json!({"name": name, "containerID": name, "state": {"running": {}}});
    let mut pod = Server::with_store().get(&format!("{CORE}/pods/demo-1-1"));
    pod["status"]["containerStatuses"] = json!([status("taskstore")]);
    let alone = read(&pod);
    let proxy = json!({"name": "a-proxy", "image": "proxy:1", "args": ["--inspect"]});
    pod["spec"]["containers"] = json!([proxy, pod["spec"]["containers"][0]]);
    pod["status"]["containerStatuses"] = json!([status("a-proxy"), status("taskstore")]);
    assert_eq!(read(&pod), alone);
}

#[tokio::test]
async fn another_cluster_domain_is_added_to_an_existing_certificate() {
    let server = Server::with_store();
    let names = || {
        let secret = server.get(&format!("{CORE}/secrets/demo-client-tls"));
        let pem: ByteString = serde_json::from_value(secret["data"]["tls.crt"].clone()).unwrap();
        names_of(&pem.0)
    };
    server.settle(&server.operator().await).await;
    let before = names();

    let mut operator = server.operator().await;
    Arc::get_mut(&mut operator).unwrap().cluster_domain = "corp.example".parse().unwrap();
    server.settle(&operator).await;
    let after = names();
    assert_eq!(
        Vec::from_iter(after.symmetric_difference(&before)),
        [
            "*.demo-peers.shop.svc.corp.example",
            "demo.shop.svc.corp.example"
        ]
    );
}
