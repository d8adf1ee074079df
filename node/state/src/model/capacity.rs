//! Budgets and quotas. Persisted as postcard: only append variants and fields.

use std::ops::{Index, IndexMut};

use derive_more::Display;
use serde::{Deserialize, Serialize};
use taskstore_proto::v1;

use super::{Malformed, Name, Pattern};
use limits::QUOTA_PATTERNS_MAX;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Display, Serialize, Deserialize)]
pub enum Resource {
    #[display("memory")]
    Memory,
    /// A row's storage charge is its memory charge plus its payload.
    #[display("storage")]
    Storage,
}

impl Resource {
    pub const ALL: [Resource; 2] = [Resource::Memory, Resource::Storage];
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ByResource<T> {
    pub memory: T,
    pub storage: T,
}

impl<T> ByResource<T> {
    pub fn from_fn(mut value: impl FnMut(Resource) -> T) -> ByResource<T> {
        ByResource {
            memory: value(Resource::Memory),
            storage: value(Resource::Storage),
        }
    }
}

impl<T> Index<Resource> for ByResource<T> {
    type Output = T;

    fn index(&self, resource: Resource) -> &T {
        match resource {
            Resource::Memory => &self.memory,
            Resource::Storage => &self.storage,
        }
    }
}

impl<T> IndexMut<Resource> for ByResource<T> {
    fn index_mut(&mut self, resource: Resource) -> &mut T {
        match resource {
            Resource::Memory => &mut self.memory,
            Resource::Storage => &mut self.storage,
        }
    }
}

/// The lowest budget among the voters, and the voter that has it.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Budget {
    pub bytes: u64,
    pub member_id: u64,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct CapacityRow {
    pub budgets: ByResource<Budget>,
    /// What the store held when a budget fell below it, or 0. Only growth beyond this evicts history, so an upgrade or
    /// a restore deletes nothing. It falls with the store's size.
    pub inherited_bytes: ByResource<u64>,
    pub evicted: Evictions,
}

/// What the store gives up when it needs space.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Evicted {
    Tasks,
    Errors,
    Tombstones,
    Progress,
}

impl Evicted {
    pub const ALL: [Evicted; 4] = [
        Evicted::Tasks,
        Evicted::Errors,
        Evicted::Tombstones,
        Evicted::Progress,
    ];

    pub fn as_str(self) -> &'static str {
        match self {
            Evicted::Tasks => "tasks",
            Evicted::Errors => "errors",
            Evicted::Tombstones => "tombstones",
            Evicted::Progress => "progress",
        }
    }
}

/// Counts, indexed by `Evicted`.
pub type Evictions = [u64; Evicted::ALL.len()];

/// Each pattern with its limits in bytes, most specific first.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Quotas(Vec<(Pattern, ByResource<Option<u64>>)>);

impl Quotas {
    /// The error names the invalid field and its constraint.
    pub fn parse(quotas: &[v1::Quota]) -> Result<Quotas, Malformed> {
        let mut all = Vec::new();
        for (index, quota) in quotas.iter().enumerate() {
            let invalid = |what: &str| Malformed(format!("quotas[{index}].namespaces{what}"));
            if quota.namespaces.is_empty() {
                return Err(invalid(" must not be empty"));
            }
            let limits = ByResource {
                memory: Some(quota.memory_bytes).filter(|bytes| *bytes > 0),
                storage: Some(quota.storage_bytes).filter(|bytes| *bytes > 0),
            };
            for (position, text) in quota.namespaces.iter().enumerate() {
                let invalid = |constraint: &str| invalid(&format!("[{position}] {constraint}"));
                let is_name = |it: &Pattern| it.text().is_empty() || Name::parse(it.text()).is_ok();
                let pattern = Pattern::parse(text).filter(is_name);
                let pattern =
                    pattern.ok_or_else(|| invalid("must be a name, with `*` only at the end"))?;
                if all.iter().any(|(earlier, _)| *earlier == pattern) {
                    return Err(invalid("must not repeat an earlier pattern"));
                }
                if all.len() == QUOTA_PATTERNS_MAX {
                    return Err(Malformed(format!(
                        "quotas must have at most {QUOTA_PATTERNS_MAX} patterns"
                    )));
                }
                all.push((pattern, limits));
            }
        }
        // A pattern sorts before all the patterns that it covers.
        all.sort_by(|(one, _), (other, _)| other.cmp(one));
        Ok(Quotas(all))
    }

    pub fn patterns(&self) -> usize {
        self.0.len()
    }

    pub fn of(&self, namespace: &Name) -> ByResource<Option<u64>> {
        let mut all = self.0.iter();
        let found = all.find(|(pattern, _)| pattern.covers(namespace.as_str()));
        found.map_or_else(ByResource::default, |(_, limits)| *limits)
    }
}
