//! Builds sample requests from the protocol's schema, and passes requests through the handlers' validation.

use std::sync::{Arc, LazyLock};

use bytes::Bytes;
use futures::FutureExt;
use futures::future::{BoxFuture, err};
use tokio::time::Instant;

use server::handlers::dispatch::{Deadline, Dispatcher};
use server::handlers::operations::Operation;
use server::json::Value;
use server::protocol::{self, Field, Kind, Message};
use service::gate::Facts;
use service::request::{Error, Request, Response};
use service::{AccessRules, Backend, peer};
use state::model::Level;

/// A request with every field, and a minimal one, which is more likely to be valid.
pub fn samples(message: &Message) -> [Vec<u8>; 2] {
    let is_essential = |field: &Field| {
        let is_name = ["namespace", "queue", "queues", "id", "key", "name"].contains(&field.name);
        let is_record_lease = field.name == "key" && field.within.is_some();
        field.is_required || (is_name && !is_record_lease) || matches!(field.kind, Kind::Message(_))
    };
    [
        sample(message.fields, |_| true),
        sample(message.fields, is_essential),
    ]
}

fn sample(fields: &[Field], is_set: fn(&Field) -> bool) -> Vec<u8> {
    let mut out = Vec::new();
    for field in fields.iter().filter(|field| is_set(field)) {
        match field.kind {
            Kind::Text | Kind::Bytes { .. } => {
                server::json::put(field, Value::Bytes(b"a"), &mut out)
            }
            Kind::Message(index) => {
                let inner = protocol::at(index);
                let per_item = if inner.is_choice { 1 } else { usize::MAX };
                for fields in inner.fields.chunks(per_item) {
                    server::json::put(field, Value::Bytes(&sample(fields, is_set)), &mut out);
                }
            }
            Kind::Number { .. } if field.name.contains("_ms") => {
                server::json::put(field, Value::Number(1_000), &mut out)
            }
            _ => server::json::put(field, Value::Number(1), &mut out),
        }
    }
    out
}

/// Decodes and validates a request. A valid one must survive being forwarded to the leader.
pub fn serve(operation: &Operation, request: Bytes) {
    static DISPATCHER: LazyLock<Dispatcher> =
        LazyLock::new(|| Dispatcher::new(Arc::new(Forwarder), Arc::default()));
    let call = (operation.serve)(&DISPATCHER, request, Deadline::new(None));
    assert!(call.now_or_never().is_some());
}

pub fn check_forwarding(request: &Request) {
    let sent = peer::encode_request(request);
    let (received, _) = peer::decode_request(&sent).unwrap();
    assert_eq!(peer::encode_request(&received), sent);
}

struct Forwarder;

impl Backend for Forwarder {
    fn call(&self, request: Request, _: Instant) -> BoxFuture<'_, Result<Response, Error>> {
        if !matches!(request, Request::Local(_)) {
            check_forwarding(&request);
        }
        let reason = String::new();
        Box::pin(err(Error::OutcomeUnknown { reason }))
    }

    fn check_ready(&self) -> Result<(), Error> {
        Ok(())
    }

    fn access_rules(&self) -> Option<&AccessRules> {
        None
    }

    fn store_id(&self) -> &str {
        ""
    }

    fn leader(&self) -> Option<String> {
        None
    }

    fn check_leader(&self, _: &Request) -> Result<(), Error> {
        Ok(())
    }

    fn feature_level(&self) -> Level {
        Level::LATEST
    }

    fn facts(&self) -> Facts {
        Facts::SERVING
    }
}
