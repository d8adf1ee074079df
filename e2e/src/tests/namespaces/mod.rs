//! TaskStoreNamespace: queues and schedules as a resource.

mod declared;
pub mod operator;
pub mod team;
pub mod validation;
