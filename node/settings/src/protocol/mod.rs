//! Runtime descriptions of the messages and methods in the `.proto` files. They drive the JSON mapping, the routes and
//! the OpenAPI document.
//!
//! The JSON mapping differs from the canonical protobuf one:
//! - Field names are written in snake_case. lowerCamelCase is accepted too.
//! - 64-bit integers are numbers, except tokens and revisions, which JavaScript would round.
//! - Enum values omit the enum's prefix: `RUNNING`, not `TASK_STATE_RUNNING`.
//! - The fields of a `lease` are flattened into the enclosing message.
//! - A bytes field, which is Base64, has a plain JSON alternative: see [`Kind::Bytes`].

#[rustfmt::skip]
mod v1;

pub use self::v1::NOT_IN_SCHEDULES;
use self::v1::{MESSAGES, METHODS};

#[derive(Debug)]
pub struct Message {
    pub name: &'static str,
    pub about: &'static str,
    pub fields: &'static [Field],
    /// Whether all fields belong to one `oneof`.
    pub is_choice: bool,
}

/// A field as it appears in JSON.
#[derive(Debug)]
pub struct Field {
    pub name: &'static str,
    pub camel_name: &'static str,
    pub about: &'static str,
    pub number: u32,
    /// For a flattened lease field, the number of the `lease` field that contains it.
    pub within: Option<u32>,
    pub kind: Kind,
    pub is_list: bool,
    /// Whether the field has explicit presence, and so no default.
    pub is_optional: bool,
    pub is_required: bool,
    /// Whether the field must be omitted rather than empty, 0 or null.
    pub rejects_empty: bool,
    /// Limits as JSON Schema keywords, such as `maximum`.
    pub bounds: &'static [(&'static str, u64)],
}

#[derive(Debug)]
pub enum Kind {
    Text,
    /// `plain` names the alternative field that holds the same bytes as plain JSON.
    Bytes {
        plain: &'static str,
    },
    Flag,
    Number {
        max: u64,
    },
    /// A `sint64`.
    Signed,
    /// A `uint64` that is a string in JSON.
    Token,
    /// An enum.
    Name(Names),
    /// A message, by its index for [`at`].
    Message(usize),
}

/// The values of an enum, without their common prefix.
#[derive(Debug)]
pub struct Names {
    of_enum: &'static str,
    values: &'static [(&'static str, u64)],
}

impl Names {
    /// Returns all names except that of the unspecified value, 0.
    pub fn all(&self) -> Vec<&str> {
        let set = self.values.iter().filter(|(_, number)| *number != 0);
        set.map(|(name, _)| *name).collect()
    }

    pub fn name(&self, number: u64) -> Option<&str> {
        let found = self.values.iter().find(|(_, value)| *value == number)?;
        Some(found.0)
    }

    /// Accepts the name with or without the enum's prefix.
    pub fn number(&self, name: &str) -> Option<u64> {
        let name = name.strip_prefix(self.of_enum).unwrap_or(name);
        let found = self.values.iter().find(|(value, _)| *value == name)?;
        Some(found.1)
    }
}

/// A gRPC method.
#[derive(Debug)]
pub struct Method {
    pub service: &'static str,
    pub path: &'static str,
    pub about: &'static str,
    /// Whether the `.proto` file marks the method as free of side effects.
    pub is_read: bool,
    request: &'static str,
}

/// Looks up a message by its unqualified name.
pub fn message(name: &str) -> &'static Message {
    let found = MESSAGES.iter().find(|message| message.name == name);
    found.unwrap_or_else(|| panic!("unknown protocol message {name}"))
}

pub fn at(index: usize) -> &'static Message {
    &MESSAGES[index]
}

/// Returns the fields of all messages.
pub fn fields() -> impl Iterator<Item = &'static Field> + Clone {
    MESSAGES.iter().flat_map(|message| message.fields)
}

pub fn all_methods() -> &'static [Method] {
    METHODS
}

/// Looks up a method by its request type. HTTP-only requests have none.
pub fn method(request: &str) -> Option<&'static Method> {
    METHODS.iter().find(|method| method.request == request)
}

impl Message {
    /// Accepts the snake_case or the lowerCamelCase name.
    pub fn field(&self, name: &str) -> Option<&Field> {
        let mut fields = self.fields.iter();
        fields.find(|field| field.name == name || field.camel_name == name)
    }

    /// Finds the bytes field whose plain JSON alternative is `name`.
    pub fn field_of_plain(&self, name: &str) -> Option<&Field> {
        let mut fields = self.fields.iter();
        fields.find(|field| matches!(&field.kind, Kind::Bytes { plain } if *plain == name))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// `limits` and the clients use one constant for all fields with the same name.
    #[test]
    fn fields_of_one_name_have_the_same_limits() {
        // A key prefix may be longer than a queue name prefix.
        let limited = fields().filter(|field| !field.bounds.is_empty() && field.name != "prefix");
        for field in limited.clone() {
            for other in limited.clone().filter(|other| other.name == field.name) {
                assert_eq!(field.bounds, other.bounds, "{}", field.name);
            }
        }
    }

    /// The JSON reader drops items beyond the batch limit, so no list may allow more.
    #[test]
    fn no_list_may_be_longer_than_a_batch() {
        let bounds = fields().flat_map(|field| field.bounds);
        let lists = bounds.filter(|(keyword, _)| *keyword == "maxItems");
        let longest = lists.map(|(_, max)| *max as usize).max();
        assert_eq!(longest, Some(limits::BATCH_ITEMS_MAX));
    }

    #[test]
    fn messages_describe_their_fields() {
        let complete = message("CompleteRequest");
        let members = complete.fields.iter().map(|field| field.name);
        let members: Vec<&str> = members.collect();
        let expected = ["namespace", "id", "lease_token", "key", "result"];
        assert_eq!(members, expected);
        let token = complete.field("leaseToken").unwrap();
        assert!(token.is_required && token.within == Some(1));
        assert!(complete.field_of_plain("json").is_some());
        let task = message("Task");
        assert_eq!(task.field_of_plain("json").unwrap().name, "payload");
        assert_eq!(task.field_of_plain("result_json").unwrap().name, "result");
        let lease_expirations = task.field("lease_expirations").unwrap();
        assert_eq!(lease_expirations.about, "Number of lease expirations.");
        let Kind::Name(states) = &task.field("state").unwrap().kind else {
            panic!("{task:?}")
        };
        assert_eq!(states.number("RUNNING"), Some(3));
        assert_eq!(states.number("TASK_STATE_RUNNING"), Some(3));
        assert!(message("Settle").is_choice && !task.is_choice);
        let path = |request: &str| method(request).map(|method| method.path);
        assert_eq!(path("ClaimRequest"), Some("/taskstore.v1.Tasks/Claim"));
        assert_eq!(path("GetRecordsRequest"), Some("/taskstore.v1.Records/Get"));
        assert_eq!(path("PutRecordRequest"), None);
    }
}
