//! The name of a log entry, as a crashed or stalled member reports it, and as a recovery that stops before it takes it.

use std::fmt;
use std::str::FromStr;
use std::time::Duration;

const TERMINATION_PREFIX: &str = "replaying entry ";
const SLOW_PREFIX: &str = "the member is still applying log entry ";

/// Written as `CLUSTER_ID/INCARNATION/INDEX`. A bare index that was left in a manifest would cut a later recovery.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct EntryName {
    pub cluster_id: String,
    pub incarnation: u16,
    pub index: u64,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("must name a log entry as CLUSTER_ID/INCARNATION/INDEX")]
pub struct InvalidEntryName;

impl EntryName {
    /// The container's termination message while a member replays this entry.
    pub fn termination_message(&self) -> String {
        format!("{TERMINATION_PREFIX}{self}\n")
    }

    /// Returns `None` for any other message.
    pub fn from_termination_message(message: &str) -> Option<EntryName> {
        // The kubelet may put the container runtime's own message first.
        let (_, name) = message.rsplit_once(TERMINATION_PREFIX)?;
        name.trim_end().parse().ok()
    }

    /// The response of `/ready` while this entry is slow.
    pub fn slow_message(&self, age: Duration) -> String {
        format!("{SLOW_PREFIX}{self} after {} s\n", age.as_secs())
    }

    /// Returns `None` for any other response.
    pub fn from_slow_message(message: &str) -> Option<EntryName> {
        let (name, _) = message.strip_prefix(SLOW_PREFIX)?.split_once(' ')?;
        name.parse().ok()
    }
}

impl fmt::Display for EntryName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}/{}", self.cluster_id, self.incarnation, self.index)
    }
}

impl FromStr for EntryName {
    type Err = InvalidEntryName;

    fn from_str(text: &str) -> Result<EntryName, InvalidEntryName> {
        match Vec::from_iter(text.split('/'))[..] {
            [cluster_id, incarnation, index] if !cluster_id.is_empty() => Ok(EntryName {
                cluster_id: cluster_id.to_owned(),
                incarnation: incarnation.parse().map_err(|_| InvalidEntryName)?,
                index: index.parse().map_err(|_| InvalidEntryName)?,
            }),
            _ => Err(InvalidEntryName),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_is_read_back_from_its_termination_message() {
        let name: EntryName = "9f1c-77/2/4711".parse().unwrap();
        assert_eq!((name.incarnation, name.index), (2, 4711));
        let message = name.termination_message();
        assert_eq!(message, "replaying entry 9f1c-77/2/4711\n");
        for message in [message.clone(), format!("OOM: {message}")] {
            let read = EntryName::from_termination_message(&message);
            assert_eq!(read.as_ref(), Some(&name));
        }
        assert_eq!(EntryName::from_termination_message("9f1c-77/2/4711"), None);
    }

    #[test]
    fn a_name_is_read_back_from_the_response_of_a_slow_member() {
        let name: EntryName = "9f1c-77/2/4711".parse().unwrap();
        let message = name.slow_message(Duration::from_secs(9));
        assert_eq!(EntryName::from_slow_message(&message), Some(name));
        assert_eq!(EntryName::from_slow_message("the member is fenced\n"), None);
    }

    #[test]
    fn a_name_needs_all_three_parts() {
        for text in ["", "7", "1/7", "/1/7", "c/1/", "c/65536/7", "c/1/7/8"] {
            assert_eq!(text.parse::<EntryName>(), Err(InvalidEntryName), "{text}");
        }
    }
}
