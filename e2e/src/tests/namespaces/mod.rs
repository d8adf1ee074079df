//! TaskStoreNamespace: queues and schedules as a resource.

pub mod declared;
pub mod operator;
pub mod team;
pub mod validation;
