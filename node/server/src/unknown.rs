//! Refuses new tasks with a field that decides and that this version does not know. Protobuf would drop such a field,
//! and the task would run without the limit that its creator has given it.

use prost::Name;
use taskstore_api::v1;

use super::error::Problem;
use super::json::{Value, fields};
use super::protocol::{self, Kind, Message};
use state::task::carried;

/// Looks through an encoded message, wherever it holds new tasks.
pub fn refuse(message: &Message, encoded: &[u8]) -> Result<(), Problem> {
    for (number, value) in fields(encoded) {
        let mut own = message.fields.iter().filter(|field| field.within.is_none());
        let known = own.find(|field| field.number == number);
        match (known.map(|field| &field.kind), value) {
            (Some(Kind::Message(inner)), Value::Bytes(bytes)) => {
                refuse(protocol::at(*inner), bytes)?;
            }
            (None, _) if number < carried::FIRST && message.name == v1::NewTask::NAME => {
                let why = format!("has the field number {number}, which needs a newer store");
                return Err(Problem::field("task", why));
            }
            _ => {}
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use prost::encoding::{bytes, uint64};

    use super::*;

    /// Whether a request is refused whose task has a field of this number, inside the fields of `path`.
    fn is_refused(request: &str, path: &[&str], number: u32) -> bool {
        let mut numbers = Vec::new();
        let mut message = protocol::message(request);
        for name in path {
            let field = message.field(name).unwrap();
            let Kind::Message(inner) = field.kind else {
                panic!("{name} is no message");
            };
            numbers.push(field.number);
            message = protocol::at(inner);
        }
        let mut encoded = Vec::new();
        uint64::encode(number, &1, &mut encoded);
        for number in numbers.into_iter().rev() {
            let inner = std::mem::take(&mut encoded);
            bytes::encode(number, &inner, &mut encoded);
        }
        refuse(protocol::message(request), &encoded).is_err()
    }

    #[test]
    fn only_an_unknown_field_that_decides_about_a_task_is_refused() {
        for (request, path) in [
            ("CreateRequest", &["task"][..]),
            ("CreateBatchRequest", &["tasks"]),
            ("WriteRequest", &["effects", "create", "task"]),
        ] {
            assert!(is_refused(request, path, 99), "{request}");
            assert!(!is_refused(request, path, 5), "{request}: the priority");
            assert!(!is_refused(request, path, 999), "{request}: a carried one");
            assert!(!is_refused(request, &[], 99), "{request}: not of the task");
        }
    }
}
