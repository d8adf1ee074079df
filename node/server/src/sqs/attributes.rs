//! Queue attributes: names, valid values and defaults.

use std::collections::BTreeMap;

use serde::Deserialize;
use serde_json::Value;

use super::context::QueueRef;
use super::error::{ErrorCode, SqsError, SqsResult};
use limits::{ATTEMPTS_MAX, PAYLOAD_BYTES_MAX};

pub const DELAY: &str = "DelaySeconds";
pub const SIZE: &str = "MaximumMessageSize";
pub const RETENTION: &str = "MessageRetentionPeriod";
pub const WAIT: &str = "ReceiveMessageWaitTimeSeconds";
pub const VISIBILITY: &str = "VisibilityTimeout";
pub const FIFO: &str = "FifoQueue";
pub const BY_CONTENT: &str = "ContentBasedDeduplication";
pub const SCOPE: &str = "DeduplicationScope";
pub const REDRIVE: &str = "RedrivePolicy";
/// Accepted because tools set it by default, but reported as `false`: encryption at rest is up to the volume.
const SSE: &str = "SqsManagedSseEnabled";

/// Name, default, minimum and maximum.
const NUMBERS: [(&str, u64, u64, u64); 5] = [
    (DELAY, 0, 0, 900),
    (
        SIZE,
        PAYLOAD_BYTES_MAX as u64,
        1_024,
        PAYLOAD_BYTES_MAX as u64,
    ),
    (RETENTION, 345_600, 60, 1_209_600),
    (WAIT, 0, 0, 20),
    (VISIBILITY, 30, 0, 43_200),
];
/// Name and valid values. The first value is the default.
const FIFO_ONLY: [(&str, [&str; 2]); 3] = [
    (BY_CONTENT, ["false", "true"]),
    (SCOPE, ["queue", "messageGroup"]),
    ("FifoThroughputLimit", ["perQueue", "perMessageGroupId"]),
];
/// These are accepted only if they are empty.
const UNSUPPORTED: [&str; 4] = [
    "Policy",
    "RedriveAllowPolicy",
    "KmsMasterKeyId",
    "KmsDataKeyReusePeriodSeconds",
];

/// Attribute values in canonical form.
pub type Attributes = BTreeMap<String, String>;

pub struct Redrive {
    pub target: QueueRef,
    pub receives_max: u32,
}

/// Validates and normalizes attributes. `None` resets one to its default.
pub fn checked(given: Attributes) -> SqsResult<BTreeMap<String, Option<String>>> {
    let checked = |(name, value): (String, _)| check(&name, value).map(|value| (name, value));
    given.into_iter().map(checked).collect()
}

fn check(name: &str, mut value: String) -> SqsResult<Option<String>> {
    if [FIFO, BY_CONTENT, SSE].contains(&name) {
        value.make_ascii_lowercase();
    }
    let invalid = || {
        let message = format!("Invalid value for the parameter {name}.");
        Err(SqsError::new(ErrorCode::InvalidAttributeValue, message))
    };
    if let Some((.., min, max)) = NUMBERS.iter().find(|number| number.0 == name) {
        return match value.parse::<u64>() {
            Ok(number) if (*min..=*max).contains(&number) => Ok(Some(number.to_string())),
            _ => invalid(),
        };
    }
    if let Some((_, values)) = FIFO_ONLY.iter().find(|one| one.0 == name) {
        return match values.contains(&&*value) {
            true => Ok(Some(value)),
            false => invalid(),
        };
    }
    if UNSUPPORTED.contains(&name) {
        let message = format!("The attribute {name} is not supported.");
        return match value.is_empty() {
            true => Ok(None),
            false => Err(SqsError::new(ErrorCode::UnsupportedOperation, message)),
        };
    }
    match (name, &*value) {
        (FIFO, "true") => Ok(Some(value)),
        (FIFO, "false") | (SSE, "" | "false" | "true") | (REDRIVE, "" | "{}") => Ok(None),
        (FIFO | SSE, _) => invalid(),
        (REDRIVE, policy) => Ok(Some(redrive(policy)?)),
        _ => Err(unknown(name)),
    }
}

pub fn unknown(name: &str) -> SqsError {
    let message = format!("Unknown Attribute {name}.");
    SqsError::new(ErrorCode::InvalidAttributeName, message)
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Policy {
    dead_letter_target_arn: String,
    /// Some clients send it as a string.
    max_receive_count: Value,
}

/// Validates and normalizes a `RedrivePolicy`.
fn redrive(policy: &str) -> SqsResult<String> {
    let invalid = |cause: &str| {
        SqsError::invalid_value(format!(
            "Value {policy} for parameter {REDRIVE} is invalid. Reason: {cause}."
        ))
    };
    let read = serde_json::from_str::<Policy>(policy);
    let read = read.map_err(|error| invalid(&error.to_string()))?;
    if QueueRef::from_arn(&read.dead_letter_target_arn).is_none() {
        return Err(invalid("Invalid value for deadLetterTargetArn"));
    }
    let count = match &read.max_receive_count {
        Value::String(text) => text.parse().ok(),
        count => count.as_u64(),
    };
    match count {
        Some(count) if (1..=ATTEMPTS_MAX.into()).contains(&count) => {
            let arn = Value::String(read.dead_letter_target_arn);
            Ok(format!(
                r#"{{"deadLetterTargetArn": {arn}, "maxReceiveCount": {count}}}"#
            ))
        }
        _ => Err(invalid("maxReceiveCount must be 1 to 1000")),
    }
}

pub fn redrive_of(attributes: &Attributes) -> Option<Redrive> {
    let policy = serde_json::from_str::<Policy>(attributes.get(REDRIVE)?).ok()?;
    let receives_max: u32 = policy.max_receive_count.as_u64()?.try_into().ok()?;
    Some(Redrive {
        target: QueueRef::from_arn(&policy.dead_letter_target_arn)?,
        // The move takes one more attempt, and the store discards a task that has none left.
        receives_max: receives_max.min(ATTEMPTS_MAX - 1),
    })
}

/// Returns a numeric attribute or its default.
pub fn number(attributes: &Attributes, name: &str) -> u64 {
    let number = NUMBERS.iter().find(|number| number.0 == name);
    let set = attributes.get(name).and_then(|value| value.parse().ok());
    set.or(number.map(|number| number.1)).unwrap_or_default()
}

pub fn is_fifo(attributes: &Attributes) -> bool {
    attributes.contains_key(FIFO)
}

/// Returns the effective attributes, including defaults.
pub fn all(attributes: &Attributes) -> Attributes {
    let numbers = NUMBERS
        .iter()
        .map(|(name, default, ..)| (*name, default.to_string()));
    let fifo_only = FIFO_ONLY
        .iter()
        .map(|(name, values)| (*name, values[0].to_owned()));
    let fifo_only = fifo_only.filter(|_| is_fifo(attributes));
    let defaults = numbers
        .chain(fifo_only)
        .map(|(name, value)| (name.to_owned(), value));
    defaults.chain(attributes.clone()).collect()
}

/// Returns the attributes that are in force. Messages expire only if a retention period was set.
pub fn reported(attributes: &Attributes) -> Attributes {
    let mut reported = all(attributes);
    reported.retain(|name, _| name != RETENTION || attributes.contains_key(name));
    reported.insert(SSE.into(), "false".into());
    reported
}

/// Whether the name is that of a valid attribute that may be unset.
pub fn is_known(name: &str) -> bool {
    [FIFO, REDRIVE, RETENTION].contains(&name)
        || FIFO_ONLY.iter().any(|one| one.0 == name)
        || UNSUPPORTED.contains(&name)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn kind(name: &str, value: &str) -> Result<Option<String>, ErrorCode> {
        check(name, value.to_owned()).map_err(|error| error.code)
    }

    #[test]
    fn values_are_validated_and_normalized() {
        for (name, value, form) in [
            (VISIBILITY, "0", Ok(Some("0"))),
            (VISIBILITY, "43201", Err(ErrorCode::InvalidAttributeValue)),
            (WAIT, "a", Err(ErrorCode::InvalidAttributeValue)),
            (FIFO, "true", Ok(Some("true"))),
            (FIFO, "false", Ok(None)),
            (BY_CONTENT, "yes", Err(ErrorCode::InvalidAttributeValue)),
            ("KmsMasterKeyId", "", Ok(None)),
            (
                "KmsMasterKeyId",
                "key",
                Err(ErrorCode::UnsupportedOperation),
            ),
            ("Colour", "red", Err(ErrorCode::InvalidAttributeName)),
            (REDRIVE, "", Ok(None)),
            (
                REDRIVE,
                "{\"maxReceiveCount\":1}",
                Err(ErrorCode::InvalidParameterValue),
            ),
            (
                REDRIVE,
                r#"{"maxReceiveCount":"3","deadLetterTargetArn":"arn:aws:sqs:r:1:dead"}"#,
                Ok(Some(
                    r#"{"deadLetterTargetArn": "arn:aws:sqs:r:1:dead", "maxReceiveCount": 3}"#,
                )),
            ),
        ] {
            let form = form.map(|form| form.map(str::to_owned));
            assert_eq!(kind(name, value), form, "{name}={value}");
        }
    }
}
