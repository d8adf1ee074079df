//! The retention policy, as pure functions.
//!
//! A complete backup may be deleted once there are `count` newer ones or it is older than `age_ms`. Backups that only
//! start a log chain do not displace the others. The newest complete backup (by log index, not by clock) and backups in
//! use are never deleted. An unfinished backup is deleted only once nobody can still be writing it. Unreadable backups
//! are left for a person to inspect.

use std::collections::BTreeSet;

use crate::layout::BackupName;
use limits::{BACKUP_SEGMENTS_BESIDE_MAX, BACKUP_UNFINISHED_AGE_MS_MIN};

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct RetentionPolicy {
    /// `None` keeps any number.
    pub count: Option<usize>,
    /// `None` keeps any age.
    pub age_ms: Option<u64>,
    /// Backups that a restore reads.
    pub in_use: BTreeSet<BackupName>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Candidate {
    pub name: BackupName,
    /// Index of the backup's last log entry; 0 if it is unfinished.
    pub index: u64,
    /// Creation time by the member's clock or the store's, whichever is later. For an unfinished backup, the time
    /// of the last write to it.
    pub at_ms: u64,
    pub is_complete: bool,
}

/// Returns the backups to delete, oldest first, so that an interrupted deletion has kept the newest.
pub fn expendable<'a>(
    candidates: &'a [Candidate],
    policy: &RetentionPolicy,
    now_ms: u64,
) -> Vec<&'a Candidate> {
    let mut newest_first: Vec<&Candidate> = candidates.iter().collect();
    newest_first.sort_by_key(|it| std::cmp::Reverse((it.index, it.at_ms, it.name.clone())));
    // Backups that only start a log chain must not displace requested ones.
    let (mut complete_newer, mut chains_newer) = (0, 0);
    let mut expendable = Vec::new();
    for candidate in newest_first {
        let age_ms = now_ms.saturating_sub(candidate.at_ms);
        let may_go = match candidate.is_complete {
            true => {
                let is_last = complete_newer + chains_newer == 0;
                let begins_chain = candidate.name.begins_chain();
                let newer = match begins_chain {
                    true => chains_newer.max(complete_newer),
                    false => complete_newer,
                };
                let beyond = policy.count.is_some_and(|count| newer >= count)
                    || policy.age_ms.is_some_and(|most_ms| age_ms > most_ms);
                match begins_chain {
                    true => chains_newer += 1,
                    false => complete_newer += 1,
                }
                beyond && !is_last
            }
            false => age_ms > BACKUP_UNFINISHED_AGE_MS_MIN,
        };
        if may_go && !policy.in_use.contains(&candidate.name) {
            expendable.push(candidate);
        }
    }
    expendable.reverse();
    expendable
}

/// Returns the segments that no restore reads. `first_indexes` lists all segments in order. A restore starts at the
/// newest segment that begins no later than right after its backup. With parallel chains an earlier segment may end
/// later, so as many earlier ones are kept as a restore tries at the end of a chain.
pub fn expendable_segments(first_indexes: &[u64], oldest_backup_index: u64) -> &[u64] {
    let later = first_indexes.iter().skip(1 + BACKUP_SEGMENTS_BESIDE_MAX);
    let needless = later.take_while(|later| **later <= oldest_backup_index + 1);
    &first_indexes[..needless.count()]
}

#[cfg(test)]
mod tests {
    use super::*;

    const DAY_MS: u64 = 24 * 3600 * 1000;
    const NOW_MS: u64 = 100 * DAY_MS;

    /// Parses a list of backups: `b3` is a complete one of three days ago, `u3` an unfinished one.
    fn candidate(words: &str) -> Vec<Candidate> {
        let one = |word: &str| {
            let days = word.trim_start_matches(|letter: char| !letter.is_ascii_digit());
            let days: u64 = days.parse().expect("days");
            let is_complete = !word.starts_with('u');
            Candidate {
                name: BackupName::parse(word).expect("a name"),
                index: if is_complete { 1_000 - days } else { 0 },
                at_ms: NOW_MS - days * DAY_MS,
                is_complete,
            }
        };
        words.split_whitespace().map(one).collect()
    }

    fn names(candidate: &[&Candidate]) -> String {
        let names: Vec<&str> = candidate
            .iter()
            .map(|candidate| candidate.name.as_str())
            .collect();
        names.join(" ")
    }

    #[test]
    fn backups_expire_by_count_and_age_but_never_the_last_one() {
        let rows = [
            // held, count, days, in use, deleted
            ("b1 b2 b3", None, None, "", ""),
            ("b1 b2 b3", Some(2), None, "", "b3"),
            ("b3 b1 b2", Some(1), None, "", "b3 b2"),
            ("b1 b2 b3", Some(0), None, "", "b3 b2"),
            ("b1 b2 b3", Some(1), None, "b3", "b2"),
            ("b1 b2 b3", None, Some(2), "", "b3"),
            ("b1 b2 b3", Some(5), Some(1), "", "b3 b2"),
            ("b1 b2 b3", Some(2), Some(50), "", "b3"),
            ("b8 b9", None, Some(1), "", "b9"),
            ("b9", Some(0), Some(0), "", ""),
            ("chain-1 chain-2 b3 b4 b5", Some(2), None, "", "b5"),
            ("b1 chain-2 chain-3 chain-4", Some(2), None, "", "chain-4"),
            ("b1 b2 chain-3", Some(2), None, "", "chain-3"),
            // An unfinished backup is not counted, and is not the last good one.
            ("u1 b8 b9", Some(1), None, "", "b9"),
            ("u1 b8", Some(0), Some(1), "", ""),
            ("u6 u7 u8 b1", Some(9), None, "", "u8"),
            ("u30", None, None, "u30", ""),
        ];
        for (words, count, days, in_use, expected) in rows {
            let policy = RetentionPolicy {
                count,
                age_ms: days.map(|days: u64| days * DAY_MS),
                in_use: candidate(in_use)
                    .into_iter()
                    .map(|candidate| candidate.name)
                    .collect(),
            };
            let candidate = candidate(words);
            let deleted = names(&expendable(&candidate, &policy, NOW_MS));
            assert_eq!(deleted, expected, "{words} with {policy:?}");
        }
    }

    #[test]
    fn a_backup_from_a_clock_ahead_is_kept_and_deletes_nothing_by_age() {
        let ahead = Candidate {
            at_ms: NOW_MS + DAY_MS,
            ..candidate("b0").remove(0)
        };
        let policy = RetentionPolicy {
            age_ms: Some(DAY_MS),
            ..RetentionPolicy::default()
        };
        assert_eq!(names(&expendable(&[ahead], &policy, NOW_MS)), "");
    }

    #[test]
    fn the_newest_backup_is_decided_by_log_index_and_not_by_clock() {
        let mut all = candidate("b1 b2 b3");
        all[2].at_ms = NOW_MS + DAY_MS;
        for (count, expected) in [(1, "b3 b2"), (2, "b3")] {
            let policy = RetentionPolicy {
                count: Some(count),
                ..RetentionPolicy::default()
            };
            let deleted = names(&expendable(&all, &policy, NOW_MS));
            assert_eq!(deleted, expected, "{count}");
        }
    }

    #[test]
    fn segments_expire_once_the_oldest_backup_covers_them() {
        let segments: Vec<u64> = (0..12).map(|n| 1 + 20 * n).collect();
        let rows = [
            // Of the segments that start by the end of the backup, the newest nine stay.
            (0, 0),
            (179, 0),
            (180, 1),
            (199, 1),
            (200, 2),
            (220, 3),
            (221, 3),
            (500, 3),
        ];
        for (oldest, count) in rows {
            assert_eq!(
                expendable_segments(&segments, oldest),
                &segments[..count],
                "{oldest}"
            );
        }
        assert_eq!(expendable_segments(&[], 9), &[] as &[u64]);
        // The segment from 21 may end at 50 and be the only one that continues from there.
        let side_by_side = [21, 25, 32, 51, 81];
        for oldest in [24, 31, 40] {
            assert_eq!(expendable_segments(&side_by_side, oldest), &[] as &[u64]);
        }
    }
}
