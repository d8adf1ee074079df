//! Partial updates of a queue's settings.
//!
//! `Queues.Set` replaces all settings, and prost drops unknown fields. The settings therefore travel as bytes here, so
//! that an update keeps those that a newer store has added.

use prost::encoding::{DecodeContext, decode_key, skip_field};
use prost::{DecodeError, Message, Name};
use tonic::Status;

use crate::{CallError, Method, TaskStoreClient, v1};

impl TaskStoreClient {
    /// Changes some settings of a queue and keeps the others, including those that this client does not know. It reads
    /// the settings and then replaces them, so the last of two concurrent updates wins.
    pub async fn update_queue(
        &self,
        request: v1::GetQueueRequest,
        change: impl FnOnce(&mut v1::QueueRules),
    ) -> Result<v1::Queue, CallError> {
        let v1::GetQueueRequest { namespace, queue } = request;
        let get = Get {
            namespace: namespace.clone(),
            queue: queue.clone(),
        };
        let current = self.call(get).await?.rules.concat();
        let rules = changed(&current, change)
            .map_err(|error| Status::internal(format!("invalid queue settings: {error}")))?;
        let set = Set {
            namespace,
            queue,
            rules,
        };
        self.call(set).await
    }
}

/// Applies `change` to encoded settings.
fn changed(
    mut encoded: &[u8],
    change: impl FnOnce(&mut v1::QueueRules),
) -> Result<Vec<u8>, DecodeError> {
    let mut rules = v1::QueueRules::decode(encoded)?;
    change(&mut rules);
    let mut unknown = Vec::new();
    while !encoded.is_empty() {
        let start = encoded;
        let (tag, wire_type) = decode_key(&mut encoded)?;
        skip_field(wire_type, tag, &mut encoded, DecodeContext::default())?;
        let field = &start[..start.len() - encoded.len()];
        if v1::QueueRules::decode(field)? == v1::QueueRules::default() {
            unknown.extend_from_slice(field);
        }
    }
    Ok([unknown, rules.encode_to_vec()].concat())
}

/// [`v1::GetQueueRequest`], for a response with encoded settings.
#[derive(Clone, Message)]
struct Get {
    #[prost(string, tag = "1")]
    namespace: String,
    #[prost(string, tag = "2")]
    queue: String,
}

impl Method for Get {
    type Answer = EncodedQueue;
    const PATH: &str = v1::GetQueueRequest::PATH;
    const CHANGES: bool = false;
}

/// The settings of a [`v1::Queue`]. Protobuf allows a message field to arrive in several parts.
#[derive(Message)]
struct EncodedQueue {
    #[prost(bytes = "vec", repeated, tag = "4")]
    rules: Vec<Vec<u8>>,
}

impl Name for EncodedQueue {
    const NAME: &str = v1::Queue::NAME;
    const PACKAGE: &str = v1::Queue::PACKAGE;
}

/// [`v1::SetQueueRequest`] with encoded settings.
#[derive(Clone, Message)]
struct Set {
    #[prost(string, tag = "1")]
    namespace: String,
    #[prost(string, tag = "2")]
    queue: String,
    #[prost(bytes = "vec", tag = "3")]
    rules: Vec<u8>,
}

impl Method for Set {
    type Answer = v1::Queue;
    const PATH: &str = v1::SetQueueRequest::PATH;
    const CHANGES: bool = true;
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_change_can_reset_a_setting_and_keeps_unknown_ones() {
        let mut unknown = Vec::new();
        prost::encoding::uint32::encode(1_000, &7, &mut unknown);
        let mut rules = v1::QueueRules {
            running_max: 2,
            keep_ms: 9,
            ..Default::default()
        };
        let current = [rules.encode_to_vec(), unknown.clone()].concat();
        let after = changed(&current, |rules| rules.running_max = 0).unwrap();
        rules.running_max = 0;
        assert_eq!(after, [unknown, rules.encode_to_vec()].concat());
    }
}
