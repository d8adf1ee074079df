//! Tests the operator against a model of Kubernetes and Raft (`world`). All tests are one binary, so that the model is
//! compiled once.

mod apply;
mod backups;
mod care;
mod claims;
mod controller;
mod convergence;
mod crash_plans;
mod drains;
mod gitops;
mod in_place;
mod listening;
mod placement;
mod plan;
mod plugin;
mod quota;
mod recovery;
mod restores;
mod scenarios;
mod sidecar;
mod sidecar_effects;
mod silence;
mod spec_changes;
mod stale_views;
mod stories;
mod streams;
mod wakes;
mod world;

/// The tests copy and drop worlds all the time: the default allocator took a sixth of their time.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;
