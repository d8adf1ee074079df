//! What a split does to both stores: each rejects the other's namespaces, and deletes its copy of them.

use super::Command;
use crate::data::State;
use crate::legacy::LegacyCreate;
use crate::model::{Feature, Name, NamespaceId, Namespaces, Ownership, Rejection, Split};

impl Command {
    /// Fails if the store serves none of the command's namespaces. Settles and ticks are also checked one by one.
    pub fn check_owner(&self, ownership: &Ownership) -> Result<(), Rejection> {
        let namespace = match self {
            Command::Create(LegacyCreate { namespace, .. }) => namespace,
            Command::CreateUnique(create)
            | Command::CreateLinked(create)
            | Command::CreateTasks(create) => &create.namespace,
            Command::Claim(claim) => &claim.namespace,
            Command::Extend(extend) | Command::Report(extend, _) => &extend.lease.namespace,
            Command::Act(act) => &act.namespace,
            Command::Write(write) => &write.namespace,
            Command::ConfigureQueue(set) => &set.namespace,
            Command::Schedule(change) if let Some((namespace, _)) = change.target() => namespace,
            Command::Settle(settles) => {
                let namespaces = settles.iter().map(|settle| &settle.lease.namespace);
                return any_owned(namespaces.map(|namespace| ownership.check(namespace)));
            }
            Command::WithCaller(inner) => return inner.command.check_owner(ownership),
            Command::Tick
            | Command::ReserveMembers(_)
            | Command::SetLevel(_)
            | Command::SetAccess(_)
            | Command::SetTakeover(_)
            | Command::Drain(_)
            | Command::DeleteNamespace(_)
            | Command::Evict(_)
            | Command::SetBudgets(_)
            | Command::SetQuotas(_)
            | Command::LosePayloads(_)
            | Command::Schedule(_) => {
                return Ok(());
            }
        };
        ownership.check(namespace)
    }
}

/// Rejects a batch only if every item is rejected, so that its client tries another store.
pub fn any_owned(mut items: impl Iterator<Item = Result<(), Rejection>>) -> Result<(), Rejection> {
    let first = items.next().unwrap_or(Ok(()));
    first.or_else(|rejection| items.find(Result::is_ok).unwrap_or(Err(rejection)))
}

impl State {
    /// Gives up namespaces for good. A restored state may predate both the split and its feature level.
    pub fn add_split(&mut self, record: u32, split: Split) {
        self.raise_feature_level(Feature::Takeover.level());
        let mut row = self.ownership_or_all();
        row.add(record, split);
        self.set_ownership(row);
    }

    /// For a new store that starts from another's state: it serves the same namespaces, but has no successor records.
    pub fn reset_successor_records(&mut self) {
        if self.ownership().is_some() {
            self.set_ownership(Ownership {
                last_record: 0,
                ..self.ownership_or_all()
            });
        }
    }

    /// For a restore to the entry that sealed a split: serves its namespaces again. That entry may also hold their last
    /// writes, so the state before it is not enough.
    pub fn undo_split_at(&mut self, index: u64) {
        let mut row = self.ownership_or_all();
        let is_own = row.last_record > 0;
        let undone = row.splits.pop_if(|it| is_own && it.seal_index == index);
        if undone.is_some() {
            self.set_ownership(row);
        }
    }

    /// For the promoted standby of a split: deletes all that it does not take over. Reports no payload effects.
    pub fn keep_only(&mut self, successor: &str, namespaces: &Namespaces) {
        self.set_ownership(self.ownership_or_all().of_successor(successor, namespaces));
        self.drop_foreign_writes();
        let all = self.tables.namespaces.keys().copied();
        let others: Vec<NamespaceId> = all.filter(|id| !self.owns(*id)).collect();
        for id in others {
            let mut is_gone = false;
            while !is_gone {
                is_gone = self.delete_namespace_rows(id, self.limits.tick_items_max);
                self.effects.clear();
                self.newly_finished.clear();
            }
        }
    }

    /// Returns whether nothing is left.
    pub(crate) fn delete_namespace(&mut self, namespace: Name) -> Result<bool, Rejection> {
        let mut row = self.ownership_or_all();
        let Some(position) = row.split_of(&namespace) else {
            return Err(Rejection::NamespaceNotMoved { namespace });
        };
        let Some(id) = self.index.namespace(&namespace) else {
            return Ok(true);
        };
        if !std::mem::replace(&mut row.splits[position].has_deletions, true) {
            self.set_ownership(row);
        }
        Ok(self.delete_namespace_rows(id, self.limits.tick_items_max))
    }
}
