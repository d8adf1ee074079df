//! Tests a task's error history, over HTTP and in the CLI.

use serde_json::{Value, json};

use crate::support::Store;

const QUEUE: &str = "/v1/namespaces/default/queues/mail/tasks";
const TASK: &str = "/v1/namespaces/default/tasks/a";

fn messages(task: &Value) -> Vec<&str> {
    let errors = task["errors"].as_array().unwrap().iter();
    errors
        .map(|error| error["message"].as_str().unwrap())
        .collect()
}

#[test]
fn a_task_reports_the_errors_of_its_last_attempts() {
    let store = Store::start();
    store.done(&["task", "create", "mail", "--id", "a"]);
    let causes = ["no such host", "timed out", "mailbox full"];
    for (failures, cause) in causes.into_iter().enumerate() {
        let claimed = store.http("POST", &format!("{QUEUE}:claim"), "{}");
        let claimed = &claimed["tasks"][0];
        assert_eq!(messages(&claimed["task"]), causes[..failures]);
        let token = &claimed["lease_token"];
        let fail = json!({"lease_token": token, "error": cause, "retry_after_ms": 0});
        let failed = store.http("POST", &format!("{TASK}:fail"), &fail.to_string());
        assert_eq!(failed["state"], "AVAILABLE", "{failed}");
    }
    let task = store.http("GET", TASK, "");
    assert_eq!(
        (messages(&task), &task["error"]),
        (causes.to_vec(), &json!(causes[2]))
    );
    for error in task["errors"].as_array().unwrap() {
        assert!(
            error["failed_ms"].as_u64() >= task["created_ms"].as_u64(),
            "{task}"
        );
    }
    assert_eq!(
        store.http("GET", QUEUE, "")["tasks"][0]["errors"],
        task["errors"]
    );
    let shown = store.done(&["task", "get", "a"]);
    let shown = shown.lines().filter(|line| line.starts_with("error "));
    let shown: Vec<&str> = shown.collect();
    let is_shown = |(line, cause): (&&str, &str)| {
        line.contains("Z (after ") && line.ends_with(&format!(") {cause}"))
    };
    assert!(
        shown.len() == 3 && shown.iter().zip(causes).all(is_shown),
        "{shown:?}"
    );
}
