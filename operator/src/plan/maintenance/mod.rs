//! Routine maintenance that needs no recorded operation: objects, volumes, pods, certificates, fencing, access
//! rules and quotas.

pub mod access;
pub mod ca_rotation;
pub mod endpoints;
pub mod expansion;
pub mod feature_level;
pub mod fence;
pub mod healing;
pub mod hibernation;
pub mod leader_transfer;
pub mod objects;
pub mod pod_update;
mod pvc_metadata;
pub mod quotas;
pub mod resize;
pub mod retirement;
pub mod still_open;
