//! Converts between messages and their field values.

use prost::{Message, Name};
use serde_json::Value;

use super::read::read;
use super::write::JsonMessage;
use crate::error::{ApiResult, Problem};
use crate::protocol;
use settings::Values;

/// Returns all values of a message, including those of unset fields.
pub fn values<M: Message + Name>(message: &M) -> Values {
    let encoded = message.encode_to_vec();
    let shown = JsonMessage::new(protocol::message(M::NAME), &encoded, true);
    match serde_json::to_value(shown) {
        Ok(Value::Object(values)) => values,
        other => panic!("a message serializes to an object, not {other:?}"),
    }
}

pub fn message<M: Message + Name + Default>(values: &Values) -> ApiResult<M> {
    let json = serde_json::to_vec(values).expect("values are JSON");
    let encoded = read(protocol::message(M::NAME), None, &[], &json)?;
    M::decode(&encoded[..]).map_err(|error| Problem::malformed(M::NAME, error))
}
