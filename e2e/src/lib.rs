//! Everything that drives the product from outside: a local Kubernetes, images, tests, checks.
//!
//! - `local`: upstream Kubernetes on this machine, four workers as namespaces, an S3 server; the only
//!   module that needs root.
//! - `audit`: what pods asked that Kubernetes' API server for.
//! - `bucket`: that S3 server, as those who keep backups see it.
//! - `cluster`: a Kubernetes to talk to, local or given by a kubeconfig.
//! - `kubernetes`: upstream's binaries for the local one.
//! - `images`: the product's two images, and any other single-binary image.
//! - `artifacts`: images and files of a release, for those who have no sources.
//! - `programs`: the product's own binaries, compiled from this checkout.
//! - `install`: the product on a cluster, by `kubectl apply` or by its charts.
//! - `charts`: both charts, rendered with odd values and read again.
//! - `alerts`: the alerts and dashboards of the chart, by Prometheus' own tool.
//! - `manifest`: the file for `kubectl apply`, made from the charts.
//! - `forward`: the way to pods whose network does not reach to here.
//! - `store`: one TaskStoreCluster there: wait for it, talk to it, kill parts of it.
//! - `metrics`: the numbers of its members.
//! - `page`: the page of a store, in a browser.
//! - `demo`: the main job on real input, for people to watch.
//! - `docs`: the commands on the pages for people, as scripts.
//! - `python`: the Python package, with its tests and its page.
//! - `alone`: the operator alone before a real API server: crashes, and what many clusters cost.
//! - `peers`: the store's speed beside that of Redis.
//! - `stories`: user tests on a cluster, one function each.
//! - `verify`: all checks by name.

pub mod alerts;
pub mod alone;
pub mod artifacts;
pub mod audit;
pub mod binaries;
pub mod bucket;
pub mod cache;
pub mod charts;
pub mod cluster;
pub mod demo;
pub mod docs;
pub mod forward;
pub mod host;
pub mod images;
pub mod install;
pub mod kubernetes;
pub mod local;
pub mod manifest;
pub mod metrics;
pub mod page;
pub mod peers;
pub mod process;
pub mod programs;
pub mod progress;
pub mod python;
pub mod store;
pub mod stories;
pub mod verify;
