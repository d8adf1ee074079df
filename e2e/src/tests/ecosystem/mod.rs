//! Follows the manual with the real controllers of other projects. `cargo verify ecosystem` runs these tests.

pub mod app_pods;
mod argo_cd;
pub mod cert_manager;
mod controllers;
mod flux;
pub mod gitops;
pub mod helm;
pub mod hpa;
pub mod keda;
mod manual;
pub mod network_policy;
pub mod prometheus;
mod repository;
pub mod velero;
