//! Ranges of record keys. Unlike patterns, ranges can exclude a prefix.

use super::pattern::Pattern;

/// The keys from `start` (inclusive) to `end` (exclusive), in byte order.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct KeyRange {
    pub start: Vec<u8>,
    pub end: Vec<u8>,
}

impl KeyRange {
    pub fn prefix(prefix: &str) -> KeyRange {
        let mut end = prefix.as_bytes().to_vec();
        // UTF-8 never contains the byte 255, so the increment cannot overflow.
        match end.last_mut() {
            Some(last) => *last += 1,
            None => end.push(u8::MAX),
        }
        KeyRange {
            start: prefix.into(),
            end,
        }
    }

    pub fn covers(&self, key: &str) -> bool {
        (&self.start[..]..&self.end[..]).contains(&key.as_bytes())
    }

    /// Returns the parts of this range that lie before and after `hole`.
    pub(crate) fn without(self, hole: &KeyRange) -> impl Iterator<Item = KeyRange> + use<> {
        let before = KeyRange {
            start: self.start.clone(),
            end: self.end.clone().min(hole.start.clone()),
        };
        let after = KeyRange {
            start: self.start.max(hole.end.clone()),
            end: self.end,
        };
        let parts = [before, after].into_iter();
        parts.filter(|part| part.start < part.end)
    }
}

impl From<Pattern> for KeyRange {
    fn from(pattern: Pattern) -> KeyRange {
        match pattern.is_exact() {
            true => KeyRange {
                start: pattern.text().into(),
                end: [pattern.text().as_bytes(), b"\0"].concat(),
            },
            false => KeyRange::prefix(pattern.text()),
        }
    }
}

/// Sorts the ranges and joins those that overlap or touch.
pub(crate) fn merge(mut ranges: Vec<KeyRange>) -> Vec<KeyRange> {
    ranges.sort();
    ranges.dedup_by(|next, last| {
        let touches = next.start <= last.end;
        if touches && next.end > last.end {
            last.end.clone_from(&next.end);
        }
        touches
    });
    ranges
}
