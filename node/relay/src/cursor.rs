//! The record `outbox/NAME`: which rows the last batch had, and which batches were lost in a restore.

use serde::{Deserialize, Serialize};
use state::model::Token;

/// A range matters only while the table keeps its rows.
const LOST_RANGES_MAX: usize = 16;

/// The value of the record, as JSON.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Cursor {
    /// Row ids rather than sequence numbers, which a restored database would reuse.
    pub rows: Vec<String>,
    /// The revision of the cursor that this one replaced. It reveals a restore even if its writer missed it.
    previous: u64,
    /// The ranges lost before `previous`.
    lost: Vec<LostRange>,
}

/// A cursor as the store has it. The default is a missing record.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Stored {
    pub revision: u64,
    pub cursor: Cursor,
}

/// The revisions strictly between these two were lost in a restore.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct LostRange {
    pub after: u64,
    pub before: u64,
}

impl LostRange {
    /// Given that no batch between two revisions survives, returns what a restore between them may have lost.
    fn between(after: u64, later: u64) -> Option<LostRange> {
        let incarnation = Token(later).incarnation();
        // Incarnations start at 1, and a missing record has revision 0.
        (incarnation > Token(after).incarnation().max(1)).then(|| LostRange {
            after,
            before: Token::new(incarnation, 0).0,
        })
    }
}

impl Stored {
    /// Returns the lost ranges, if this is the latest cursor at the store's `revision`.
    pub fn lost(&self, revision: u64) -> Vec<LostRange> {
        let mut lost = self.cursor.lost.clone();
        lost.extend(LostRange::between(self.cursor.previous, self.revision));
        lost.extend(LostRange::between(self.revision, revision));
        lost.split_off(lost.len().saturating_sub(LOST_RANGES_MAX))
    }

    /// Returns the cursor of the next batch.
    pub fn next(&self, rows: Vec<String>) -> Cursor {
        Cursor {
            rows,
            previous: self.revision,
            lost: self.lost(self.revision),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(incarnation: u16, index: u64) -> u64 {
        Token::new(incarnation, index).0
    }

    fn then(stored: &Stored, revision: u64) -> Stored {
        Stored {
            revision,
            cursor: stored.next(vec!["a".into()]),
        }
    }

    #[test]
    fn a_restore_is_visible_before_and_after_later_batches() {
        let mut stored = then(&Stored::default(), at(1, 7));
        assert_eq!(stored.lost(at(1, 9)), []);
        let (after, before) = (at(1, 7), at(3, 0));
        for index in 10..14 {
            assert_eq!(stored.lost(at(3, index)), [LostRange { after, before }]);
            stored = then(&stored, at(3, index));
        }
    }

    #[test]
    fn a_restore_to_before_the_first_batch_loses_everything() {
        let (after, before) = (0, at(2, 0));
        let lost = Stored::default().lost(at(2, 5));
        assert_eq!(lost, [LostRange { after, before }]);
    }

    #[test]
    fn only_the_latest_ranges_are_kept() {
        let stored = (1..40).fold(Stored::default(), |stored, it| then(&stored, at(it, 1)));
        let lost = stored.lost(at(39, 1));
        assert_eq!(lost.len(), LOST_RANGES_MAX);
        assert_eq!(lost[LOST_RANGES_MAX - 1].before, at(39, 0));
    }

    #[test]
    fn the_stored_format_is_stable() {
        let json = r#"{"rows":["a"],"previous":3,"lost":[{"after":1,"before":2}]}"#;
        let cursor: Cursor = serde_json::from_str(json).unwrap();
        assert_eq!(serde_json::to_string(&cursor).unwrap(), json);
    }
}
