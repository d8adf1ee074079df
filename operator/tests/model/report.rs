//! Runs `kubectl taskstore report` against a mock API server, and reads the archive.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::read_to_string;

use axum::http::{StatusCode, Uri};
use crds::TaskStoreCluster;
use jiff::Timestamp;
use operator::plugin::{Session, report};
use operator::resources::pod::{self, Identity};
use operator::world::StartMode;
use serde_json::{Value, json};

use crate::world::{World, m, server};

/// Part of every value that must not be in a report.
const SECRET: &str = "hush";

fn cluster() -> TaskStoreCluster {
    let app = json!({
        "name": "app", "image": "app:1", "command": ["run", "hush-1"], "args": ["--password=hush-2"],
        "env": [{"name": "PIN", "value": "hush"}, {"name": "PASSWORD", "value": "hush-of-the-app"}],
        "livenessProbe": {"exec": {"command": ["check", "hush-3"]}},
        "readinessProbe": {"httpGet": {
            "port": 80, "path": "/ready?token=hush-4", "httpHeaders": [{"name": "Authorization", "value": "hush-5"}],
        }},
    });
    let volume = json!({"name": "share", "csi": {"driver": "smb", "volumeAttributes": {"password": "hush-6"}}});
    let mut cluster = json!(World::settled_with(3).cluster);
    cluster["spec"] = json!({
        "env": [
            {"name": "AWS_SECRET_ACCESS_KEY", "value": "hush-of-the-member"},
            {"name": "HTTPS_PROXY", "valueFrom": {"secretKeyRef": {"name": "proxy-secret", "key": "url"}}},
        ],
        "backup": {"destination": {"url": "s3://id:hush/7@bucket/prefix"}},
        "podMetadata": {"annotations": {"example.org/config": "hush-8"}},
        "template": {"spec": {"containers": [app], "volumes": [volume]}},
    });
    let applied = cluster["spec"].to_string();
    cluster["metadata"]["annotations"] =
        json!({"kubectl.kubernetes.io/last-applied-configuration": applied});
    serde_json::from_value(cluster).unwrap()
}

fn member_pod() -> Value {
    let identity = Identity {
        member: m(1),
        ..Identity::PLACEHOLDER
    };
    let mut pod = json!(pod::build(
        &cluster(),
        &identity,
        "taskstore:1",
        StartMode::Serve,
        true
    ));
    let ended = |message: &str| json!({"terminated": {"exitCode": 1, "message": message}});
    pod["status"] = json!({
        "initContainerStatuses": [{"name": "taskstore", "restartCount": 1, "lastState": ended("disk full")}],
        "containerStatuses": [{"name": "app", "restartCount": 1, "lastState": ended("hush-9")}],
    });
    pod
}

async fn respond(uri: Uri) -> (StatusCode, String) {
    let list = |items: Value| json!({"metadata": {}, "items": items}).to_string();
    let event = |name: &str, message: &str| json!({"metadata": {}, "involvedObject": {"name": name}, "message": message});
    let has = |parameter: &str| uri.query().is_some_and(|query| query.contains(parameter));
    let (_, path) = uri.path().split_once("/namespaces/").unwrap();
    let span = "reconciling object{object.ref=TaskStoreCluster.v1alpha1.taskstore.dev";
    let body = match path {
        "shop/pods" => list(json!([member_pod()])),
        "shop/pods/demo-1-1/log" if !has("container=taskstore") => "hush-10".into(),
        "shop/pods/demo-1-1/log" if has("previous=true") => "crashed\n".into(),
        "shop/pods/demo-1-1/log" => {
            "key hush-of-the-member via http://me:hush-11@proxy:3128 failed\n".into()
        }
        "shop/events" if has("continue=next") => list(json!([event(
            "demo-1-9",
            "probe printed hush-of-the-app: Get \"http://app/ready?token=hush-4\": EOF"
        )])),
        "shop/events" => {
            json!({"metadata": {"continue": "next"}, "items": [event("demo-two-1-1", "hush-12")]})
                .to_string()
        }
        "shop/taskstorerestores" => list(json!([{
            "apiVersion": "taskstore.dev/v1alpha1", "kind": "TaskStoreRestore", "metadata": {"name": "back"},
            "spec": {"source": {"backup": "b"}, "cluster": {"name": "demo", "spec": cluster().spec}},
        }])),
        "shop/persistentvolumeclaims" | "shop/serviceaccounts" | "shop/taskstorebackups" => {
            list(json!([]))
        }
        "ops/pods" => list(json!([{
            "metadata": {"name": "operator-1"}, "status": {"containerStatuses": [{"name": "operator"}]},
        }])),
        "ops/pods/operator-1/log" => {
            format!("{span}/demo.shop}}: ours\n{span}/demo.shop-2}}: hush-13\n")
        }
        _ => {
            let status = json!({"status": "Failure", "reason": "Forbidden", "code": 403, "message": "forbidden"});
            return (StatusCode::FORBIDDEN, status.to_string());
        }
    };
    (StatusCode::OK, body)
}

#[tokio::test]
async fn a_report_has_what_is_readable_and_no_secret() {
    let config = server::config(axum::Router::new().fallback(respond)).await;
    let session = Session {
        client: config.try_into().unwrap(),
        cluster: cluster(),
    };
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("report.tar.gz");
    let run = || report::run(&session, "ops", Some(&path), Timestamp::UNIX_EPOCH);
    let printed = run().await.unwrap();
    assert!(printed.contains("see errors.txt"), "{printed}");
    let again = format!("{:#}", run().await.unwrap_err());
    assert!(again.contains("File exists"), "{again}");

    let mut archive = tar::Archive::new(flate2::read::GzDecoder::new(File::open(&path).unwrap()));
    let mut files = BTreeMap::new();
    for entry in archive.entries().unwrap().map(Result::unwrap) {
        let name = entry.path().unwrap().display().to_string();
        let text = read_to_string(entry).unwrap();
        assert!(!text.contains(SECRET), "{name}:\n{text}");
        files.insert(name, text);
    }
    for (name, expected) in [
        ("taskstoreclusters.yaml", "name: AWS_SECRET_ACCESS_KEY"),
        ("taskstoreclusters.yaml", "name: proxy-secret"),
        ("taskstoreclusters.yaml", "s3://REDACTED@bucket/prefix"),
        ("taskstorerestores.yaml", "name: back"),
        ("pods.yaml", "--data-dir=/data"),
        ("pods.yaml", "disk full"),
        ("pods.yaml", "taskstore.dev/renderer-revision: '2'"),
        (
            "events.yaml",
            "probe printed REDACTED: Get \"http://app/ready?REDACTED\": EOF",
        ),
        (
            "logs/demo-1-1.log",
            "key REDACTED via http://REDACTED@proxy:3128",
        ),
        ("logs/demo-1-1.previous.log", "crashed"),
        ("logs/operator-1.log", "ours"),
        ("status.txt", "3 of 3 voters Ready"),
        ("errors.txt", "services.yaml: "),
    ] {
        let text = &files[&format!("taskstore-report-shop-demo-19700101T000000Z/{name}")];
        assert!(text.contains(expected), "{name} lacks {expected}:\n{text}");
    }
}
