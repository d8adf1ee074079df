//! The Kubernetes cluster under test: the [`local`] one, or any that a kubeconfig points to. Node faults and image
//! loading work only on the local one.

pub mod audit;
pub mod bucket;
mod credentials;
pub mod install;
pub mod local;
pub mod metrics;
pub mod port_forward;
pub mod store;

use crate::build::{kubernetes, tools};
use crate::process::{feed, find, output, program};
use anyhow::{Context, Result, bail};
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};
use tempfile::TempDir;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// The cluster on this machine, whose nodes may be killed. The run that created it may also delete it.
    Local(local::Startup),
    /// The user's cluster, in which the harness only adds and removes its own objects.
    External,
}

#[derive(Clone, Debug)]
pub struct Cluster {
    pub kind: Kind,
    pub kubeconfig: PathBuf,
    kubectl: PathBuf,
    /// Has a copy of each store's token, for clients that outlive the handle to their store.
    tokens: Arc<OnceLock<TempDir>>,
}

impl Cluster {
    /// Connects to the kubeconfig's cluster, or else to the local one, starting it if necessary.
    pub async fn open(kubeconfig: Option<&Path>) -> Result<Self> {
        let Some(path) = kubeconfig else {
            return Ok(Self::local(local::up().await?));
        };
        let kubeconfig = std::path::absolute(path)?;
        anyhow::ensure!(
            kubeconfig.is_file(),
            "there is no kubeconfig at {}",
            kubeconfig.display()
        );
        // Prefer the user's kubectl: it matches their cluster and needs no build.
        let kubectl = match find("kubectl") {
            Some(file) => file,
            None => kubernetes::components().await?.join("kubectl"),
        };
        Ok(Self {
            kind: Kind::External,
            kubeconfig,
            kubectl,
            tokens: Arc::default(),
        })
    }

    pub fn local(startup: local::Startup) -> Self {
        Self {
            kind: Kind::Local(startup),
            kubeconfig: local::layout::kubeconfig(),
            kubectl: local::layout::state().join("bin/kubectl"),
            tokens: Arc::default(),
        }
    }

    pub async fn kubectl(&self, arguments: &[&str]) -> Result<String> {
        output(&mut self.kubectl_command(arguments)).await
    }

    /// Runs kubectl with text on its standard input: `-f -`.
    pub async fn kubectl_feed(&self, arguments: &[&str], input: &str) -> Result<String> {
        feed(&mut self.command(&self.kubectl, arguments), input).await
    }

    /// Returns a kubectl command that the caller starts itself, to run it in the background.
    pub fn kubectl_command(&self, arguments: &[&str]) -> tokio::process::Command {
        self.command(&self.kubectl, arguments)
    }

    /// Runs Helm and returns its output. Prefers the user's Helm on an external cluster.
    pub async fn helm(&self, arguments: &[&str]) -> Result<String> {
        let own = find("helm").filter(|_| self.kind == Kind::External);
        let helm = match own {
            Some(file) => file,
            None => tools::helm().await?,
        };
        output(&mut self.command(&helm, arguments)).await
    }

    pub async fn client(&self) -> Result<kube::Client> {
        Ok(kube::Client::try_from(config(&self.kubeconfig).await?)?)
    }

    /// The default client retries on 429, which would hide a rejected eviction.
    pub async fn client_without_retries(&self) -> Result<kube::Client> {
        let mut config = config(&self.kubeconfig).await?;
        config.default_retry = false;
        Ok(kube::Client::try_from(config)?)
    }

    pub async fn load(&self, archive: &Path) -> Result<()> {
        match self.kind {
            Kind::Local(_) => local::load(archive).await,
            Kind::External => {
                bail!("cannot load images into an external cluster: push them to its registry")
            }
        }
    }

    fn command(&self, binary: &Path, arguments: &[&str]) -> tokio::process::Command {
        let mut command = program(binary, arguments);
        command.env("KUBECONFIG", &self.kubeconfig);
        command
    }
}

pub async fn config(kubeconfig: &Path) -> Result<kube::Config> {
    taskstore_api::tls::install_crypto_provider();
    let config = kube::config::Kubeconfig::read_from(kubeconfig)?;
    let options = kube::config::KubeConfigOptions::default();
    kube::Config::from_custom_kubeconfig(config, &options)
        .await
        .context("read the kubeconfig")
}
