//! `kubectl taskstore`: inspects and operates one cluster with the caller's permissions.
//!
//! ```text
//!  status ──────▶ the cluster's status
//!     └─ lag ───▶ admin ──port-forward, mutual TLS──▶ members
//!  plan ────────▶ snapshot ▶ the operator's own observe and plan
//!  switchover ──▶ admin ▶ TransferLeader on the leader
//!  run, ui ─────▶ tunnel ──port-forward, TLS──▶ the client port of a member
//!  restart ─────▶ spec.restartedAt
//!  rollout ─────▶ status.release, or the last working template ▶ spec.template
//!  report ──────▶ objects, events, logs, status and plan ▶ redact ▶ archive
//! ```
//!
//! The members' admin port accepts only the operator, so `admin` issues an operator certificate in memory, using the
//! key in the CA Secret. That needs permission to read the Secret, which gives full control over the members, and to
//! port-forward. Only `switchover`, `restart` and `rollout undo` change the cluster.

pub mod admin;
pub mod connect;
pub mod plan;
pub mod report;
pub mod restart;
pub mod rollout;
pub mod snapshot;
pub mod status;
pub mod switchover;
mod tunnel;

use anyhow::{Context as _, Result};
use crds::TaskStoreCluster;
use kube::{Api, Client};

use crate::clients::objects::Namespaced;
use crate::world::{cluster_name, namespace};

pub struct Session {
    pub client: Client,
    pub cluster: TaskStoreCluster,
}

impl Session {
    pub async fn open(client: Client, namespace: &str, name: &str) -> Result<Self> {
        let clusters: Api<TaskStoreCluster> = Api::namespaced(client.clone(), namespace);
        let cluster = clusters
            .get(name)
            .await
            .with_context(|| format!("get TaskStoreCluster {name} in namespace {namespace}"))?;
        Ok(Self { client, cluster })
    }

    pub fn name(&self) -> &str {
        cluster_name(&self.cluster)
    }

    pub fn namespace(&self) -> &str {
        namespace(&self.cluster)
    }

    pub fn full_name(&self) -> String {
        format!("{}/{}", self.namespace(), self.name())
    }

    pub fn api<K: Namespaced>(&self) -> Api<K> {
        Api::namespaced(self.client.clone(), self.namespace())
    }
}

fn table<const N: usize>(header: [&str; N], rows: impl Iterator<Item = [String; N]>) -> String {
    let rows = Vec::from_iter([header.map(str::to_owned)].into_iter().chain(rows));
    let width = |column: usize| rows.iter().map(|row| row[column].chars().count()).max();
    let line = |row: &[String; N]| {
        let cells = (0..N).map(|at| format!("{:<1$}  ", row[at], width(at).unwrap_or(0)));
        format!("{}\n", String::from_iter(cells).trim_end())
    };
    rows.iter().map(line).collect()
}
