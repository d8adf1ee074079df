//! Tests queue length limits against real members.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use serde_json::json;
use taskstore_api::v1::settle::Action;
use taskstore_api::{Records, TaskStoreClient, v1};
use tokio::sync::watch;

use crate::support::{Cluster, Store, TASKSTORE, TIMEOUT, claim_one, complete, create};

const LIMIT: u64 = 20;

async fn set_limit(client: &TaskStoreClient, max_length: u64) {
    let request = v1::SetQueueRequest {
        namespace: "shop".into(),
        queue: "mail".into(),
        settings: Some(v1::QueueSettings {
            max_length,
            ..Default::default()
        }),
    };
    client.call(request).await.unwrap();
}

async fn length(client: &TaskStoreClient) -> u64 {
    let (namespace, queue) = ("shop".into(), "mail".into());
    let queue = client.call(v1::GetQueueRequest { namespace, queue }).await;
    let stats = queue.unwrap().stats.unwrap();
    stats.available + stats.running + stats.retryable
}

/// Claims a task and completes it: alone, or in a transaction that creates its successor.
async fn work(client: &TaskStoreClient, has_successor: bool) {
    let complete = Action::Complete(complete(claim_one(client).await));
    let mut write = Records::new(client.clone(), "shop")
        .write()
        .settle(complete);
    if has_successor {
        write = write.create("mail", create("").task.unwrap());
    }
    assert!(write.send().await.unwrap().done);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn a_flooded_queue_stays_within_its_limit_across_a_failover_and_blocks_nobody_else() {
    let mut cluster = Cluster::serving(3).await;
    let client = cluster.client(&[0, 1, 2]).with_deadline(TIMEOUT);
    set_limit(&client, LIMIT).await;
    let is_over = Arc::new(AtomicBool::new(false));
    let (rejected, mut rejections) = watch::channel(0);
    let producers = (0..4).map(|_| {
        let (client, is_over, rejected) = (client.clone(), is_over.clone(), rejected.clone());
        tokio::spawn(async move {
            while !is_over.load(Ordering::Relaxed) {
                if let Err(error) = client.create(create("")).await {
                    let limit = ("setting".into(), "max_length".into());
                    assert!(error.facts.contains(&limit), "{error}");
                    // The outcome is unknown if the killed leader had an earlier attempt.
                    if error.reason() != "OUTCOME_UNKNOWN" {
                        assert_eq!(error.reason(), "QUEUE_FULL", "{error}");
                        rejected.send_modify(|count| *count += 1);
                    }
                }
                let queue = "other".into();
                client
                    .create(v1::CreateRequest {
                        queue,
                        ..create("")
                    })
                    .await
                    .unwrap();
            }
        })
    });
    let producers: Vec<_> = producers.collect();

    for round in 0..12 {
        let full_again = *rejections.borrow() + 8;
        let flooded = rejections.wait_for(|count| *count >= full_again);
        tokio::time::timeout(TIMEOUT, flooded)
            .await
            .unwrap()
            .unwrap();
        assert_eq!(length(&client).await, LIMIT);
        work(&client, true).await;
        // Frees a slot, for which the producers race.
        work(&client, false).await;
        if round % 6 == 2 {
            let leader = cluster.leader().await;
            cluster.kill(leader);
            work(&client, true).await;
            cluster.start(leader);
            cluster.until_ready(leader).await;
        }
    }

    set_limit(&client, 1).await;
    let above = length(&client).await;
    assert!((LIMIT - 1..=LIMIT).contains(&above), "{above}");
    for _ in 0..5 {
        work(&client, true).await;
    }
    assert_eq!(length(&client).await, above);
    is_over.store(true, Ordering::Relaxed);
    for producer in producers {
        producer.await.unwrap();
    }
}

#[test]
fn a_rejection_names_the_queue_and_the_setting() {
    let store = Store::start();
    store.done(&[
        "queue",
        "set",
        "mail",
        "--max-length",
        "1",
        "--max-bytes",
        "1KiB",
    ]);
    let create = |payload: &str| {
        let body = json!({ "payload": payload }).to_string();
        store.http("POST", "/v1/namespaces/default/queues/mail/tasks", &body)
    };
    let summary = |error: serde_json::Value| {
        json!([
            error["status"],
            error["reason"],
            error["queue"],
            error["setting"]
        ])
    };
    assert_eq!(
        summary(create(&"x".repeat(2_000))),
        json!([413, "TOO_LARGE", "mail", "max_bytes"])
    );
    assert!(create("AAAA")["id"].is_string());
    assert_eq!(
        summary(create("AAAA")),
        json!([429, "QUEUE_FULL", "mail", "max_length"])
    );
}

#[test]
fn a_batch_fails_as_a_whole_only_if_none_of_its_tasks_exists() {
    let dir = tempfile::tempdir().unwrap();
    let quotas = dir.path().join("quotas.yaml");
    std::fs::write(&quotas, "[{namespaces: [default], storage: 1Mi}]").unwrap();
    let store = Store::start_binary(TASKSTORE, &["--quotas", quotas.to_str().unwrap()]);
    let path = "/v1/namespaces/default/queues/mail/tasks:batch";
    let batch = |tasks: &[&serde_json::Value]| {
        store.http("POST", path, &json!({ "tasks": tasks }).to_string())
    };
    let (small, large) = (
        json!({"id": "small"}),
        json!({"json": "x".repeat((1 << 20) - 2)}),
    );
    let rejected = batch(&[&large, &large]);
    assert_eq!(
        json!([rejected["status"], rejected["reason"]]),
        json!([429, "QUEUE_FULL"])
    );
    let incarnation = "taskstore-incarnation: 1";
    for (headers, status) in [
        (&["prefer: wait=5, handling=lenient"][..], 200),
        (&[incarnation], 429),
        (&[incarnation, "user-agent: Go-http-client/1.1"], 429),
        (&[incarnation, "user-agent: curl/8"], 429),
    ] {
        let body = json!({"tasks": [large]}).to_string();
        let response = store.send("POST", path, headers, body.as_bytes());
        assert_eq!(response.status, status, "{headers:?}");
        assert!(response.json().to_string().contains("QUEUE_FULL"));
    }
    // The second is a resend.
    for _ in 0..2 {
        let results = &batch(&[&large, &small])["results"];
        assert_eq!(results[0]["error"]["reason"], "QUEUE_FULL");
        assert_eq!(results[1]["created"]["id"], "small");
    }
}

#[test]
fn an_empty_quota_gets_a_warning() {
    let quotas = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&quotas, "- namespaces: [a]\n  memory:\n").unwrap();
    let log = Store::start_binary(TASKSTORE, &["--quotas", quotas.path().to_str().unwrap()]).log();
    assert!(
        log.contains("quotas[0].memory is empty") && !log.contains("quotas[0].storage"),
        "{log}"
    );
}
