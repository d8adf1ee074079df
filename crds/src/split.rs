//! A split: a standby that takes over only some namespaces, and which of them each store serves afterwards.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Patterns in `source.follow.namespaces`.
pub const PATTERNS_MAX: usize = 64;
/// A namespace name, optionally followed by `*`.
pub const PATTERN: &str = "^[0-9A-Za-z_][0-9A-Za-z._-]{0,62}[*]?$";
const NAME_CHARS_MAX: usize = 63;
/// Capacity of the lists in status. The operator truncates longer ones, or the API server would reject the status.
pub const STATUS_ITEMS_MAX: usize = 128;

/// Whether `text` matches [`PATTERN`].
pub fn is_pattern(text: &str) -> bool {
    let name = text.strip_suffix('*').unwrap_or(text);
    let is_allowed = |c: char| c.is_ascii_alphanumeric() || "._-".contains(c);
    (1..=NAME_CHARS_MAX).contains(&name.len())
        && !name.starts_with(['.', '-'])
        && name.chars().all(is_allowed)
}

/// The namespaces that a store serves: those that match `owned`, except the ones that a split has moved.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Ownership {
    /// Names, or prefixes that end in `*`. Only `*` unless this store came from a split.
    #[schemars(length(max = STATUS_ITEMS_MAX), inner(length(max = 64)))]
    pub owned: Vec<String>,
    /// Splits that took namespaces away, oldest first. A namespace belongs to the first one that names it.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = STATUS_ITEMS_MAX))]
    pub splits: Vec<Split>,
}

impl Ownership {
    /// Whether this has `split`, in the same or a later phase.
    pub fn has_reached(&self, split: &Split) -> bool {
        let mut splits = self.splits.iter();
        splits.any(|known| known.successor == split.successor && known.phase >= split.phase)
    }

    pub fn draining(&self) -> Option<&Split> {
        let mut splits = self.splits.iter();
        splits.find(|split| split.phase == SplitPhase::Draining)
    }
}

/// Namespaces that have moved to another store, or are about to.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Split {
    /// The `source.follow.namespaces` of the split.
    #[schemars(length(max = STATUS_ITEMS_MAX), inner(length(max = 64)))]
    pub namespaces: Vec<String>,
    /// Cluster ID of the store that takes them over.
    #[schemars(length(max = 63))]
    pub successor: String,
    /// Draining: this store still serves them, but grants no claims. Moved: it rejects them permanently.
    pub phase: SplitPhase,
    /// Index of the log entry that sealed them. Not set while draining, or if this store's history lacks that entry.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub seal_index: Option<u64>,
    /// Moved namespaces of which this store still has a copy, which `taskstore namespace delete` removes. Only the
    /// first 20 are listed.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = STATUS_ITEMS_MAX), inner(length(max = 63)))]
    pub undeleted: Vec<String>,
}

/// Phases of a split, in order.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema,
)]
pub enum SplitPhase {
    Draining,
    Moved,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn both_forms_of_a_pattern_agree_with_the_member() {
        let regex = regex::Regex::new(PATTERN).expect("a regular expression");
        let longest = "n".repeat(limits::NAME_CHARS_MAX);
        let (prefix, too_long) = (format!("{longest}*"), format!("{longest}n"));
        let valid = ["billing", "eu-*", "_a.b", "7*", &longest, &prefix];
        let invalid = [
            "", "*", "a**", "*-eu", "e*u", "-a", ".a", "a b", "a,b", "é", "a\n", &too_long,
        ];
        for (texts, expected) in [(&valid[..], true), (&invalid[..], false)] {
            for text in texts {
                assert_eq!(is_pattern(text), expected, "{text:?}");
                assert_eq!(regex.is_match(text), expected, "{text:?}");
            }
        }
    }
}
