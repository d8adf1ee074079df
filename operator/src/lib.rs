//! The Kubernetes operator for TaskStore, and the `kubectl taskstore` plugin. `controller` watches objects and calls
//! `reconcile` for each cluster that changed:
//!
//! ```text
//!  spec ──admission──▶ accepted spec ─┐
//!  API server ──watches──▶ observe ───┼─▶ world ─▶ plan ─▶ actions ─▶ apply ─▶ API server, members
//!  members ──streams──▶ clients ──────┘             └────▶ status
//!
//!  world      the observed state of one cluster, as plain data
//!  resources  renders pods, PVCs, Services, Secrets and the PodDisruptionBudget (PDB)
//!  plan       decides what to do next: scaling, failover, rollouts, backups, restores
//!  actions    what the operator can do, each with its Event text and why it is safe
//!  status     computes the cluster's status and conditions
//! ```
//!
//! These five modules are pure: no async, clock, randomness or client. Imports run one way in every directory. Both
//! rules are checked by `cargo verify imports`.
//!
//! Invariants:
//!
//! - O1: `plan` is pure and total.
//! - O2: all progress is stored in Kubernetes or in Raft.
//! - O3: one disruptive action at a time. The operator never breaks the quorum, except for a single replica,
//!   hibernation, deletion, an in-place restore and an acknowledged recovery.
//! - O4: a member in an unknown state is not treated as dead.
//! - O5: data is deleted only on the user's explicit request.
//! - O6: every wait has a reason in status.
//! - O7: a settled cluster causes no writes.
//! - O8: the desired size comes only from the spec.
//! - O9: a reconcile never sleeps; it requeues with `wake_at`.

pub mod actions;
pub mod admission;
pub mod apply;
pub mod authorities;
mod backoff;
pub mod by_cluster;
pub mod certificates;
pub mod clients;
mod clock;
pub mod context;
pub mod controller;
mod described_enum;
pub mod error;
pub mod events;
mod finalizer;
pub mod first_reports;
#[cfg(test)]
mod fixtures;
mod lanes;
pub mod leadership;
pub mod metrics;
pub mod namespaces;
mod node_events;
pub mod observe;
pub mod orphans;
pub mod plan;
pub mod plugin;
pub mod reconcile;
pub mod resources;
pub mod restores;
pub mod server;
pub mod status;
pub mod world;
