//! Compares the state hashes of members that keep applying writes.
//!
//! A status does not read the hash and the applied index atomically, so hashes are not matched by index. Instead, some
//! hash must be reported by every member. After a divergence, that never happens again.

use std::collections::{BTreeMap, BTreeSet};

use crate::schedule::{SLOTS, Slot};

#[derive(Default)]
pub struct Hashes(BTreeMap<String, BTreeSet<Slot>>);

impl Hashes {
    pub fn record(&mut self, member: Slot, hash: String) {
        // A member without a state reports an empty hash.
        if !hash.is_empty() {
            self.0.entry(hash).or_default().insert(member);
        }
    }

    pub fn agree(&self) -> bool {
        self.0.values().any(|members| members.len() == SLOTS.len())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn agree(reports: [&[&str]; 3]) -> bool {
        let mut hashes = Hashes::default();
        for (member, reports) in reports.into_iter().enumerate() {
            for hash in reports {
                hashes.record(member, (*hash).to_owned());
            }
        }
        hashes.agree()
    }

    #[test]
    fn members_agree_if_all_pass_through_one_state() {
        assert!(agree([&["b", "c"], &["a", "b"], &["b", "d"]]));
        assert!(!agree([&["a", "a", "b"], &["a", "b"], &["x", "y"]]));
        assert!(!agree([&[""], &[""], &[""]]));
    }
}
