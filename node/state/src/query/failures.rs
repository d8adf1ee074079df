//! Groups the failed tasks that a search finds by the cause of their errors. Some variable words look ordinary, such as
//! names. As in the Drain log parser, they are found by comparing messages that are otherwise the same.
//!
//! No error matches two groups, so a fingerprint selects exactly the tasks that its group has counted.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use taskstore_proto::v1;

use super::fingerprint::{Fingerprint, Template, Wildcards};
use super::search::last_error;
use crate::data::State;
use crate::model::{AttemptError, Seq, TaskRow, TaskState, failure};
use limits::{EARLIER_ERROR_BYTES_MAX, FAILURE_GROUPS_COUNTED_MAX, FAILURE_GROUPS_MAX};

/// This many messages that differ in the same words have one cause. Fewer may be as many causes.
const VARIANTS_MIN: usize = 8;
/// Each set of wildcards costs a lookup for every error that is in no other group.
const WILDCARD_SETS_MAX: usize = 16;
/// Each set of wildcards that a new group tries costs a pass over all groups.
const CANDIDATES_MAX: usize = 4;

pub struct Failures {
    groups: BTreeMap<Fingerprint, Group>,
    /// Those of the groups, in the order in which they are tried.
    wildcard_sets: Vec<Wildcards>,
    template: Template,
    tasks: u64,
}

struct Group {
    pattern: Box<str>,
    words: Box<[u64]>,
    tally: Tally,
}

#[derive(Clone, Copy)]
struct Tally {
    retryable: u64,
    discarded: u64,
    /// The hash of the quoted values, while all errors have the same.
    values: Option<u64>,
    /// The words that are a cause in any of the errors.
    causes: Wildcards,
    first_ms: u64,
    oldest_task: Seq,
    /// The latest failure.
    last: (u64, Seq),
}

impl Tally {
    fn add(&mut self, other: Tally) {
        self.retryable += other.retryable;
        self.discarded += other.discarded;
        self.values = self.values.filter(|_| self.values == other.values);
        self.causes |= other.causes;
        self.first_ms = self.first_ms.min(other.first_ms);
        self.oldest_task = self.oldest_task.min(other.oldest_task);
        self.last = self.last.max(other.last);
    }

    fn tasks(&self) -> u64 {
        self.retryable + self.discarded
    }
}

impl Failures {
    /// An upper bound on the memory in use.
    pub const BYTES_MAX: usize = FAILURE_GROUPS_COUNTED_MAX * 1_024;

    /// If the search selects `only` one group, that stays whole.
    pub fn new(only: Option<Fingerprint>) -> Failures {
        Failures {
            groups: BTreeMap::new(),
            wildcard_sets: vec![only.map_or(0, |it| it.wildcards)],
            template: Template::default(),
            tasks: 0,
        }
    }

    pub fn add(&mut self, state: &State, row: &TaskRow) {
        let Some(error) = last_error(row).filter(|_| TaskState::FAILED.contains(&row.state()))
        else {
            return;
        };
        self.tasks += 1;
        let (template, failed_ms) = (self.template.read(&error), state.last_event_ms(row));
        let is_retryable = row.state() == TaskState::Retryable;
        let mut tally = Tally {
            retryable: is_retryable.into(),
            discarded: (!is_retryable).into(),
            values: Some(template.values()),
            causes: 0,
            first_ms: failed_ms,
            oldest_task: row.seq,
            last: (failed_ms, row.seq),
        };
        for wildcards in &self.wildcard_sets {
            if let Some(group) = self.groups.get_mut(&template.fingerprint(*wildcards)) {
                if *wildcards != 0 {
                    tally.causes = template.causes();
                }
                if tally.causes & wildcards == 0 {
                    return group.tally.add(tally);
                }
            }
        }
        if self.groups.len() < FAILURE_GROUPS_COUNTED_MAX {
            self.add_group(tally);
        }
    }

    /// Starts a group for the error in `template`, and merges its variants into it.
    fn add_group(&mut self, mut tally: Tally) {
        tally.causes = self.template.causes();
        let words: Box<[u64]> = self.template.words().into();
        let wildcards = self
            .variable_words(&words, tally.causes)
            .unwrap_or(self.wildcard_sets[0]);
        if wildcards != 0 {
            self.groups.retain(|other, group| {
                let is_variant = group.overlaps(other.wildcards, &words, wildcards);
                if is_variant {
                    tally.add(group.tally);
                }
                !is_variant
            });
        }
        if !self.wildcard_sets.contains(&wildcards) {
            self.wildcard_sets.push(wildcards);
        }
        let pattern = self.template.pattern(wildcards).into();
        let group = Group {
            pattern,
            words,
            tally,
        };
        self.groups
            .insert(self.template.fingerprint(wildcards), group);
    }

    /// The fewest words in which an error differs from enough others. They are at most a third of it.
    fn variable_words(&self, words: &[u64], causes: Wildcards) -> Option<Wildcards> {
        let mut variants: BTreeMap<(u32, Wildcards), usize> = BTreeMap::new();
        for (other, group) in self
            .groups
            .iter()
            .filter(|(_, it)| it.words.len() == words.len())
        {
            let differing = other.wildcards | group.differing(words);
            let count = differing.count_ones();
            if differing & (causes | group.tally.causes) == 0 && 3 * count as usize <= words.len() {
                *variants.entry((count, differing)).or_default() += 1;
            }
        }
        let has_room = |it: &Wildcards| {
            self.wildcard_sets.len() < WILDCARD_SETS_MAX || self.wildcard_sets.contains(it)
        };
        let splits_no_group = |wildcards: &Wildcards| {
            self.groups.iter().all(|(other, group)| {
                !group.overlaps(other.wildcards, words, *wildcards)
                    || group.fits(other.wildcards, *wildcards)
            })
        };
        let common = variants
            .into_iter()
            .filter(|(_, others)| others + 1 >= VARIANTS_MIN);
        common
            .map(|((_, wildcards), _)| wildcards)
            .filter(has_room)
            .take(CANDIDATES_MAX)
            .find(splits_no_group)
    }

    pub fn finish(self, state: &State, newest_first: bool) -> v1::ListFailuresResponse {
        let mut groups = Vec::from_iter(self.groups);
        groups.sort_by_key(|(_, Group { tally, .. })| {
            Reverse(((!newest_first).then(|| tally.tasks()), tally.last))
        });
        groups.truncate(FAILURE_GROUPS_MAX);
        let listed_tasks: u64 = groups.iter().map(|(_, group)| group.tally.tasks()).sum();
        let groups = groups
            .into_iter()
            .map(|(fingerprint, group)| group.view(fingerprint, state));
        v1::ListFailuresResponse {
            groups: groups.collect(),
            other_tasks: self.tasks - listed_tasks,
        }
    }
}

impl Group {
    fn differing(&self, words: &[u64]) -> Wildcards {
        let pairs = words.iter().zip(&self.words).enumerate();
        pairs.fold(0, |all, (at, (a, b))| all | u64::from(a != b) << at)
    }

    /// Whether an error could match both this group, whose wildcards are `own`, and another pattern.
    fn overlaps(&self, own: Wildcards, words: &[u64], wildcards: Wildcards) -> bool {
        self.words.len() == words.len() && self.differing(words) & !(own | wildcards) == 0
   // Whether a word is a cause depends on its neighbours, which vary in a group that has wildcards.
   && (own != 0 || self.tally.causes & wildcards == 0)
    }

    /// Whether a pattern that overlaps this group matches all its errors.
    fn fits(&self, own: Wildcards, wildcards: Wildcards) -> bool {
        own & !wildcards == 0 && self.tally.causes & wildcards == 0
    }

    /// A group has no example if that task has changed since it was counted.
    fn view(self, fingerprint: Fingerprint, state: &State) -> v1::FailureGroup {
        let tally = self.tally;
        let error_of = |seq| {
            let row = state.tables.tasks.get(seq)?;
            Some((row, last_error(row).filter(|it| fingerprint.matches(it))?))
        };
        let earlier = error_of(tally.oldest_task).and_then(|(row, error)| {
            let cut = &error[..error.floor_char_boundary(EARLIER_ERROR_BYTES_MAX)];
            let is_same = |it: &&AttemptError| {
                *it.text == *cut || fingerprint.matches(&failure::message(&it.text))
            };
            Some(row.errors().iter().find(is_same)?.failed_ms.0)
        });
        let example = error_of(tally.last.1);
        let pattern = match &example {
            Some((_, error)) if tally.values.is_some() && fingerprint.wildcards == 0 => {
                Template::with_values().read(error).pattern(0)
            }
            _ => self.pattern.into(),
        };
        let example = example.map(|(row, error)| (row.id.to_text(), error.into_owned()));
        let (example_id, example_error) = example.unwrap_or_default();
        v1::FailureGroup {
            fingerprint: fingerprint.to_string(),
            pattern,
            retryable: tally.retryable,
            discarded: tally.discarded,
            first_ms: tally.first_ms.min(earlier.unwrap_or(u64::MAX)),
            last_ms: tally.last.0,
            example_id,
            example_error,
        }
    }
}
