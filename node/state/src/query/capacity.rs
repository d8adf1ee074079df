//! Reports what the store and its namespaces use of the budgets.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use taskstore_proto::v1;

use crate::data::{Allowance, State, Tier};
use crate::model::{Caller, Evictions, Name, NamespaceId, Resource, Shortage};
use limits::{PAGE_SIZE_MAX, PAYLOAD_BYTES_MAX};

impl State {
    /// The charges of all rows, including history. They are the same on every member, and unlike resident memory they
    /// fall as soon as rows are deleted.
    pub fn total_bytes(&self, resource: Resource) -> u64 {
        let total = &self.index.accounts.total;
        total.used(resource) + total.history()
    }

    /// `None` while the store has no budgets. The caller fills in which namespaces are full.
    pub fn capacity_status(&self) -> Option<v1::CapacityStatus> {
        let (row, total) = (self.tables.capacity?, &self.index.accounts.total);
        let [memory, storage] = Resource::ALL.map(|resource| {
            Some(v1::BudgetStatus {
                budget_bytes: row.budgets[resource].bytes,
                member_id: row.budgets[resource].member_id,
                used_bytes: total.used(resource),
            })
        });
        Some(v1::CapacityStatus {
            memory,
            storage,
            history_bytes: total.history(),
            quota_patterns: self.tables.quotas.patterns() as u32,
            ..v1::CapacityStatus::default()
        })
    }

    /// What each namespace has lost since this state was loaded. Tombstones have no namespace.
    pub fn evictions(&self) -> impl Iterator<Item = (Option<Name>, Evictions)> {
        let name = |id: &NamespaceId| self.tables.namespaces.get(id).cloned();
        let all = self.evictions.iter();
        all.map(move |(id, counts)| (id.as_ref().and_then(name), *counts))
    }

    /// Lists the namespaces in which the caller may read something, and returns where the next page starts. Those that
    /// use nothing or have moved are omitted, so a page may be short.
    pub fn list_namespaces(
        &self,
        caller: Option<&Caller>,
        from: &str,
        size: usize,
    ) -> (Vec<v1::ListedNamespace>, Option<Name>) {
        let mut all = self.namespaces_for(caller, from);
        let page = all.by_ref().take(size.clamp(1, PAGE_SIZE_MAX));
        let page = page.filter_map(|(name, id)| self.listed_namespace(name, id));
        (page.collect(), all.next().map(|(name, _)| name.clone()))
    }

    /// Adds a page of namespaces to the survey, and returns where the next one starts.
    pub fn survey_namespaces(&self, survey: &mut Survey, from: &str) -> Option<Name> {
        let mut all = self.index.namespaces_from(from);
        for (name, id) in all.by_ref().take(PAGE_SIZE_MAX) {
            if let Some(allowances) = self.listed_allowances(name, id) {
                survey.add(name, &allowances);
            }
        }
        all.next().map(|(name, _)| name.clone())
    }

    /// The survey's fullest namespaces as they are now, the fullest first.
    pub fn fullest_namespaces(&self, survey: &Survey) -> Vec<v1::ListedNamespace> {
        let listed = |(_, name): &Rank| self.listed_namespace(name, self.index.namespace(name)?);
        survey.fullest.iter().filter_map(listed).collect()
    }

    fn listed_allowances<'a>(
        &'a self,
        name: &'a Name,
        id: NamespaceId,
    ) -> Option<[Allowance<'a>; 2]> {
        let allowances = self.allowances(name, self.index.accounts.get(Some(id)));
        allowances.filter(|[memory, _]| memory.used_bytes > 0 && self.owns(id))
    }

    fn listed_namespace(&self, name: &Name, id: NamespaceId) -> Option<v1::ListedNamespace> {
        let [memory, storage] = self.listed_allowances(name, id)?.map(|it| {
            Some(v1::NamespaceUsage {
                used_bytes: it.used_bytes,
                limit_bytes: it.limit_bytes,
                full_message: fullness(&it).map(|it| it.to_string()).unwrap_or_default(),
            })
        });
        Some(v1::ListedNamespace {
            namespace: name.to_string(),
            memory,
            storage,
            history_bytes: self.index.accounts.get(Some(id)).history(),
        })
    }
}

/// Why the namespace rejects creates, if it does for longer than a moment.
fn fullness(allowance: &Allowance<'_>) -> Option<Box<Shortage>> {
    // Creates stop short of the limit, by up to the size of one.
    let create_bytes = (allowance.limit_bytes / 16).clamp(1, PAYLOAD_BYTES_MAX as u64);
    let shortage = allowance.shortage(create_bytes as i64, Tier::Producer);
    shortage.filter(|it| !it.is_temporary)
}

/// The used permille of a namespace's tighter limit, and its name. The fullest sorts first.
type Rank = (Reverse<u64>, Name);

/// Finds the full namespaces and the fullest ones. Its size does not depend on their number.
#[derive(Debug, Default)]
pub struct Survey {
    pub full_namespaces: u32,
    pub is_memory_full: bool,
    /// That of the fullest namespace that is full.
    shortage: Option<(u64, Box<Shortage>)>,
    fullest: BTreeSet<Rank>,
    fullest_max: usize,
}

impl Survey {
    pub fn of_fullest(fullest_max: usize) -> Survey {
        Survey {
            fullest_max,
            ..Survey::default()
        }
    }

    pub fn shortage(&self) -> Option<&Shortage> {
        self.shortage.as_ref().map(|(_, shortage)| &**shortage)
    }

    /// Namespaces come in the order of their names, so the first of equally full ones wins.
    fn add(&mut self, name: &Name, [memory, storage]: &[Allowance<'_>; 2]) {
        let permille = |it: &Allowance<'_>| it.used_bytes * 1_000 / it.limit_bytes.max(1);
        let permille = permille(memory).max(permille(storage));
        let of_memory = fullness(memory);
        self.is_memory_full |= of_memory.is_some();
        if let Some(shortage) = of_memory.or_else(|| fullness(storage)) {
            self.full_namespaces += 1;
            if self
                .shortage
                .as_ref()
                .is_none_or(|(highest, _)| permille > *highest)
            {
                self.shortage = Some((permille, shortage));
            }
        }
        let is_fuller = |(Reverse(lowest), _): &Rank| permille > *lowest;
        if self.fullest.len() < self.fullest_max {
            self.fullest.insert((Reverse(permille), name.clone()));
        } else if self.fullest.last().is_some_and(is_fuller) {
            self.fullest.pop_last();
            self.fullest.insert((Reverse(permille), name.clone()));
        }
    }
}
