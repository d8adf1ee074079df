//! Runs controllers as plain processes on the control plane's network, with cluster DNS and nothing else.

use crate::build::ecosystem::Project;
use crate::cluster::local::layout::{CONTROL, CONTROL_NAME, kubeconfig, namespace_file};
use crate::cluster::store::KUBECTL_TIMEOUT;
use crate::process::program;
use crate::tests::TestContext;
use anyhow::{Context, Result};
use serde_json::json;
use std::ffi::OsStr;
use std::fs;
use std::path::{Path, PathBuf};
use tempfile::TempDir;
use tokio::process::Child;

/// Of each log, after a failure.
const LINES_SHOWN: usize = 25;

pub struct Controllers {
    /// For their own Kubernetes namespace.
    pub home: TestContext,
    running: Vec<(String, Child)>,
    dir: TempDir,
}

impl Controllers {
    /// Runs `body`, and then stops the controllers that it has started.
    pub async fn with(
        test: &TestContext,
        body: impl AsyncFnOnce(&mut Controllers) -> Result<()>,
    ) -> Result<()> {
        let home = test.sibling("tools").await?;
        let (running, dir) = (Vec::new(), tempfile::tempdir()?);
        let resolver = format!("nameserver {CONTROL}\nsearch cluster.local\noptions ndots:5\n");
        fs::write(dir.path().join("resolv.conf"), resolver)?;
        let mut controllers = Controllers { home, running, dir };
        let outcome = body(&mut controllers).await;
        if outcome.is_err() {
            controllers.print_logs();
        }
        // While they run, the controllers remove their finalizers.
        outcome.and(controllers.home.delete_namespace().await)
    }

    pub fn dir(&self) -> &Path {
        self.dir.path()
    }

    /// Applies a project's CRDs, and returns the directory with its programs.
    pub async fn install(&self, project: &Project) -> Result<PathBuf> {
        let built = project.built().await?;
        let crds = format!("--filename={}", built.join("crds").display());
        self.home
            .kubectl(&["apply", "--server-side", "--force-conflicts", &crds])
            .await?;
        self.home.await_crds(&crds).await?;
        Ok(built.join("bin"))
    }

    /// `arguments` are split at white space.
    pub fn start(
        &mut self,
        binary: impl AsRef<Path>,
        arguments: &str,
        environment: &[(&str, &str)],
    ) -> Result<()> {
        self.start_on(CONTROL_NAME, binary, arguments, environment)
    }

    /// Starts a controller in a node's network.
    pub fn start_on(
        &mut self,
        node: &str,
        binary: impl AsRef<Path>,
        arguments: &str,
        environment: &[(&str, &str)],
    ) -> Result<()> {
        let binary = binary.as_ref();
        let name = binary
            .file_name()
            .map(OsStr::to_string_lossy)
            .context("no binary")?;
        let name = format!("{}-{name}.log", self.running.len());
        let log = fs::File::create(self.dir().join(&name))?;
        let network = format!("--net={}", namespace_file(node).display());
        let script = r#"mount --bind resolv.conf /etc/resolv.conf && exec "$@""#;
        let mut command = program(
            "nsenter",
            [&network, "unshare", "--mount", "sh", "-c", script, "sh"],
        );
        command
            .arg(binary)
            .args(arguments.split_whitespace())
            .current_dir(self.dir());
        for variable in std::env::vars().map(|it| it.0).filter(|it| it != "PATH") {
            command.env_remove(variable);
        }
        command
            .env("HOME", self.dir())
            .env("TMPDIR", self.dir())
            .env("KUBECONFIG", kubeconfig());
        command
            .envs(environment.iter().copied())
            .stdout(log.try_clone()?)
            .stderr(log);
        self.running.push((name, command.spawn()?));
        Ok(())
    }

    /// Lets the API server forward an API, named like `v1beta1.metrics.k8s.io`, to a controller's port.
    pub async fn register_api(&self, name: &str, port: u16) -> Result<()> {
        let (version, group) = name.split_once('.').context("no group")?;
        self.home.apply_all(&[
            json!({"apiVersion": "v1", "kind": "Service", "metadata": {"name": "api"}, "spec": {"type": "ExternalName", "externalName": CONTROL}}),
            json!({"apiVersion": "apiregistration.k8s.io/v1", "kind": "APIService", "metadata": {"name": name}, "spec": {
                "group": group, "version": version, "groupPriorityMinimum": 100, "versionPriority": 100,
                "service": {"namespace": self.home.namespace, "name": "api", "port": port}, "insecureSkipTLSVerify": true,
            }}),
        ])
        .await?;
        let wait = [
            "wait",
            "apiservice",
            name,
            "--for=condition=Available",
            KUBECTL_TIMEOUT,
        ];
        self.home.kubectl(&wait).await.map(drop)
    }

    fn print_logs(&self) {
        for (name, _) in &self.running {
            let log = fs::read_to_string(self.dir().join(name)).unwrap_or_default();
            let lines = Vec::from_iter(log.lines());
            let last = &lines[lines.len().saturating_sub(LINES_SHOWN)..];
            eprintln!("--- {name}\n{}", last.join("\n"));
        }
    }
}
