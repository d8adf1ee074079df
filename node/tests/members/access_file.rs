//! Tests what callers can see of a store with an access file, as `taskstore dev --access` reads it.

use std::fs;

use http::Method;
use serde_json::{Value, json};
use server::handlers::operations;
use taskstore_api::v1;
use tempfile::TempDir;

use crate::records;
use crate::support::{Cluster, Output, Store, claim, claim_one, create, new_bucket, run_restore};

const EVERYTHING: [&str; 5] = ["Create", "Work", "Read", "Write", "Manage"];

pub fn token(caller: &str) -> String {
    caller.repeat(32)
}

/// Starts a store in this directory, with tokens for `owner` and `guest`.
pub fn start_with_rules(dir: TempDir, rules: &Value) -> Store {
    let tokens = dir.path().join("tokens");
    fs::create_dir(&tokens).unwrap();
    for caller in ["owner", "guest"] {
        fs::write(tokens.join(caller), token(caller)).unwrap();
    }
    let file = dir.path().join("access.yaml");
    let access = json!({"tokensSecretName": "tokens", "rules": rules});
    fs::write(&file, access.to_string()).unwrap();
    let store = Store::spawn(dir, &["--access", file.to_str().unwrap()]);
    let anonymous = || store.run(&["task", "stats", "any"]);
    store.until(|| anonymous().err.contains("TOKEN_MISSING"));
    store
}

/// Starts a store in which `owner` has every permission in the namespace `n`, and `guest` only on the queue `mine` and
/// on keys that start with `mine/`.
fn shared() -> Store {
    let rule =
        |caller: &str| json!({"to": [{"token": caller}], "may": EVERYTHING, "namespaces": ["n"]});
    let (mut in_queue, mut with_keys) = (rule("guest"), rule("guest"));
    in_queue["queues"] = json!(["mine"]);
    with_keys["keys"] = json!(["mine/*"]);
    let rules = json!([rule("owner"), in_queue, with_keys]);
    start_with_rules(tempfile::tempdir().unwrap(), &rules)
}

/// Sends a request as a caller, in the namespace `n`.
pub fn http_as(store: &Store, caller: &str, method: &str, path: &str, body: &str) -> (u16, Value) {
    let header = format!("authorization: Bearer {}", token(caller));
    let response = records::http(store, method, path, &[&header], body.as_bytes());
    (response.status, response.json())
}

/// Sends a request as the owner, which must succeed, and returns the response.
fn done(store: &Store, method: &str, path: &str, body: &Value) -> Value {
    let (status, response) = http_as(store, "owner", method, path, &body.to_string());
    assert!(status < 300, "{method} {path}: {response}");
    response
}

#[test]
fn hidden_and_missing_objects_get_the_same_response() {
    let store = shared();
    let every_hour = json!({"queue": "theirs", "every_ms": 3_600_000});
    done(&store, "PUT", "schedules/hidden", &every_hour);
    let hidden = json!({"id": "hidden"});
    done(&store, "POST", "queues/theirs/tasks", &hidden);
    let claimed = done(&store, "POST", "queues/theirs/tasks:claim", &json!({}));
    let lease_token = &claimed["tasks"][0]["lease_token"];

    let mut all = Vec::new();
    for operation in operations::all() {
        for route in &operation.routes {
            let path = route.path.replace("/v1/namespaces/{namespace}/", "");
            let path = path.replace("{id}", "NAME").replace("{name}", "NAME");
            // Names of schedules are unique, so setting one has to reveal that another queue's schedule has the name.
            if !path.contains("NAME") || operation.name == "set_schedule" {
                continue;
            }
            let body = match operation.request.field("lease_token") {
                Some(_) => json!({"lease_token": lease_token}).to_string(),
                None if route.method == Method::POST => "{}".to_owned(),
                None => String::new(),
            };
            all.push((route.method.to_string(), path, body));
        }
    }
    let lease = json!({"id": "NAME", "lease_token": lease_token});
    let child = json!({"id": "child", "parent": "NAME"});
    let put = json!({"put": {"key": "mine/a"}});
    let others = [
        ("tasks:act", json!({"ids": ["NAME"], "action": "CANCEL"})),
        ("tasks:check", json!({"leases": [lease]})),
        ("tasks:settle", json!({"settles": [{"complete": lease}]})),
        (
            "records:write",
            json!({"effects": [{"settle": {"complete": lease}}]}),
        ),
        (
            "records:write",
            json!({"conditions": [{"lease": lease}], "effects": [put]}),
        ),
        (
            "records:write",
            json!({"effects": [{"create": {"queue": "mine", "task": child}}]}),
        ),
        ("queues/mine/tasks", child),
    ];
    let others = others.map(|(path, body)| ("POST".to_owned(), path.to_owned(), body.to_string()));
    all.extend(others);
    assert!(all.len() > 15, "{all:?}");
    for (method, path, body) in &all {
        let [hidden, absent] = ["hidden", "absent"].map(|name| {
            let (path, body) = (path.replace("NAME", name), body.replace("NAME", name));
            let (status, response) = http_as(&store, "guest", method, &path, &body);
            (status, response.to_string().replace(name, "NAME"))
        });
        assert_eq!(hidden, absent, "{method} {path} {body}");
        let is_as_meant = !["INVALID_FIELD", "NOT_ALLOWED", "PATH_NOT_FOUND"]
            .iter()
            .any(|reason| hidden.1.contains(reason));
        assert!(is_as_meant, "{method} {path} {body}: {}", hidden.1);
    }
    let task = done(&store, "GET", "tasks/hidden", &json!({}));
    assert_eq!(task["state"], "RUNNING");
    done(&store, "GET", "schedules/hidden", &json!({}));
}

#[test]
fn lists_and_watches_show_the_intersection_of_prefix_and_rules() {
    let store = shared();
    for queue in ["mine", "theirs"] {
        let every_hour = json!({"queue": queue, "every_ms": 3_600_000});
        done(&store, "PUT", &format!("schedules/{queue}"), &every_hour);
        done(&store, "POST", &format!("queues/{queue}/tasks"), &json!({}));
        done(&store, "PUT", &format!("records/{queue}/a"), &json!(1));
    }
    let seen = |path: &str, list: &str, name: &str| {
        let (status, response) = http_as(&store, "guest", "GET", path, "");
        assert_eq!(status, 200, "{path}: {response}");
        let items = response[list].as_array().unwrap().iter();
        let names = items.map(|item| item.pointer(name).unwrap().as_str().unwrap().to_owned());
        (names.collect::<Vec<_>>(), response)
    };
    assert_eq!(seen("queues", "queues", "/queue").0, ["mine"]);
    assert_eq!(seen("schedules", "schedules", "/name").0, ["mine"]);
    let (keys, listed) = seen("records", "records", "/key");
    assert_eq!(keys, ["mine/a"]);
    assert_eq!(
        http_as(&store, "guest", "GET", "records?prefix=t", "").0,
        403
    );
    let listed_to = |caller: &str| {
        let mut list = store.command(&["queue", "list", "--namespace", "n"]);
        let token_file = store.dir.path().join("tokens").join(caller);
        list.env("TASKSTORE_TOKEN_FILE", token_file);
        Output::of(&mut list).ok().contains("theirs")
    };
    assert_eq!((listed_to("owner"), listed_to("guest")), (true, false));

    done(&store, "PUT", "records/theirs/b", &json!(2));
    done(&store, "PUT", "records/mine/b", &json!(2));
    let revision = listed["revision"].as_str().unwrap();
    let changes = format!("records:changes?after_revision={revision}&wait_ms=60000");
    assert_eq!(seen(&changes, "changes", "/record/key").0, ["mine/b"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restored_store_follows_its_own_rules_and_not_those_of_the_backup() {
    let mut cluster = Cluster::serving(1).await;
    cluster.client(&[0]).create(create("kept")).await.unwrap();
    let rule = v1::AccessRule {
        to: vec![v1::AccessCaller {
            token: "owner".into(),
            ..Default::default()
        }],
        may: EVERYTHING.map(String::from).into(),
        namespaces: vec!["shop".into()],
        ..Default::default()
    };
    let access = v1::Access {
        rules: vec![rule],
        ..Default::default()
    };
    cluster.set_access(0, Some(access)).await.unwrap();
    let bucket = new_bucket();
    cluster.backup(0, bucket.backup("b-1")).await;
    cluster.kill(0);

    let dir = tempfile::tempdir().unwrap();
    let summary = run_restore(&bucket, &dir, &["--json"]).ok();
    assert!(summary.contains("had_access_rules"), "{summary}");
    let rules = json!([{"to": [{"token": "guest"}], "may": ["Work"], "namespaces": ["shop"]}]);
    let mut store = start_with_rules(dir, &rules);
    let (client, tokens) = (store.client(), store.dir.path().join("tokens"));
    let owner = client.clone().with_token_file(tokens.join("owner"));
    let rejected = owner.claim(claim(0)).await.unwrap_err();
    assert_eq!(rejected.reason(), "NOT_ALLOWED");
    let guest = client.clone().with_token_file(tokens.join("guest"));
    assert_eq!(claim_one(&guest).await.id, "kept");

    // Without the file, the store is open again.
    store.restart();
    client.create(create("new")).await.unwrap();
}

#[test]
fn a_bulk_action_that_would_reveal_what_tasks_hold_needs_read() {
    let rule = json!({"to": [{"token": "guest"}], "may": ["Manage"], "namespaces": ["n"]});
    let store = start_with_rules(tempfile::tempdir().unwrap(), &json!([rule]));
    for (field, value, status) in [
        ("kind", json!("mail"), 200),
        ("error", json!("password"), 403),
        ("fingerprint", json!("0123456789ab"), 403),
        ("group", json!("acme"), 403),
        ("since_ms", json!(1_700_000_000_000_u64), 403),
    ] {
        let act = json!({"action": "RUN", "filter": {"queue": "q", field: value}});
        let response = http_as(&store, "guest", "POST", "tasks:act", &act.to_string());
        assert_eq!(response.0, status, "{field}");
    }
}
