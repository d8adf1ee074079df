//! Reports what the store and its namespaces use of the budgets.

use taskstore_proto::v1;

use crate::data::{Allowance, State, Tier};
use crate::model::{Caller, Evictions, Name, NamespaceId, Resource};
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

    fn listed_namespace(&self, name: &Name, id: NamespaceId) -> Option<v1::ListedNamespace> {
        let account = self.index.accounts.get(Some(id));
        let allowances = self.allowances(name, account);
        let [memory, storage] =
            allowances.filter(|[memory, _]| memory.used_bytes > 0 && self.owns(id))?;
        let describe = |it: &Allowance<'_>| {
            // Creates stop short of the limit, by up to the size of one.
            let create_bytes = (it.limit_bytes / 16).clamp(1, PAYLOAD_BYTES_MAX as u64);
            let shortage = it.shortage(create_bytes as i64, Tier::Producer);
            let shortage = shortage.filter(|it| !it.is_temporary);
            Some(v1::NamespaceUsage {
                used_bytes: it.used_bytes,
                limit_bytes: it.limit_bytes,
                full_message: shortage.map(|it| it.to_string()).unwrap_or_default(),
            })
        };
        Some(v1::ListedNamespace {
            namespace: name.to_string(),
            memory: describe(&memory),
            storage: describe(&storage),
            history_bytes: account.history(),
        })
    }
}
