//! The operator's library. Each reconcile pass observes a cluster, plans, applies the plan and reports
//! status.
//!
//! ```text
//!  API server ──watches──▶ observe ─┐            now              ┌─▶ creates, patches, deletes
//!                                   ├─▶ world ─▶ jobs ─▶ actions ─▶ apply
//!  members ──status streams──▶ clients           └─▶ status ─▶    └─▶ admin calls
//!
//!  world      plain data: the cluster as a pass sees it. It imports nothing but `crds`
//!  resources  cluster and world ─▶ Kubernetes objects
//!  actions    what can be done, each with its data, its words and why it is safe
//!  jobs       world ─▶ actions: a folder for each job, and the phases in order
//!  status     world and plan ─▶ what the cluster's status says
//! ```
//!
//! These five are pure: no async, no clock, no randomness, no client. Imports run one way in every folder:
//! `cargo verify imports` checks it. `plugin` is `kubectl taskstore`: it reuses `observe` and `jobs`, and writes only
//! `spec.restartedAt`.
//!
//! Invariants: O1 plan is pure and total. O2 all progress is visible in Kubernetes or in Raft. O3 one
//! disruptive action at a time; the operator never takes the live voters below quorum, except for one
//! replica, hibernation, deletion, a restore in place and an acknowledged recovery. O4 a member whose state
//! is unknown is not treated as dead. O5 data is deleted only on the user's explicit request. O6 every wait
//! has a named reason in status. O7 a cluster at rest causes no writes. O8 the desired size comes from the
//! spec alone. O9 reconcile never sleeps; it returns with `wake_at`.

pub mod actions;
pub mod apply;
pub mod authorities;
mod backoff;
pub mod by_cluster;
pub mod certificates;
pub mod clients;
pub mod context;
pub mod controller;
pub mod error;
pub mod events;
#[cfg(test)]
mod fixtures;
pub mod jobs;
pub mod leadership;
pub mod listening;
pub mod metrics;
pub mod observe;
pub mod orphans;
pub mod plugin;
pub mod reconcile;
pub mod resources;
pub mod restores;
mod rows;
pub mod server;
pub mod status;
pub mod world;
