//! Stores the access rules.

use std::sync::Arc;

use super::state::State;
use crate::model::{AccessRow, Caller, Denial, Permission, Scope};

impl State {
    /// The rules of the store. Without them everybody may do everything.
    pub fn access(&self) -> Option<&Arc<AccessRow>> {
        self.tables.access.as_ref()
    }

    pub(crate) fn set_access(&mut self, row: Option<AccessRow>) {
        let now_ms = self.wall_time_ms();
        let before = self.tables.access.as_deref();
        let row = row.map(|row| match before {
            Some(before) => row.after(before, now_ms),
            None => row,
        });
        if row.as_ref() != before {
            self.tables.access = row.map(Arc::new);
        }
    }

    /// Forgets who may do what, for a store that begins with a backup: nobody may do anything until somebody sets
    /// rules again. An open store stays open.
    pub fn reset_access(&mut self) {
        if self.tables.access.is_some() {
            self.deny_all();
        }
    }

    /// Lets nobody do anything until somebody sets rules.
    pub fn deny_all(&mut self) {
        self.tables.access = Some(Arc::default());
    }

    /// Returns the denial if the store has rules, and none of them gives the caller this right.
    pub(crate) fn check_permission(
        &self,
        caller: &Caller,
        right: Permission,
        scope: Scope,
    ) -> Result<(), Box<Denial>> {
        match self.access() {
            Some(row) => row.access.check(caller, right, scope),
            None => Ok(()),
        }
    }
}
