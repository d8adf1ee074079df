//! Tests the SQS API against a scripted service. The Python suite tests it with real SDKs and a real store.

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use axum::body::Body;
use http::header::AUTHORIZATION;
use serde_json::{Value, json};
use service::request::{Error, LocalRequest, Records, Request, Response, UnavailableCause};
use state::commands::{Claimed, Command, Condition, Outcome, WriteResult};
use state::model::{Caller, Denial, Permission, Rejection, Scope, TaskId, Token, WriteRejection};
use state::query::Record;
use taskstore_api::v1;
use tokio::sync::watch;
use tokio::time::Instant;

use crate::access::{authenticator, rule, rules, token};
use crate::fixture::*;

type Reply = Result<Response, Error>;

/// Returns a port with the queue `n/q`. Requests for which `script` returns `None` succeed.
fn queue(
    attributes: Value,
    script: impl Fn(&Request) -> Option<Reply> + Send + Sync + 'static,
) -> Port {
    let settings = json!({"created_ms": 1, "modified": 1, "attributes": attributes});
    Port::new(move |mut request| {
        loop {
            request = match request {
                Request::WithCaller { request, .. } => request,
                Request::Local(LocalRequest::Read { read, .. }) => read,
                Request::GetRecords { .. } => {
                    let record = Record {
                        value: settings.to_string().into(),
                        ..record("sqs/queues/q")
                    };
                    return Ok(Response::Records(Records {
                        records: vec![record],
                        more: false,
                        revision: 1,
                        is_member_unhealthy: false,
                    }));
                }
                other => return script(other).unwrap_or_else(|| Ok(success(other))),
            }
        }
    })
}

pub fn request(action: &str, bearer: Option<&str>, body: impl Into<Body>) -> http::Request<Body> {
    let mut request =
        http::Request::post("/n/").header("x-amz-target", format!("AmazonSQS.{action}"));
    if let Some(bearer) = bearer {
        request = request.header(AUTHORIZATION, format!("Bearer {bearer}"));
    }
    request.body(body.into()).unwrap()
}

async fn call_as(port: &Port, bearer: Option<&str>, action: &str, mut body: Value) -> (u16, Value) {
    body["QueueUrl"] = "q".into();
    let (status, _, body) = port.send(request(action, bearer, body.to_string())).await;
    (status.as_u16(), body)
}

async fn call(port: &Port, action: &str, body: Value) -> (u16, Value) {
    call_as(port, None, action, body).await
}

fn batch_of(mut entry: Value) -> Value {
    entry["Id"] = "e".into();
    json!({"Entries": [entry]})
}

fn id(text: &str) -> TaskId {
    TaskId::parse(text).unwrap()
}

/// Returns a message for each receive count.
fn claimed(receives: &[u32]) -> Response {
    let claimed = receives.iter().map(|&attempts| {
        let mut task = task_view(&format!("received-{attempts}"));
        task.task.attempts = attempts;
        Claimed {
            task,
            token: Token(5),
            lease_ms: 30_000,
        }
    });
    Response::Claimed(claimed.collect())
}

fn no_leader() -> Error {
    Error::Unavailable {
        cause: UnavailableCause::NoLeader,
        reason: "r".into(),
        retry_after_ms: 200,
    }
}

#[tokio::test]
async fn receipt_handle_actions_need_work_on_the_queue_in_the_url() {
    let on_queue = |caller: &str, may: &[&str], queue: &str| v1::AccessRule {
        queues: vec![queue.into()],
        ..rule(caller, may, "n")
    };
    let names = ["worker", "reader", "stranger"];
    let mut all = vec![
        on_queue("worker", &["Work"], "q"),
        on_queue("reader", &["Read"], "q"),
    ];
    for caller in names {
        all.push(on_queue(caller, &["Work", "Manage"], "other"));
        all.push(v1::AccessRule {
            keys: vec!["sqs/*".into()],
            ..rule(caller, &["Read", "Write"], "n")
        });
    }
    let mut port = queue(json!({}), |_| None);
    port.authenticator = authenticator(&names);
    let (_sender, current) = watch::channel(Some(rules(all)));
    assert!(port.backend.rules.set(current).is_ok());
    let entry = json!({"ReceiptHandle": "5-a", "VisibilityTimeout": 0});
    for (action, body) in [
        ("DeleteMessage", entry.clone()),
        ("DeleteMessageBatch", batch_of(entry.clone())),
        ("ChangeMessageVisibility", entry.clone()),
        ("ChangeMessageVisibilityBatch", batch_of(entry.clone())),
    ] {
        for (caller, expected) in [("worker", 200), ("reader", 403), ("stranger", 403)] {
            let (status, body) = call_as(&port, Some(&token(caller)), action, body.clone()).await;
            assert_eq!(status, expected, "{action} as {caller}: {body}");
        }
    }
}

#[tokio::test]
async fn delete_with_a_stale_handle_reports_a_failed_fallback() {
    let for_item = |rejection| Ok(Response::Outcome(Outcome::Acted(vec![Err(rejection)])));
    let not_allowed = Rejection::NotAllowed(Box::new(Denial {
        caller: Caller::Token("worker".into()),
        permission: Permission::Manage,
        scope: Scope::Queue(name("n"), name("q")),
    }));
    let quota = Rejection::Quota { bound: "b".into() };
    let cases: [(Reply, u16); 5] = [
        (Err(no_leader()), 503),
        (for_item(quota), 429),
        (for_item(Rejection::TaskNotFound { id: id("a") }), 200),
        // On AWS, too, a stale handle may succeed without deleting the message.
        (for_item(not_allowed.clone()), 200),
        (Err(Error::Rejected(not_allowed)), 200),
    ];
    for (fallback, expected) in cases {
        let port = queue(json!({}), move |request| match request {
            Request::Write(Command::Settle(_)) => {
                let lost = Err(Rejection::LeaseLost { id: id("a") });
                Some(Ok(Response::Outcome(Outcome::Settled(vec![lost]))))
            }
            Request::Write(Command::Act(_)) => Some(fallback.clone()),
            _ => None,
        });
        let entry = json!({"ReceiptHandle": "5-a"});
        let (status, body) = call(&port, "DeleteMessage", entry.clone()).await;
        assert_eq!(status, expected, "{body}");
        let (status, body) = call(&port, "DeleteMessageBatch", batch_of(entry)).await;
        assert_eq!(status, 200, "{body}");
        assert_eq!(body["Failed"].is_array(), expected != 200, "{body}");
    }
}

#[tokio::test]
async fn a_full_queue_is_a_throttling_error() {
    let full = || Rejection::Full { bound: "b".into() };
    for attributes in [json!({}), json!({"FifoQueue": "true"})] {
        let port = queue(attributes, move |request| {
            Some(Ok(Response::Outcome(match request {
                Request::WriteRecords { .. } => Outcome::Written(Err(WriteRejection {
                    at: None,
                    rejection: full(),
                })),
                _ => Outcome::Created(vec![Err(full())]),
            })))
        });
        let entry =
            json!({"MessageBody": "b", "MessageGroupId": "g", "MessageDeduplicationId": "1"});
        let (status, body) = call(&port, "SendMessage", entry.clone()).await;
        assert_eq!(status, 429, "{body}");
        assert_eq!(body["__type"], "com.amazonaws.sqs#RequestThrottled");
        let (_, body) = call(&port, "SendMessageBatch", batch_of(entry)).await;
        assert_eq!(body["Failed"][0]["Code"], "RequestThrottled", "{body}");
        assert_eq!(body["Failed"][0]["SenderFault"], false);
    }
}

#[tokio::test]
async fn different_groups_never_share_a_deduplication_key() {
    let attributes = json!({"FifoQueue": "true", "DeduplicationScope": "messageGroup"});
    let port = queue(attributes, |_| None);
    let mut keys = Vec::new();
    for (group, id) in [("a", "b/c"), ("a/b", "c"), ("a%2Fb", "c")] {
        let entry =
            json!({"MessageBody": "b", "MessageGroupId": group, "MessageDeduplicationId": id});
        assert_eq!(call(&port, "SendMessage", entry).await.0, 200);
        let Some(Request::WriteRecords { write, .. }) = std::iter::from_fn(|| port.seen()).last()
        else {
            panic!("a FIFO send ends with a transaction");
        };
        let Condition::Record { key, .. } = &write.conditions[0] else {
            panic!("{write:?}");
        };
        assert!(!keys.contains(&key.to_string()), "{key}");
        keys.push(key.to_string());
    }
    // Records that an older member wrote must still match.
    assert_eq!(keys[0], "sqs/sent/q/1/a/b/c");
}

#[tokio::test]
async fn a_member_that_missed_a_purge_does_not_drop_a_message() {
    let queue_record = |revision, purged: Option<u64>| {
        let attributes = json!({"FifoQueue": "true"});
        let settings =
            json!({"created_ms": 1, "modified": 1, "attributes": attributes, "purged": purged});
        Record {
            value: settings.to_string().into(),
            revision,
            ..record("sqs/queues/q")
        }
    };
    let records = |record| {
        Response::Records(Records {
            records: vec![record],
            more: false,
            revision: 2,
            is_member_unhealthy: false,
        })
    };
    let port = Port::new(move |request| {
        Ok(match request {
            Request::Local(LocalRequest::Read { .. }) => records(queue_record(1, None)),
            Request::GetRecords { .. } => records(queue_record(2, Some(1))),
            Request::WriteRecords { write, .. } => {
                let stored = [queue_record(2, Some(1)), record("sqs/sent/q/1/d")];
                let conflicts = |record: &Record| {
                    write.conditions.iter().any(|condition| {
                        matches!(condition, Condition::Record { key, revision }
                            if *key == record.key && *revision != record.revision)
                    })
                };
                let found: Vec<_> = stored.into_iter().filter(conflicts).collect();
                Response::Outcome(Outcome::Written(Ok(WriteResult {
                    done: found.is_empty(),
                    revision: 3,
                    added: Vec::new(),
                    found,
                })))
            }
            other => success(other),
        })
    });
    let entry = json!({"MessageBody": "b", "MessageGroupId": "g", "MessageDeduplicationId": "d"});
    let (status, body) = call(&port, "SendMessage", entry).await;
    assert_eq!(status, 200, "{body}");
    let Some(Request::WriteRecords { write, .. }) = std::iter::from_fn(|| port.seen()).last()
    else {
        panic!("a FIFO send ends with a transaction");
    };
    let created = write.new_tasks().next().unwrap();
    assert_eq!(body["MessageId"], created.id.to_string());
}

#[tokio::test]
async fn claimed_messages_are_delivered_when_a_later_write_fails() {
    let policy = json!({"deadLetterTargetArn": "arn:aws:sqs:r:n:dead", "maxReceiveCount": 2});
    let port = |receives: &'static [u32]| {
        let attributes = json!({"RedrivePolicy": policy.to_string()});
        queue(attributes, move |request| {
            let Request::Claim { .. } = request else {
                return Some(Err(no_leader()));
            };
            Some(Ok(claimed(receives)))
        })
    };
    // The dead-letter move fails in the first case, and making the message visible again in the second.
    for (receives, visibility) in [(&[3, 1][..], 30), (&[1], 0)] {
        let receive = json!({"MaxNumberOfMessages": 10, "VisibilityTimeout": visibility});
        let (status, body) = call(&port(receives), "ReceiveMessage", receive).await;
        assert_eq!(status, 200, "{body}");
        assert_eq!(body["Messages"].as_array().unwrap().len(), 1, "{body}");
        assert_eq!(body["Messages"][0]["MessageId"], "received-1");
    }
    let (status, body) = call(&port(&[3]), "ReceiveMessage", json!({})).await;
    assert_eq!(status, 503, "{body}");
}

#[tokio::test]
async fn a_message_is_moved_before_the_store_would_discard_it() {
    let policy = json!({"deadLetterTargetArn": "arn:aws:sqs:r:n:dead", "maxReceiveCount": 1000});
    let port = queue(json!({"RedrivePolicy": policy.to_string()}), |request| {
        matches!(request, Request::Claim { .. }).then(|| Ok(claimed(&[999, 1000])))
    });
    let (_, body) = call(&port, "ReceiveMessage", json!({"MaxNumberOfMessages": 10})).await;
    assert_eq!(body["Messages"].as_array().unwrap().len(), 1, "{body}");
    assert_eq!(body["Messages"][0]["MessageId"], "received-999");
    let last = std::iter::from_fn(|| port.seen()).last();
    assert!(
        matches!(last, Some(Request::WriteRecords { .. })),
        "{last:?}"
    );
}

#[tokio::test]
async fn a_long_poll_does_not_use_up_the_deadline_of_later_writes() {
    let policy = json!({"deadLetterTargetArn": "arn:aws:sqs:r:n:dead", "maxReceiveCount": 1});
    let claimed_at = Arc::new(OnceLock::new());
    let shared = claimed_at.clone();
    let port = queue(
        json!({"RedrivePolicy": policy.to_string()}),
        move |request| {
            matches!(request, Request::Claim { .. }).then(|| {
                shared.set(Instant::now()).unwrap();
                Ok(claimed(&[2, 1]))
            })
        },
    );
    call(&port, "ReceiveMessage", json!({"VisibilityTimeout": 0})).await;
    let earliest = *claimed_at.get().unwrap() + Duration::from_millis(limits::CALL_MS_MAX);
    // The move of one message, and the release of the other.
    for (request, deadline) in port.backend.seen.lock().unwrap().iter().rev().take(2) {
        assert!(*deadline >= earliest, "{request:?}");
    }
}

#[tokio::test]
async fn a_missing_parameter_is_named() {
    let (status, body) = call(&queue(json!({}), |_| None), "DeleteMessage", json!({})).await;
    assert_eq!(status, 400, "{body}");
    assert_eq!(
        body["__type"],
        "com.amazon.coral.service#MissingRequiredParameterException"
    );
    assert_eq!(
        body["message"],
        "The request must contain the parameter ReceiptHandle."
    );
}

#[tokio::test]
async fn errors_do_not_echo_long_input() {
    let port = queue(json!({}), |_| None);
    let long = "x".repeat(100_000);
    let attribute = json!({format!("{long}!"): {"DataType": "String"}});
    for (action, body) in [
        (&*long, json!({})),
        ("ReceiveMessage", json!({"WaitTimeSeconds": long})),
        ("SetQueueAttributes", json!({"Attributes": {&long: ""}})),
        (
            "SetQueueAttributes",
            json!({"Attributes": {"RedrivePolicy": long}}),
        ),
        (
            "SendMessage",
            json!({"MessageBody": "b", "MessageAttributes": attribute}),
        ),
        (
            "DeleteMessageBatch",
            batch_of(json!({"ReceiptHandle": long})),
        ),
    ] {
        let text = call(&port, action, body).await.1.to_string();
        assert!(text.contains("xxx"), "{text}");
        assert!(text.len() < 1_000, "{action:.30}: {} bytes", text.len());
    }
}
