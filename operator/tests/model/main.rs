//! Tests the operator against a model of Kubernetes and Raft (`world`). All tests are one binary, so that the model is
//! compiled once.

mod api_timeouts;
mod app_pods;
mod apply;
mod autoscaling;
mod backups;
mod capacity;
mod cases;
mod catch_up;
mod controller;
mod convergence;
mod crash_plans;
mod default_access;
mod divergence;
mod drains;
mod first_reports;
mod from_pvcs;
mod gitops;
mod health;
mod hung_disks;
mod in_place;
mod jitter;
mod low_levels;
mod migration;
mod operator_upgrade;
mod placement;
mod plan;
mod plugin;
mod predecessors;
mod quota;
mod reconcile;
mod recovery;
mod releases;
mod replay_crashes;
mod report;
mod requeues;
mod restores;
mod scenarios;
mod sick_members;
mod sidecar;
mod sidecar_effects;
mod spec_changes;
mod split;
mod stale_views;
mod standby;
mod streams;
mod upgrades;
mod world;
mod zones;

/// The tests copy and drop worlds all the time: the default allocator took a sixth of their time.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;
