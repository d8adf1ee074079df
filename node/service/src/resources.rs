//! What a member knows about its own memory and volume, and the budgets that follow from them.

use std::sync::Mutex;

use taskstore_proto::v1;

use crate::lock::lock;
use limits::{memory_budget_bytes, storage_budget_bytes};
use state::model::ByResource;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Resources {
    pub memory_limit_bytes: Option<u64>,
    pub volume_bytes: u64,
    pub log_bytes: u64,
}

impl Resources {
    fn budgets(self) -> ByResource<u64> {
        ByResource {
            memory: memory_budget_bytes(self.memory_limit_bytes),
            storage: storage_budget_bytes(self.volume_bytes, self.log_bytes),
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
    pub fn own_budgets(&self) -> Option<ByResource<u64>> {
        lock(&self.resources).map(Resources::budgets)
    }

    pub fn status(&self) -> Option<v1::CapacityStatus> {
        lock(&self.status).clone()
    }

    pub fn memory_limit_bytes(&self) -> Option<u64> {
        lock(&self.resources).and_then(|resources| resources.memory_limit_bytes)
    }
}
