//! User stories on a real Kubernetes, each an async function that fails with an error.
//!
//! A story gets a namespace of its own, which enforces the `restricted` pod security standard, on a
//! cluster it may share with others. It waits on events and records figures; the runner repeats,
//! prints p50 and worst of every figure, and shows the namespace when a story failed.

mod accounts;
mod backup;
mod backup_folder;
mod bootstrap;
mod bucket;
mod came_back;
mod certificate;
mod choice;
mod create;
mod cut_off;
mod demo;
mod disk;
mod docs;
mod drains;
mod exposed;
mod fence;
mod figures;
mod foreign;
mod frozen;
mod grow;
mod harness;
mod hibernation;
mod history;
mod in_place;
mod laptop;
mod left_behind;
mod liveness;
mod load;
mod made;
mod operators;
mod paused;
mod plugin;
mod pods;
mod recover;
mod recreate;
mod release;
mod replace;
mod rest;
mod restore;
mod rollout;
mod rotation;
mod runner;
mod scale;
mod sidecar;
mod survivors;
mod table;
mod tidied;
mod token_keys;
mod up;
mod version;
mod zones;

use crate::cluster::{Cluster, Kind};
use crate::local::{self, Found};
use crate::store::KUBECTL_LIMIT;
use futures::future::BoxFuture;
use std::sync::Arc;
use std::time::Duration;

pub use figures::Figures;
pub use runner::{Report, Selection, main, run};
pub use table::all;

/// What a story needs from the machine. A run plays the stories in the order of these variants.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Needs {
    /// Any Kubernetes will do, and others may use it meanwhile.
    AnyCluster,
    /// The local cluster: its images, the processes and disks of its pods, its S3 server. Others may use it meanwhile.
    LocalCluster,
    /// Any Kubernetes will do, but the story runs alone: it cordons and drains whole nodes, or keeps all of the cluster
    /// busy.
    AnyNodes,
    /// The story runs alone on the local cluster, whose nodes fail or whose operator is taken away.
    LocalNodes,
    /// The story looks at the whole local cluster, so it runs alone and after everything of earlier stories is gone.
    QuietCluster,
    /// The story may take the local cluster down. It runs last and alone, and only if this run made the cluster or the
    /// story was asked for by its name.
    WholeMachine,
}

/// What a story is about.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum About {
    /// The local cluster itself.
    Harness,
    /// The product: both charts are installed before it.
    Product,
}

/// A story's name, needs and function.
#[derive(Clone, Copy)]
pub struct Entry {
    pub name: &'static str,
    pub needs: Needs,
    pub about: About,
    pub run: fn(Story) -> BoxFuture<'static, anyhow::Result<()>>,
}

impl Entry {
    fn candidate(&self) -> choice::Candidate {
        choice::Candidate {
            name: self.name,
            is_alone: self.needs.is_alone(),
        }
    }
}

/// Where a story plays.
#[derive(Clone)]
pub struct Story {
    pub cluster: Cluster,
    /// The namespace that is created for this story and removed after it.
    pub namespace: String,
    pub figures: Arc<Figures>,
    /// How long a store at rest is looked at.
    pub at_rest: Duration,
}

impl Story {
    /// kubectl in the story's namespace.
    pub async fn kubectl(&self, arguments: &[&str]) -> anyhow::Result<String> {
        let mut all = vec!["--namespace", &self.namespace];
        all.extend(arguments);
        self.cluster.kubectl(&all).await
    }

    /// Gives a node of the local cluster its power back, and waits until it is Ready.
    pub async fn start_node(&self, node: &local::Node) -> anyhow::Result<()> {
        local::start(node).await?;
        let name = format!("node/{}", node.name);
        let ready = ["wait", "--for=condition=Ready", &name, KUBECTL_LIMIT];
        self.cluster.kubectl(&ready).await.map(drop)
    }

    /// `kubectl apply` of YAML in the story's namespace.
    pub async fn apply(&self, yaml: &str) -> anyhow::Result<String> {
        self.cluster
            .kubectl_feed(&["--namespace", &self.namespace, "apply", "-f", "-"], yaml)
            .await
    }
}

/// Whether a story was chosen by name or came with all others.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Asked {
    ByName,
    WithAll,
}

impl Needs {
    fn is_alone(self) -> bool {
        !matches!(self, Self::AnyCluster | Self::LocalCluster)
    }

    /// Whether stories with these needs may use the local S3 server.
    fn may_use_bucket(self) -> bool {
        !matches!(self, Self::AnyCluster | Self::AnyNodes)
    }

    fn is_quiet(self) -> bool {
        matches!(self, Self::QuietCluster | Self::WholeMachine)
    }

    fn met_by(self, kind: Kind, asked: Asked) -> bool {
        match (self, kind) {
            (Self::AnyCluster | Self::AnyNodes, _)
            | (Self::LocalCluster | Self::LocalNodes | Self::QuietCluster, Kind::Local(_)) => true,
            (_, Kind::Given) => false,
            (Self::WholeMachine, Kind::Local(found)) => {
                found == Found::Made || asked == Asked::ByName
            }
        }
    }
}
