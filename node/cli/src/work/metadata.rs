//! A task's metadata, as environment variables or as headers.

use percent_encoding::{AsciiSet, CONTROLS, utf8_percent_encode};
use taskstore_api::v1::Task;

/// Besides all that is not ASCII. Form decoders, such as Java's, read `+` as a space.
const ENCODED: &AsciiSet = &CONTROLS.add(b'%').add(b'+').add(b' ');

/// nginx and Tomcat reject about 8 KiB of headers. Only encoded progress can be this long.
const HEADER_BYTES_MAX: usize = 4 << 10;

/// Empty values are included, so that they replace inherited ones.
pub fn variables(task: &Task) -> impl Iterator<Item = (String, String)> {
    let all = fields(task).chain(standard_headers(task));
    all.map(|(name, value)| {
        // A variable cannot hold a NUL, and progress can.
        let value = if value.contains('\0') {
            String::new()
        } else {
            value
        };
        (name.to_uppercase().replace('-', "_"), value)
    })
}

pub fn headers(task: &Task) -> impl Iterator<Item = (String, String)> {
    let encoded =
        fields(task).map(|(name, value)| (name, utf8_percent_encode(&value, ENCODED).to_string()));
    encoded
        .chain(standard_headers(task))
        .filter(|(_, value)| (1..=HEADER_BYTES_MAX).contains(&value.len()))
}

fn fields(task: &Task) -> impl Iterator<Item = (String, String)> {
    let fields = [
        ("id", task.id.clone()),
        ("namespace", task.namespace.clone()),
        ("queue", task.queue.clone()),
        ("kind", task.kind.clone()),
        ("group", task.group.clone()),
        ("parent", task.parent.clone()),
        ("progress", task.progress.clone()),
        ("labels", serde_json::json!(task.labels).to_string()),
        ("attempt", task.attempts.to_string()),
        ("max-attempts", task.max_attempts.to_string()),
        ("timeout-ms", task.timeout_ms.to_string()),
        ("lease-token", task.lease_token.to_string()),
    ];
    fields
        .into_iter()
        .map(|(name, value)| (format!("taskstore-task-{name}"), value))
}

/// These have no encoding, so a value that is not printable ASCII is dropped.
fn standard_headers(task: &Task) -> [(String, String); 3] {
    let content_type = match printable(&task.content_type) {
        "" => "application/octet-stream",
        given => given,
    };
    let headers = [
        ("content-type", content_type),
        ("traceparent", printable(&task.traceparent)),
        ("tracestate", printable(&task.tracestate)),
    ];
    headers.map(|(name, value)| (name.to_owned(), value.to_owned()))
}

fn printable(value: &str) -> &str {
    match value.bytes().all(|byte| (b' '..=b'~').contains(&byte)) {
        true => value,
        false => "",
    }
}
