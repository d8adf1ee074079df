//! The messages and methods that the `.proto` files describe. JSON, routes and the OpenAPI document follow
//! from them.
//!
//! The JSON form of a message is protobuf's own, with these differences:
//! - Members are written in snake_case. lowerCamelCase is read, too.
//! - Numbers of 64 bits are numbers. Only tokens and revisions are text, because JavaScript would round them.
//! - Values of an enum are written without the enum's name: `RUNNING` and not `TASK_STATE_RUNNING`.
//! - The members of a `lease` stand in the message itself.
//! - Beside bytes, which are Base64, the same may stand as plain JSON: see `Kind::Bytes`.

#[rustfmt::skip]
mod v1;

use self::v1::{MESSAGES, METHODS};

#[derive(Debug)]
pub struct Message {
    pub name: &'static str,
    pub about: &'static str,
    pub fields: &'static [Field],
    /// Whether the message has exactly one of its fields.
    pub is_choice: bool,
}

/// A member of a message's JSON form.
#[derive(Debug)]
pub struct Field {
    pub name: &'static str,
    pub camel_name: &'static str,
    pub about: &'static str,
    pub number: u32,
    /// The number of the field whose message holds this one, for members of a lease.
    pub within: Option<u32>,
    pub kind: Kind,
    pub is_list: bool,
    /// Whether a message may lack the field, so that it has no default.
    pub is_optional: bool,
    /// Whether a request without the field cannot be meant.
    pub is_required: bool,
    /// The field's bounds as keywords of JSON Schema, such as `maximum`.
    pub bounds: &'static [(&'static str, u64)],
}

#[derive(Debug)]
pub enum Kind {
    Text,
    /// `plain` is the member that holds the same bytes as plain JSON.
    Bytes {
        plain: &'static str,
    },
    Flag,
    Number {
        max: u64,
    },
    /// A number of 64 bits that may be negative.
    Signed,
    /// A number that JSON holds as text.
    Token,
    /// A value of an enum, by its name.
    Name(Names),
    /// The index of a message.
    Message(usize),
}

/// The values of an enum, without the enum's name that each begins with.
#[derive(Debug)]
pub struct Names {
    of_enum: &'static str,
    values: &'static [(&'static str, u64)],
}

impl Names {
    /// Returns all names but that of the value 0, which is an unset one.
    pub fn all(&self) -> Vec<&str> {
        let set = self.values.iter().filter(|(_, number)| *number != 0);
        set.map(|(name, _)| *name).collect()
    }

    pub fn name(&self, number: u64) -> Option<&str> {
        let found = self.values.iter().find(|(_, value)| *value == number)?;
        Some(found.0)
    }

    /// Returns the number of a value, named with or without the name of the enum.
    pub fn number(&self, name: &str) -> Option<u64> {
        let name = name.strip_prefix(self.of_enum).unwrap_or(name);
        let found = self.values.iter().find(|(value, _)| *value == name)?;
        Some(found.1)
    }
}

/// A method of gRPC.
#[derive(Debug)]
pub struct Method {
    pub service: &'static str,
    pub path: &'static str,
    pub about: &'static str,
    /// Whether the method changes nothing, as far as the `.proto` says so.
    pub is_read: bool,
    request: &'static str,
}

/// Returns a message by its name without the package.
pub fn message(name: &str) -> &'static Message {
    let found = MESSAGES.iter().find(|message| message.name == name);
    found.unwrap_or_else(|| panic!("unknown protocol message {name}"))
}

/// Returns the message that a field holds.
pub fn at(index: usize) -> &'static Message {
    &MESSAGES[index]
}

pub fn all_methods() -> &'static [Method] {
    METHODS
}

/// Returns the method that takes this request. Some requests are only for HTTP.
pub fn method(request: &str) -> Option<&'static Method> {
    METHODS.iter().find(|method| method.request == request)
}

impl Message {
    /// Finds a field by either of its two names.
    pub fn field(&self, name: &str) -> Option<&Field> {
        let mut fields = self.fields.iter();
        fields.find(|field| field.name == name || field.camel_name == name)
    }

    /// Finds the field of bytes for which the member `name` stands.
    pub fn field_of_plain(&self, name: &str) -> Option<&Field> {
        let mut fields = self.fields.iter();
        fields.find(|field| matches!(&field.kind, Kind::Bytes { plain } if *plain == name))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn fields() -> impl Iterator<Item = &'static Field> + Clone {
        MESSAGES.iter().flat_map(|message| message.fields)
    }

    /// `limits` and the clients take the bound of one such field for all of them.
    #[test]
    fn fields_of_one_name_have_the_same_bounds() {
        // The prefix of a key is longer than that of a queue's name.
        let limited = fields().filter(|field| !field.bounds.is_empty() && field.name != "prefix");
        for field in limited.clone() {
            for other in limited.clone().filter(|other| other.name == field.name) {
                assert_eq!(field.bounds, other.bounds, "{}", field.name);
            }
        }
    }

    /// The reader of JSON drops the items beyond a batch, so a longer list has to be refused.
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
        let abandonments = task.field("abandonments").unwrap();
        assert_eq!(abandonments.about, "Counts leases that expired.");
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
