//! Sets the budgets. Every member applies the same ones, whatever its own memory limit and volume.

use crate::data::State;
use crate::model::{Budget, ByResource, Resource};

impl State {
    pub(crate) fn set_budgets(&mut self, budgets: ByResource<Budget>) {
        let before = self.tables.capacity;
        let mut row = before.unwrap_or_default();
        for resource in Resource::ALL {
            if before.is_none_or(|row| budgets[resource].bytes < row.budgets[resource].bytes) {
                row.inherited_bytes[resource] = self.total_bytes(resource);
            }
        }
        row.budgets = budgets;
        self.set_capacity(row);
    }
}
