//! Tests that a permission on a queue is all an SQS client needs for it, and gives nothing on other queues.

use jiff::Timestamp;
use ring::hmac::{self, HMAC_SHA256};
use serde_json::{Value, json};
use taskstore_api::tls::sha256_hex;

use crate::access_file::{http_as, start_with_rules, token};
use crate::support::Store;

const ALL: [&str; 4] = ["Create", "Work", "Read", "Manage"];

fn on_queues(may: &[&str], queues: &str) -> Value {
    json!({"to": [{"token": "guest"}], "may": may, "queues": [queues], "namespaces": ["n"]})
}

/// A rule on the records of SQS, which a stored configuration may still have.
fn on_sqs_keys() -> Value {
    json!({"to": [{"token": "guest"}], "may": ["Read", "Write"], "keys": ["sqs/*"], "namespaces": ["n"]})
}

/// Starts a store in which `owner` has every permission and has created these queues.
fn start(mut guest_rules: Vec<Value>, queues: &[&str]) -> Store {
    let may = ["Create", "Work", "Read", "Write", "Manage"];
    guest_rules.push(json!({"to": [{"token": "owner"}], "may": may, "namespaces": ["n"]}));
    let store = start_with_rules(tempfile::tempdir().unwrap(), &json!(guest_rules));
    let owner = Client(&store, "owner");
    for queue in queues {
        let attributes = json!({"FifoQueue": queue.ends_with(".fifo").to_string()});
        owner.ok("CreateQueue", queue, json!({"Attributes": attributes}));
    }
    store
}

/// An SQS client in the namespace `n` that signs with the named token.
struct Client<'a>(&'a Store, &'a str);

impl Client<'_> {
    fn call(&self, action: &str, queue: &str, mut body: Value) -> (u16, Value) {
        let Client(store, caller) = self;
        (body["QueueUrl"], body["QueueName"]) = (queue.into(), queue.into());
        let body = body.to_string();
        let date = Timestamp::now().strftime("%Y%m%dT%H%M%SZ").to_string();
        let scope = format!("{}/us-east-1/sqs/aws4_request", &date[..8]);
        let body_hash = sha256_hex(body.as_bytes());
        let request = format!("POST\n/n\n\nhost:s\n\nhost\n{body_hash}");
        let hash = sha256_hex(request.as_bytes());
        let text = format!("AWS4-HMAC-SHA256\n{date}\n{scope}\n{hash}");
        let secret = format!("AWS4{}", token(caller)).into_bytes();
        let signature = scope.split('/').chain([&*text]).fold(secret, |key, part| {
            let key = hmac::Key::new(HMAC_SHA256, &key);
            hmac::sign(&key, part.as_bytes()).as_ref().to_vec()
        });
        let signature: String = signature.iter().map(|byte| format!("{byte:02x}")).collect();
        let headers = [
            &*format!("x-amz-target: AmazonSQS.{action}"),
            &*format!("x-amz-date: {date}"),
            &*format!(
                "authorization: AWS4-HMAC-SHA256 Credential={caller}/{scope}, SignedHeaders=host, Signature={signature}"
            ),
        ];
        let response = store.send("POST", "/n", &headers, body.as_bytes());
        (response.status, response.json())
    }

    #[track_caller]
    fn ok(&self, action: &str, queue: &str, body: Value) -> Value {
        let (status, response) = self.call(action, queue, body);
        assert_eq!(status, 200, "{action} {queue}: {response}");
        response
    }

    /// Asserts that the call is denied for lack of `permission`, such as "Manage permission on queue mail".
    #[track_caller]
    fn denied(&self, action: &str, queue: &str, body: Value, permission: &str) {
        let (status, response) = self.call(action, queue, body);
        assert_eq!(status, 403, "{action} {queue}: {response}");
        let message = response["message"].as_str().unwrap();
        assert!(message.contains(permission), "{action} {queue}: {message}");
    }
}

fn fifo_message() -> Value {
    json!({"MessageBody": "hello", "MessageGroupId": "g", "MessageDeduplicationId": "d"})
}

fn redrive_to(queue: &str) -> Value {
    let arn = format!("arn:aws:sqs:us-east-1:n:{queue}");
    let policy = json!({"deadLetterTargetArn": arn, "maxReceiveCount": 1});
    json!({"RedrivePolicy": policy.to_string()})
}

#[test]
fn queue_permissions_are_enough_without_a_keys_rule() {
    let rules = vec![
        on_queues(&["Create"], "produce.fifo"),
        on_queues(&["Work"], "consume.fifo"),
        on_queues(&["Read", "Manage"], "own-*"),
    ];
    let store = start(rules, &["produce.fifo", "consume.fifo", "other"]);
    let (owner, guest) = (Client(&store, "owner"), Client(&store, "guest"));

    guest.ok("GetQueueUrl", "produce.fifo", json!({}));
    let [first, again] = [(); 2].map(|()| guest.ok("SendMessage", "produce.fifo", fifo_message()));
    assert_eq!(first["MessageId"], again["MessageId"]);
    guest.denied(
        "ReceiveMessage",
        "produce.fifo",
        json!({}),
        "Work permission on",
    );

    owner.ok("SendMessage", "consume.fifo", fifo_message());
    let received = guest.ok("ReceiveMessage", "consume.fifo", json!({}));
    let handle = json!({"ReceiptHandle": received["Messages"][0]["ReceiptHandle"]});
    guest.ok("DeleteMessage", "consume.fifo", handle);
    guest.denied(
        "SendMessage",
        "consume.fifo",
        fifo_message(),
        "on queue consume.fifo",
    );

    let change = json!({"Attributes": {"DelaySeconds": "5"}, "Tags": {"a": "b"}, "TagKeys": ["a"]});
    guest.ok("CreateQueue", "own-1", json!({}));
    for action in ["SetQueueAttributes", "TagQueue", "UntagQueue"] {
        guest.ok(action, "own-1", change.clone());
        for queue in ["produce.fifo", "consume.fifo"] {
            guest.denied(action, queue, change.clone(), "Manage permission on queue");
        }
    }
    guest.ok("DeleteQueue", "own-1", json!({}));
    let urls = json!(["http://s/n/consume.fifo", "http://s/n/produce.fifo"]);
    assert_eq!(guest.ok("ListQueues", "", json!({}))["QueueUrls"], urls);
}

#[test]
fn a_keys_rule_gives_nothing_on_other_queues() {
    let rules = vec![on_queues(&ALL, "in-*"), on_sqs_keys()];
    let store = start(rules, &["in-1", "out-1", "out.fifo"]);
    let (owner, guest) = (Client(&store, "owner"), Client(&store, "guest"));
    owner.ok("SendMessage", "out.fifo", fifo_message());

    let body = json!({
        "Attributes": redrive_to("in-1"), "Tags": {"a": "b"}, "TagKeys": ["a"],
        "MessageBody": "hello", "ReceiptHandle": "1-a",
    });
    for action in [
        "SetQueueAttributes",
        "TagQueue",
        "UntagQueue",
        "ListQueueTags",
        "GetQueueAttributes",
        "GetQueueUrl",
        "CreateQueue",
        "PurgeQueue",
        "DeleteQueue",
        "SendMessage",
        "ReceiveMessage",
        "DeleteMessage",
        "ChangeMessageVisibility",
    ] {
        guest.denied(action, "out-1", body.clone(), "on queue out-1");
    }
    let listed = guest.ok("ListQueues", "", json!({}));
    assert_eq!(listed["QueueUrls"], json!(["http://s/n/in-1"]));
    let listed = guest.ok("ListQueues", "", json!({"QueueNamePrefix": "out"}));
    assert_eq!(listed, json!({}));

    for key in ["sqs/queues/out-1", "sqs/sent/out.fifo/1/d"] {
        let record = format!("records/{key}");
        let lock = format!("{record}:acquire");
        let put = json!({"put": {"key": "sqs/mine"}});
        let condition = json!({"conditions": [{"record": {"key": key}}], "effects": [put]});
        let add = json!({"effects": [{"add": {"key": key, "by": 1}}]});
        for (method, path, body) in [
            ("GET", &*record, String::new()),
            ("PUT", &record, "{}".into()),
            ("DELETE", &record, String::new()),
            ("POST", &lock, json!({"holder": "guest"}).to_string()),
            ("POST", "records:get", json!({"keys": [key]}).to_string()),
            ("POST", "records:write", condition.to_string()),
            ("POST", "records:write", add.to_string()),
        ] {
            let (status, response) = http_as(&store, "guest", method, path, &body);
            assert_eq!(status, 403, "{method} {path} {body}: {response}");
        }
    }
    for path in [
        "records",
        "records?prefix=sqs/",
        "records:changes?prefix=sqs/",
    ] {
        let [all, own] =
            ["owner", "guest"].map(|by| http_as(&store, by, "GET", path, "").1.to_string());
        assert!(
            all.contains("sqs/queues/out-1") && all.contains("sqs/sent/out.fifo"),
            "{all}"
        );
        assert!(
            own.contains("sqs/queues/in-1") && !own.contains("/out"),
            "{own}"
        );
    }
}

#[test]
fn a_redrive_policy_needs_permissions_on_both_queues() {
    let rules = vec![
        on_queues(&ALL, "in-*"),
        on_queues(&["Manage"], "managed"),
        on_queues(&["Read"], "readable"),
        on_sqs_keys(),
    ];
    let store = start(rules, &["in-1", "in-dead", "managed", "readable"]);
    let guest = Client(&store, "guest");
    for (source, target, missing) in [
        ("managed", "in-1", "Read permission on queue managed"),
        ("in-1", "readable", "Create permission on queue readable"),
    ] {
        let attributes = redrive_to(target);
        guest.denied(
            "SetQueueAttributes",
            source,
            json!({"Attributes": attributes}),
            missing,
        );
        // The SQS API reads a record in either form.
        let object = json!({"created_ms": 1, "modified": 1, "attributes": attributes});
        for value in [object, json!([1, 1, attributes])] {
            let path = format!("records/sqs/queues/{source}");
            let (status, response) = http_as(&store, "guest", "PUT", &path, &value.to_string());
            assert_eq!(status, 403, "{source} {value}: {response}");
        }
    }
    guest.ok("TagQueue", "managed", json!({"Tags": {"a": "b"}}));

    guest.ok(
        "SetQueueAttributes",
        "in-1",
        json!({"Attributes": redrive_to("in-dead")}),
    );
    guest.ok("SendMessage", "in-1", json!({"MessageBody": "poison"}));
    let receive = |queue| guest.ok("ReceiveMessage", queue, json!({"VisibilityTimeout": 0}));
    // The second receive that finds the message moves it.
    let moved = loop {
        receive("in-1");
        if let Some(messages) = receive("in-dead").get("Messages") {
            break messages[0]["Body"].clone();
        }
    };
    assert_eq!(moved, "poison");
}

#[test]
fn manage_is_enough_to_purge_a_fifo_queue_with_a_redrive_policy() {
    let store = start(
        vec![on_queues(&["Manage"], "a.fifo")],
        &["a.fifo", "dead.fifo"],
    );
    let (owner, guest) = (Client(&store, "owner"), Client(&store, "guest"));
    owner.ok(
        "SetQueueAttributes",
        "a.fifo",
        json!({"Attributes": redrive_to("dead.fifo")}),
    );
    owner.ok("SendMessage", "a.fifo", fifo_message());
    guest.ok("PurgeQueue", "a.fifo", json!({}));
    assert_eq!(owner.ok("ReceiveMessage", "a.fifo", json!({})), json!({}));
}

#[test]
fn a_move_task_runs_with_the_queue_permissions_of_its_caller() {
    let rules = vec![
        on_queues(&["Read", "Work", "Manage"], "dead"),
        on_queues(&["Create"], "open"),
        on_queues(&["Read"], "readable"),
    ];
    let store = start(rules, &["dead", "open", "readable", "hidden"]);
    let (owner, guest) = (Client(&store, "owner"), Client(&store, "guest"));
    let arn = |queue: &str| format!("arn:aws:sqs:us-east-1:n:{queue}");
    let between = |from, to| json!({"SourceArn": arn(from), "DestinationArn": arn(to)});
    for source in ["open", "readable", "hidden"] {
        owner.ok(
            "SetQueueAttributes",
            source,
            json!({"Attributes": redrive_to("dead")}),
        );
    }
    let sources = guest.ok("ListDeadLetterSourceQueues", "dead", json!({}));
    assert_eq!(
        sources["queueUrls"],
        json!(["http://s/n/open", "http://s/n/readable"])
    );
    for (from, to, missing) in [
        ("dead", "readable", "Create permission on queue readable"),
        ("readable", "open", "Work permission on queue readable"),
        ("hidden", "open", "on queue hidden"),
    ] {
        guest.denied("StartMessageMoveTask", "", between(from, to), missing);
    }
    guest.denied(
        "ListMessageMoveTasks",
        "",
        json!({"SourceArn": arn("hidden")}),
        "on queue hidden",
    );

    let redrive_from = |source| {
        owner.ok("SendMessage", source, json!({"MessageBody": "poison"}));
        for _ in 0..2 {
            owner.ok("ReceiveMessage", source, json!({"VisibilityTimeout": 0}));
        }
        let dead = json!({"SourceArn": arn("dead")});
        guest.ok("StartMessageMoveTask", "", dead.clone());
        loop {
            let task = guest.ok("ListMessageMoveTasks", "", dead.clone())["Results"][0].take();
            if task["Status"] != "RUNNING" {
                break task;
            }
            std::thread::sleep(std::time::Duration::from_millis(20));
        }
    };
    assert_eq!(redrive_from("open")["ApproximateNumberOfMessagesMoved"], 1);
    assert_eq!(redrive_from("readable")["FailureReason"], "AccessDenied");
    let kept = owner.ok("ReceiveMessage", "dead", json!({}));
    assert_eq!(kept["Messages"][0]["Body"], "poison");
}

#[test]
fn administration_is_in_the_audit_log_over_every_protocol() {
    let store = start(Vec::new(), &["dead", "mail"]);
    let owner = Client(&store, "owner");
    owner.ok(
        "SetQueueAttributes",
        "mail",
        json!({"Attributes": redrive_attributes("dead")}),
    );
    owner.ok("TagQueue", "mail", json!({"Tags": {"team": "shop"}}));
    owner.ok("SendMessage", "mail", json!({"MessageBody": "no line"}));
    owner.ok(
        "StartMessageMoveTask",
        "",
        json!({"SourceArn": arn("dead")}),
    );
    assert_eq!(
        http_as(&store, "owner", "DELETE", "records/sqs/queues/mail", "").0,
        200
    );
    let lines = crate::audit::lines_of(&store, "token owner");
    for (action, queue) in [
        ("CreateQueue", "dead"),
        ("SetQueueAttributes", "mail"),
        ("TagQueue", "mail"),
        ("StartMessageMoveTask", "dead"),
        ("delete_record", "mail"),
    ] {
        let is_it =
            |line: &String| line.contains(&format!("action=\"{action}\"")) && line.contains(queue);
        assert!(lines.iter().any(is_it), "{action}: {lines:#?}");
    }
    assert!(!store.log().contains("SendMessage"));
}

fn arn(queue: &str) -> String {
    format!("arn:aws:sqs:us-east-1:n:{queue}")
}

fn redrive_attributes(queue: &str) -> Value {
    let policy = json!({"deadLetterTargetArn": arn(queue), "maxReceiveCount": 1});
    json!({"RedrivePolicy": policy.to_string()})
}

#[test]
fn dead_letters_can_be_redriven_after_their_source_has_dropped_its_policy() {
    let store = start(Vec::new(), &["mail", "dead"]);
    let owner = Client(&store, "owner");
    let set = |attributes| {
        owner.ok(
            "SetQueueAttributes",
            "mail",
            json!({"Attributes": attributes}),
        )
    };
    set(redrive_attributes("dead"));
    owner.ok("SendMessage", "mail", json!({"MessageBody": "poison"}));
    for _ in 0..2 {
        owner.ok("ReceiveMessage", "mail", json!({"VisibilityTimeout": 0}));
    }
    set(json!({"RedrivePolicy": ""}));
    let between = |from, to| json!({"SourceArn": arn(from), "DestinationArn": arn(to)});
    owner.ok("StartMessageMoveTask", "", between("dead", "mail"));
    let peek = || owner.ok("ReceiveMessage", "mail", json!({"VisibilityTimeout": 0}));
    store.until(|| peek()["Messages"][0]["Body"] == "poison");
    assert_eq!(
        owner
            .call("StartMessageMoveTask", "", between("mail", "dead"))
            .0,
        400
    );
}

#[test]
fn harmful_requests_that_amazon_rejects_change_nothing() {
    let store = start(Vec::new(), &["live", "other", "f.fifo"]);
    let owner = Client(&store, "owner");
    let attribute = json!({"a": {"DataType": "String", "StringValue": "b"}});
    let large = json!({"Id": "1", "MessageBody": "x".repeat((1 << 20) - 8), "MessageAttributes": attribute});
    let small = json!({"Id": "2", "MessageBody": "x"});
    let redrive = json!({"SourceArn": arn("live"), "DestinationArn": arn("other")});
    let cases = [
        (
            "StartMessageMoveTask",
            "",
            redrive,
            "InvalidParameterValue",
            "Dead Letter Queue",
        ),
        (
            "SendMessageBatch",
            "live",
            json!({"Entries": [large, small]}),
            "BatchRequestTooLong",
            "1048577",
        ),
        (
            "SendMessageBatch",
            "f.fifo",
            json!({"Entries": [small]}),
            "InvalidParameterValue",
            "MessageGroupId",
        ),
        (
            "ReceiveMessage",
            "live",
            json!({"MaxNumberOfMessages": 11}),
            "InvalidParameterValue",
            "between 1 and 10",
        ),
    ];
    let accepted = cases
        .into_iter()
        .filter_map(|(action, queue, body, code, text)| {
            let response = owner.call(action, queue, body).1.to_string();
            (!response.contains(code) || !response.contains(text)).then_some(response)
        });
    assert_eq!(Vec::from_iter(accepted), [""; 0]);
    assert_eq!(
        owner.ok("ReceiveMessage", "live", json!({}))["Messages"],
        json!(null)
    );
}
