//! Which namespaces a store serves, once it has taken part in a split.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::{Malformed, Name, Pattern, Rejection, disjoint};
use limits::SPLIT_PATTERNS_MAX;

/// A set of namespaces, as sorted, disjoint patterns. The default is all of them.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Namespaces(Vec<Pattern>);

impl Default for Namespaces {
    fn default() -> Namespaces {
        Namespaces(Pattern::ALL.to_vec())
    }
}

impl Namespaces {
    /// Takes names, each optionally followed by `*`. An empty list means all namespaces.
    pub fn parse(texts: &[impl AsRef<str>]) -> Result<Namespaces, Malformed> {
        let pattern = |text: &str| {
            let pattern = Pattern::parse(text).filter(|it| Name::parse(it.text()).is_ok());
            pattern.ok_or_else(|| {
                Malformed(format!(
                    "must be namespace names, each optionally followed by '*', got {text:?}"
                ))
            })
        };
        match texts.len() {
            0 => Ok(Namespaces::default()),
            1..=SPLIT_PATTERNS_MAX => {
                let patterns = texts.iter().map(|text| pattern(text.as_ref()));
                Ok(Namespaces(disjoint(patterns.collect::<Result<_, _>>()?)))
            }
            count => Err(Malformed(format!(
                "must have at most {SPLIT_PATTERNS_MAX} patterns, got {count}"
            ))),
        }
    }

    pub fn is_all(&self) -> bool {
        self.0 == Pattern::ALL
    }

    pub fn covers(&self, namespace: &Name) -> bool {
        self.0.iter().any(|one| one.covers(namespace.as_str()))
    }

    pub fn patterns(&self) -> &[Pattern] {
        &self.0
    }

    pub fn texts(&self) -> Vec<String> {
        self.0.iter().map(Pattern::to_string).collect()
    }

    fn common(&self, patterns: &[Pattern]) -> Namespaces {
        let common = |own| patterns.iter().filter_map(move |other| other.common(own));
        Namespaces(disjoint(self.0.iter().flat_map(common).collect()))
    }
}

impl fmt::Display for Namespaces {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.texts().join(", "))
    }
}

/// A store serves a namespace that is in `namespaces` and in no split. Persisted as postcard: only append fields.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Ownership {
    pub namespaces: Namespaces,
    /// Oldest first, including those of the stores that this one came from. The first to name a namespace has it.
    pub splits: Vec<Split>,
    /// The number of the last of this store's own successor records that `splits` includes.
    pub last_record: u32,
}

/// Namespaces that have moved to another store. Persisted as postcard: only append fields.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Split {
    /// The cluster id of that store.
    pub successor: String,
    pub namespaces: Namespaces,
    /// The log entry that sealed them, or 0 if this store's history lacks it.
    pub seal_index: u64,
    /// Whether the deletion of any of them has begun, so that the successor can no longer start from this state.
    pub has_deletions: bool,
}

impl Split {
    /// A split that is known only from its successor record.
    pub fn new(successor: String, namespaces: Namespaces) -> Split {
        Split {
            successor,
            namespaces,
            seal_index: 0,
            has_deletions: false,
        }
    }
}

impl Ownership {
    pub fn owns(&self, namespace: &Name) -> bool {
        self.namespaces.covers(namespace) && self.split_of(namespace).is_none()
    }

    pub fn check(&self, namespace: &Name) -> Result<(), Rejection> {
        match self.split_of(namespace) {
            Some(position) => Err(Rejection::NamespaceMoved {
                namespace: namespace.clone(),
                successor: self.splits[position].successor.as_str().into(),
            }),
            None if self.namespaces.covers(namespace) => Ok(()),
            None => Err(Rejection::NamespaceNotServed {
                namespace: namespace.clone(),
            }),
        }
    }

    /// The position of the split that took the namespace.
    pub(crate) fn split_of(&self, namespace: &Name) -> Option<usize> {
        let mut splits = self.splits.iter();
        splits.position(|split| split.namespaces.covers(namespace))
    }

    pub fn split_to(&self, successor: &str) -> Option<&Split> {
        self.splits.iter().find(|it| it.successor == successor)
    }

    /// The splits that name any namespace that the pattern matches.
    pub fn splits_of<'a>(&'a self, pattern: &'a Pattern) -> impl Iterator<Item = &'a Split> {
        let overlaps = |one: &Pattern| one.common(pattern).is_some();
        let splits = self.splits.iter();
        splits.filter(move |split| split.namespaces.0.iter().any(overlaps))
    }

    /// Whether the pattern matches any name that this store owns, in use or not.
    pub fn owns_any(&self, pattern: &Pattern) -> bool {
        let moved = self.splits.iter().flat_map(|split| &split.namespaces.0);
        let has_moved = |part: &Pattern| moved.clone().any(|one| one.covers_all_of(part));
        let mut parts = self.namespaces.0.iter().filter_map(|it| it.common(pattern));
        parts.any(|part| !has_moved(&part))
    }

    /// Adds the split with this record number. A store that was restored under the same cluster id has it already.
    pub fn add(&mut self, record: u32, split: Split) {
        self.last_record = record;
        if self.split_to(&split.successor).is_none() {
            self.splits.push(split);
        }
    }

    /// What the successor of a split owns. Later splits take nothing from it.
    pub(crate) fn of_successor(&self, successor: &str, namespaces: &Namespaces) -> Ownership {
        let namespaces = self.namespaces.common(&namespaces.0);
        let earlier = self.splits.iter();
        let earlier = earlier.take_while(|split| split.successor != successor);
        let overlapping = earlier.filter(|it| !it.namespaces.common(&namespaces.0).0.is_empty());
        Ownership {
            splits: overlapping.cloned().collect(),
            namespaces,
            last_record: 0,
        }
    }
}
