//! Reads the settings of an update as a JSON merge patch (RFC 7396). Protobuf cannot tell `null`, `false` and 0 from an
//! absent field, so an update names the settings to reset in a list.

use serde_json::Value as Json;

use super::wire::{Value, last_bytes, last_number, put};
use crate::error::{ApiResult, Problem};
use crate::protocol::{self, Kind, Message};

/// Adds the settings that are `null` or `false` to the `reset` of a request that has one. `message` was read from
/// `json`, which holds only its field `body` if that is set.
pub fn append_resets(
    schema: &Message,
    body: Option<&str>,
    json: &[u8],
    message: &mut Vec<u8>,
) -> ApiResult<()> {
    let (Some(reset), Some(settings)) = (schema.field("reset"), schema.field("settings")) else {
        return Ok(());
    };
    let Kind::Message(index) = settings.kind else {
        panic!("settings are a message");
    };
    let json: Json =
        serde_json::from_slice(json).map_err(|error| Problem::malformed("body", error))?;
    let given = if body.is_some() {
        &json
    } else {
        &json[settings.name]
    };
    let encoded = last_bytes(message, settings.number).to_vec();
    for (name, value) in given.as_object().into_iter().flatten() {
        let field = protocol::at(index).field(name);
        match field.filter(|field| last_number(&encoded, field.number) == 0) {
            Some(field) if value.is_null() || matches!(field.kind, Kind::Flag) => {
                put(reset, Value::Bytes(field.name.as_bytes()), message);
            }
            // A limit of 0 would be no limit.
            Some(field) => {
                let constraint = "must not be 0; null restores the default";
                return Err(Problem::field(field.name, constraint));
            }
            None => {}
        }
    }
    Ok(())
}
