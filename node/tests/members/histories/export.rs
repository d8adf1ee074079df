//! Writes histories for the second checker, `e2e/porcupine`.

use std::path::PathBuf;

use serde_json::{Value, json};
use uuid::Uuid;

use super::call::{Call, Condition, Effect, Event, Outcome};

/// Writes one record's calls to a new file in the directory that `TASKSTORE_HISTORIES` names, if it is set.
pub fn export(calls: &[Call]) {
    if let Some(dir) = std::env::var_os("TASKSTORE_HISTORIES") {
        let path = PathBuf::from(dir).join(format!("{}.json", Uuid::now_v7()));
        let calls = Value::from_iter(calls.iter().map(to_json));
        std::fs::write(path, calls.to_string()).unwrap();
    }
}

fn to_json(call: &Call) -> Value {
    let (request, response) = match &call.event {
        Event::Read(None) => (json!({"op": "get"}), json!({"outcome": "not found"})),
        Event::Read(Some(seen)) => (
            json!({"op": "get"}),
            json!({"outcome": "done", "value": seen.value, "revision": seen.revision, "token": seen.token}),
        ),
        Event::Write(write, outcome) => {
            let mut request = match write.effect {
                Effect::Put(value) => json!({"op": "put", "operand": value}),
                Effect::Add(by) => json!({"op": "add", "operand": by}),
                Effect::Delete => json!({"op": "delete"}),
                Effect::Acquire { lease_ms } => json!({"op": "acquire", "leaseMs": lease_ms}),
                Effect::Release => json!({"op": "release"}),
            };
            match write.condition {
                Condition::Free => {}
                Condition::Revision(revision) => request["ifRevision"] = revision.into(),
                Condition::Held(token) => request["token"] = token.into(),
            }
            let response = match outcome {
                Outcome::Done { revision, sum } => {
                    json!({"outcome": "done", "revision": revision, "value": sum})
                }
                Outcome::NotDone => json!({"outcome": "rejected"}),
                Outcome::LeaseLost => json!({"outcome": "lease lost"}),
                Outcome::Unknown => json!({"outcome": "unknown"}),
            };
            (request, response)
        }
    };
    json!({"sent": call.sent, "received": call.answered, "request": request, "response": response})
}
