//! Stores the access rules.

use std::sync::Arc;

use super::state::State;
use crate::model::{AccessRow, Caller, Denial, Permission, Scope};

impl State {
    /// `None` disables authorization.
    pub fn access(&self) -> Option<&Arc<AccessRow>> {
        self.tables.access.as_ref()
    }

    pub(crate) fn set_access(&mut self, row: Option<AccessRow>) {
        self.tables.awaits_access = false;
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

    /// For a store restored from a backup: denies all access until new rules are set. If authorization was disabled, it
    /// stays disabled.
    pub fn reset_access(&mut self) {
        if self.tables.access.is_some() {
            self.deny_all();
        }
    }

    /// Denies all access until new rules are set.
    pub fn deny_all(&mut self) {
        self.tables.access = Some(Arc::default());
    }

    /// For a promoted standby that denies all access: tells clients to retry until the rules are set, because they give
    /// up when they are denied.
    pub fn await_access(&mut self) {
        self.tables.awaits_access = self.tables.access.is_some();
    }

    /// Always passes if authorization is disabled.
    pub(crate) fn check_permission(
        &self,
        caller: &Caller,
        permission: Permission,
        scope: Scope,
    ) -> Result<(), Box<Denial>> {
        match self.access() {
            Some(row) => row.access.check(caller, permission, scope),
            None => Ok(()),
        }
    }
}
