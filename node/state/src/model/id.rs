//! Names, ids and keys, validated once at the API boundary. They are compared byte by byte, so case and Unicode
//! normalization matter. They are not normalized, because callers expect to get back what they sent, and because
//! Unicode tables change between versions.

use std::fmt;
use std::sync::Arc;

use derive_more::Display;
use serde::{Deserialize, Deserializer, Serialize, Serializer, de};
use uuid::Uuid;
use uuid::fmt::Hyphenated;

use limits::{KEY_BYTES_MAX, NAME_CHARS_MAX, TASK_ID_BYTES_MAX};

/// The constraint that a value violates, worded to follow the field's name.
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

        impl<'de> Deserialize<'de> for $text {
            fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<$text, D::Error> {
                deserializer.deserialize_str(SharedText).map($text)
            }
        }
    )+};
}

texts! { Name Key }

/// Decodes an `Arc<str>` with one allocation. serde's own implementation needs two.
struct SharedText;

impl de::Visitor<'_> for SharedText {
    type Value = Arc<str>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a string")
    }

    fn visit_str<E: de::Error>(self, text: &str) -> Result<Arc<str>, E> {
        Ok(text.into())
    }
}

/// Whether a name may contain a byte.
const IN_NAMES: [bool; 256] = {
    let (mut table, mut byte) = ([false; 256], 0);
    while byte < u8::MAX {
        table[byte as usize] = byte.is_ascii_alphanumeric() || matches!(byte, b'_' | b'.' | b'-');
        byte += 1;
    }
    table
};

/// The name of a namespace, queue or schedule: `[A-Za-z0-9_][A-Za-z0-9._-]{0,62}`. This excludes `.` and `..`, which
/// clients remove from URL paths, and names that look like command-line options.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Display, Serialize)]
pub struct Name(Arc<str>);

impl Name {
    pub fn parse(text: &str) -> Result<Name, Malformed> {
        let allowed = |b: u8| IN_NAMES[usize::from(b)];
        let fits = (1..=NAME_CHARS_MAX).contains(&text.len());
        if fits && text.bytes().all(allowed) && !text.starts_with(['.', '-']) {
            return Ok(Name(text.into()));
        }
        Err(Malformed(format!(
            "must be 1 to {NAME_CHARS_MAX} characters of A-Z, a-z, 0-9, '_', '.' and '-', not starting with '.' or '-'"
        )))
    }

    /// Skips validation, for range bounds and for names that were validated earlier.
    pub(crate) fn unchecked(text: &str) -> Name {
        Name(text.into())
    }
}

/// A task id, unique within its namespace: 1 to 128 bytes without control characters. Persisted as text.
#[derive(Clone, PartialEq, Eq, Hash)]
pub struct TaskId(IdRepr);

/// Millions of ids are in memory, and most are UUIDs. Each text has exactly one representation, so equality holds.
#[derive(Clone, PartialEq, Eq, Hash)]
enum IdRepr {
    /// A lower-case, hyphenated UUID.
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
        let id = TaskId::unchecked(text);
        if matches!(id.0, IdRepr::Text(_)) && text.chars().any(char::is_control) {
            return Err(Malformed("must not contain control characters".into()));
        }
        Ok(id)
    }

    pub(crate) fn unchecked(text: &str) -> TaskId {
        // Of the digits, letters and hyphens in a UUID, only capitals lack this bit.
        let is_lower =
            |text: &[u8; Hyphenated::LENGTH]| text.iter().fold(0x20, |all, b| all & b) != 0;
        let canonical = |_: &Uuid| text.as_bytes().try_into().is_ok_and(is_lower);
        TaskId(match Uuid::try_parse(text).ok().filter(canonical) {
            Some(uuid) => IdRepr::Uuid(uuid),
            None => IdRepr::Text(text.into()),
        })
    }

    /// Parses the id as a hyphenated UUID in either case.
    pub fn uuid(&self) -> Option<Uuid> {
        match &self.0 {
            IdRepr::Uuid(uuid) => Some(*uuid),
            IdRepr::Text(text) if text.len() == Hyphenated::LENGTH => Uuid::try_parse(text).ok(),
            IdRepr::Text(_) => None,
        }
    }

    /// `None` for a UUID, which is stored inline.
    pub(crate) fn allocated_text(&self) -> Option<&str> {
        match &self.0 {
            IdRepr::Uuid(_) => None,
            IdRepr::Text(text) => Some(text),
        }
    }

    /// Like `to_string`, but cheaper.
    pub fn to_text(&self) -> String {
        self.with_text(str::to_owned)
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

/// A record key, unique within its namespace: 1 to 512 bytes of UTF-8 without control characters, sorted bytewise.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Display, Serialize)]
pub struct Key(Arc<str>);

impl Key {
    pub fn parse(text: &str) -> Result<Key, Malformed> {
        if !(1..=KEY_BYTES_MAX).contains(&text.len()) || text.contains(char::is_control) {
            return Err(Malformed(format!(
                "must be 1 to {KEY_BYTES_MAX} bytes of UTF-8 without control characters"
            )));
        }
        // Reserved for a future feature level.
        if text.starts_with('$') {
            return Err(Malformed(
                "must not start with '$', which is reserved".into(),
            ));
        }
        Ok(Key(text.into()))
    }

    /// For keys that were validated earlier.
    pub(crate) fn unchecked(text: &str) -> Key {
        Key(text.into())
    }
}

/// A lease's fencing token: 16 bits of incarnation and 48 bits of log index. Tokens always increase, even across a
/// restore.
#[derive(
    Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
pub struct Token(pub u64);

impl Token {
    pub fn new(incarnation: u16, index: u64) -> Token {
        Token((u64::from(incarnation) << 48) | (index & ((1 << 48) - 1)))
    }

    /// The incarnation that issued the token. Revisions have the same layout.
    pub fn incarnation(self) -> u16 {
        (self.0 >> 48) as u16
    }
}
