//! Routine maintenance that needs no recorded operation: objects, volumes, pods, certificates, fencing and access
//! rules.

pub mod access;
pub mod correct;
pub mod departure;
pub mod fence;
pub mod growth;
pub mod healing;
pub mod hibernation;
pub mod level;
pub mod objects;
pub mod retirement;
pub mod rotation;
