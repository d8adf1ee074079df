//! Creating, scaling, updating and deleting clusters.

pub mod app_pods;
pub mod create;
pub mod foreign_volume;
pub mod hibernation;
pub mod migration;
pub mod orphan;
pub mod recreate;
pub mod releases;
pub mod rollout;
pub mod scale;
pub mod service;
pub mod sidecar;
pub mod upgrade;
pub mod volume_expansion;
pub mod zones;
