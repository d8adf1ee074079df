//! What a member knows about its own memory and volume, and the budgets that follow from them.

use std::sync::Mutex;

use taskstore_proto::v1;

use crate::lock::lock;
use limits::{memory_budget_bytes, storage_budget_bytes};
use state::State;
use state::model::{ByResource, Resource};
use storage::shared_state::SharedState;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Resources {
    pub memory_limit_bytes: Option<u64>,
    /// The size of the file system.
    pub volume_bytes: u64,
    /// The member's share of a file system that others use too.
    pub granted_bytes: Option<u64>,
    pub log_bytes: u64,
}

impl Resources {
    fn budgets(self, state: &State) -> ByResource<u64> {
        let budget = |volume_bytes| storage_budget_bytes(volume_bytes, self.log_bytes);
        let granted = self.granted_bytes.map_or(u64::MAX, budget);
        // A store that has grown beyond its share keeps its budget until the share leaves it room to grow.
        let has_outgrown = state.total_bytes(Resource::Storage) > granted / 2;
        let current = state.tables().capacity.filter(|_| has_outgrown);
        let kept = current.map_or(0, |row| row.budgets.storage.bytes);
        ByResource {
            memory: memory_budget_bytes(self.memory_limit_bytes),
            storage: budget(self.volume_bytes).min(granted.max(kept)),
        }
    }
}

#[derive(Default)]
pub(crate) struct Capacity {
    /// `None` until the first measurement.
    pub resources: Mutex<Option<Resources>>,
    pub status: Mutex<Option<v1::CapacityStatus>>,
}

impl Capacity {
    pub fn own_budgets(&self, state: &SharedState) -> Option<ByResource<u64>> {
        let resources = (*lock(&self.resources))?;
        Some(state.read(|state| resources.budgets(state)))
    }

    pub fn status(&self) -> Option<v1::CapacityStatus> {
        lock(&self.status).clone()
    }

    pub fn memory_limit_bytes(&self) -> Option<u64> {
        lock(&self.resources).and_then(|resources| resources.memory_limit_bytes)
    }
}

#[cfg(test)]
mod tests {
    use state::model::NewTask;
    use state::testing::{World, task};

    use super::*;

    #[test]
    fn a_store_that_has_outgrown_its_share_of_a_file_system_keeps_its_budget() {
        let resources = Resources {
            memory_limit_bytes: None,
            volume_bytes: 1 << 40,
            granted_bytes: Some(2 << 20),
            log_bytes: 0,
        };
        let mut world = World::new();
        let before = world.state.tables().capacity.unwrap().budgets.storage;
        assert!(resources.budgets(&world.state).storage < 1 << 20);
        let payload = vec![0; 1 << 20].into();
        world
            .create_one(NewTask {
                payload,
                ..task("a")
            })
            .unwrap();
        assert_eq!(resources.budgets(&world.state).storage, before.bytes);
    }
}
