//! Names and ids, validated once, where they enter. They are compared byte by byte: letters of another case,
//! or an accent that is a character of its own, make another name. Ids are not normalised, because callers
//! compare what they get with what they sent, and because the tables of Unicode change between versions.

use std::fmt;
use std::sync::Arc;

use derive_more::Display;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use uuid::Uuid;
use uuid::fmt::Hyphenated;

use limits::{KEY_BYTES_MAX, NAME_CHARS_MAX, TASK_ID_BYTES_MAX};

/// Why a text is not a name or id: the field's rule in words a person understands.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct Malformed(pub String);

macro_rules! texts {
    ($($text:ident)+) => {$(
        impl $text {
            pub fn as_str(&self) -> &str {
                &self.0
            }
        }

        impl fmt::Debug for $text {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                fmt::Debug::fmt(&self.0, f)
            }
        }
    )+};
}

texts! { Name Key }

/// A namespace or queue: `[A-Za-z0-9_][A-Za-z0-9._-]{0,62}`. No name is `.` or `..`, which clients take out of
/// paths, and none begins like an option of a command.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Display, Serialize, Deserialize)]
pub struct Name(Arc<str>);

impl Name {
    pub fn parse(text: &str) -> Result<Name, Malformed> {
        let allowed = |b: u8| b.is_ascii_alphanumeric() || b"_.-".contains(&b);
        let fits = (1..=NAME_CHARS_MAX).contains(&text.len());
        if fits && text.bytes().all(allowed) && !text.starts_with(['.', '-']) {
            return Ok(Name(text.into()));
        }
        Err(Malformed(format!(
            "must be 1 to {NAME_CHARS_MAX} characters of A-Z, a-z, 0-9, '_', '.' and '-', not starting with '.' or '-'"
        )))
    }

    /// Returns whether the first feature level has the name: `[a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?`.
    pub fn is_valid_at_level_1(&self) -> bool {
        let allowed = |b: u8| b.is_ascii_lowercase() || b.is_ascii_digit() || b == b'-';
        self.0.bytes().all(allowed) && !self.0.ends_with('-')
    }

    /// Returns a place in the order of names. No name may have this text.
    pub(crate) fn unchecked(text: &str) -> Name {
        Name(text.into())
    }
}

/// The id of a task, unique in its namespace: any text of 1 to 128 bytes without control characters. Shown and
/// persisted as this text.
#[derive(Clone, PartialEq, Eq, Hash)]
pub struct TaskId(IdRepr);

/// Millions of ids are in memory and most are UUIDs. Each text has one form, so that equal ids are equal.
#[derive(Clone, PartialEq, Eq, Hash)]
enum IdRepr {
    /// An id whose text is a UUID in lower case with hyphens.
    Uuid(Uuid),
    Text(Arc<str>),
}

impl TaskId {
    pub fn parse(text: &str) -> Result<TaskId, Malformed> {
        let bytes = text.len();
        if !(1..=TASK_ID_BYTES_MAX).contains(&bytes) {
            return Err(Malformed(format!(
                "must be 1 to {TASK_ID_BYTES_MAX} bytes, got {bytes}"
            )));
        }
        if text.chars().any(char::is_control) {
            return Err(Malformed("must not contain control characters".into()));
        }
        Ok(TaskId::unchecked(text))
    }

    /// Returns whether the first feature level has the id: `[A-Za-z0-9._~-]{1,128}`.
    pub fn is_valid_at_level_1(&self) -> bool {
        let allowed = |b: u8| b.is_ascii_alphanumeric() || b"._~-".contains(&b);
        match &self.0 {
            IdRepr::Uuid(_) => true,
            IdRepr::Text(text) => text.bytes().all(allowed),
        }
    }

    pub(crate) fn unchecked(text: &str) -> TaskId {
        let canonical = |uuid: &Uuid| *hyphenated(uuid, &mut [0; Hyphenated::LENGTH]) == *text;
        TaskId(match Uuid::try_parse(text).ok().filter(canonical) {
            Some(uuid) => IdRepr::Uuid(uuid),
            None => IdRepr::Text(text.into()),
        })
    }

    /// The UUID that the id is with hyphens, in lower or upper case.
    pub fn uuid(&self) -> Option<Uuid> {
        match &self.0 {
            IdRepr::Uuid(uuid) => Some(*uuid),
            IdRepr::Text(text) if text.len() == Hyphenated::LENGTH => Uuid::try_parse(text).ok(),
            IdRepr::Text(_) => None,
        }
    }

    fn with_text<T>(&self, then: impl FnOnce(&str) -> T) -> T {
        match &self.0 {
            IdRepr::Uuid(uuid) => then(hyphenated(uuid, &mut [0; Hyphenated::LENGTH])),
            IdRepr::Text(text) => then(text),
        }
    }
}

fn hyphenated<'a>(uuid: &Uuid, buffer: &'a mut [u8; Hyphenated::LENGTH]) -> &'a str {
    uuid.hyphenated().encode_lower(buffer)
}

impl Serialize for TaskId {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.with_text(|text| serializer.serialize_str(text))
    }
}

impl<'de> Deserialize<'de> for TaskId {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<TaskId, D::Error> {
        <&str>::deserialize(deserializer).map(TaskId::unchecked)
    }
}

impl fmt::Debug for TaskId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.with_text(|text| fmt::Debug::fmt(text, f))
    }
}

impl fmt::Display for TaskId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.with_text(|text| f.write_str(text))
    }
}

/// The key of a record, unique in its namespace: 1 to 512 bytes of UTF-8 without control characters, in the order
/// of its bytes.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Display, Serialize, Deserialize)]
pub struct Key(Arc<str>);

impl Key {
    pub fn parse(text: &str) -> Result<Key, Malformed> {
        if !(1..=KEY_BYTES_MAX).contains(&text.len()) || text.contains(char::is_control) {
            return Err(Malformed(format!(
                "must be 1 to {KEY_BYTES_MAX} bytes of UTF-8 without control characters"
            )));
        }
        // The store has no such record, and keeps these keys free for a later feature level.
        if text.starts_with('$') {
            return Err(Malformed(
                "must not start with '$', which is reserved".into(),
            ));
        }
        Ok(Key(text.into()))
    }

    /// The key of a row, which was validated when it entered.
    pub(crate) fn unchecked(text: &str) -> Key {
        Key(text.into())
    }
}

/// The fencing token of a lease: 16 bits of incarnation, 48 bits of log index. It only grows, also
/// across a disaster restore.
#[derive(
    Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
pub struct Token(pub u64);

impl Token {
    pub fn new(incarnation: u16, index: u64) -> Token {
        Token((u64::from(incarnation) << 48) | (index & ((1 << 48) - 1)))
    }

    /// The incarnation of the store that gave the token. Revisions have it in the same place.
    pub fn incarnation(self) -> u16 {
        (self.0 >> 48) as u16
    }
}
