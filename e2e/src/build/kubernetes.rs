//! Upstream Kubernetes binaries for the local cluster. They come from conda-forge if a conda tool is installed, which
//! takes seconds, and are built from source otherwise.

use crate::build::cache::{self, Key};
use crate::build::cargo::harness;
use crate::build::conda;
use crate::build::go::{FAST_BUILD_FLAGS, go, go_version};
use crate::process::output;
use crate::progress::{say, step};
use anyhow::{Context, Result, bail};
use std::fs;
use std::path::{Path, PathBuf};
use tokio::sync::OnceCell;

/// Selects the Kubernetes version. The default is the packaged one, if available.
const CHOICE: &str = "TASKSTORE_KUBERNETES";
const PACKAGED: &str = "1.34";
const BUILT: &str = "1.38";
const BUILT_EXACTLY: &str = "v1.38.0";

const PACKAGES: [&str; 6] = [
    "kubernetes-server=1.34.3",
    "kubernetes-node=1.34.3",
    "kubernetes-client=1.34.3",
    "kubernetes-helm=4.2.0",
    "coredns=1.8.4",
    "etcd=3.4.16",
];

/// When built from source, these are links to one multi-call binary.
pub const COMPONENTS: [&str; 7] = [
    "etcd",
    "kube-apiserver",
    "kube-controller-manager",
    "kube-scheduler",
    "kube-proxy",
    "kubelet",
    "kubectl",
];

#[derive(Clone, Debug)]
pub struct Kubernetes {
    /// Holds each of `COMPONENTS` under its name.
    pub components: PathBuf,
    pub coredns: PathBuf,
}

/// Returns all binaries of a cluster. Building them takes about 8 minutes on 2 cores, once.
pub async fn programs() -> Result<Kubernetes> {
    let components = components().await?;
    let coredns = match packages().await {
        Some(dir) => dir.join("coredns"),
        None => {
            let sources = harness().join("kubernetes/coredns");
            let built = build("coredns", &sources, "", "about a minute");
            built.await?.join("coredns")
        }
    };
    Ok(Kubernetes {
        components,
        coredns,
    })
}

pub async fn components() -> Result<PathBuf> {
    let chosen = std::env::var(CHOICE).ok();
    match chosen.as_deref() {
        None | Some(PACKAGED | BUILT) => {}
        Some(other) => bail!("{CHOICE} must be {PACKAGED} or {BUILT}, not {other:?}"),
    }
    if chosen.as_deref() != Some(BUILT) {
        if let Some(dir) = packages().await {
            return Ok(dir);
        }
        if chosen.is_some() {
            let tools = conda::TOOLS.join(", ");
            bail!("Kubernetes {PACKAGED} comes from conda-forge, which requires one of {tools}");
        }
    }
    let set = |name: &str, value: &str| format!("-X k8s.io/component-base/version.{name}={value}");
    let (major, minor) = BUILT.split_once('.').context("a version has a dot")?;
    let flags = [
        set("gitVersion", BUILT_EXACTLY),
        set("gitMajor", major),
        set("gitMinor", minor),
    ];
    let sources = harness().join("kubernetes");
    build("kubernetes", &sources, &flags.join(" "), "about 6 minutes").await
}

/// Returns the directory with conda-forge's binaries, or `None` if they are unavailable.
pub async fn packages() -> Option<PathBuf> {
    static DIR: OnceCell<Option<PathBuf>> = OnceCell::const_new();
    let dir = DIR.get_or_init(async || {
        let tool = conda::tool()?;
        let key = PACKAGES
            .iter()
            .fold(Key::default(), |key, name| key.text(name));
        let fetched = cache::entry("conda", "kubernetes", &key, async |fresh| {
            let title = format!("Fetch Kubernetes {PACKAGED} with {tool} (once)");
            step(&title, fetch(&fresh)).await
        });
        match fetched.await {
            Ok(dir) => Some(dir),
            Err(error) => {
                say(&format!(
                    "cannot fetch Kubernetes from conda-forge: {error:#}"
                ));
                None
            }
        }
    });
    dir.await.clone()
}

async fn fetch(dir: &Path) -> Result<()> {
    let whole = dir.join("environment");
    let programs = conda::install(&whole, &PACKAGES).await?;
    for program in fs::read_dir(programs)? {
        let program = program?;
        fs::rename(program.path(), dir.join(program.file_name()))?;
    }
    Ok(fs::remove_dir_all(whole)?)
}

/// Builds a Go module, and links the component names to it.
async fn build(name: &str, dir: &Path, flags: &str, duration: &str) -> Result<PathBuf> {
    let mut key = Key::default()
        .text(&go_version().await?)
        .text(FAST_BUILD_FLAGS)
        .text(flags);
    for file in ["main.go", "go.mod", "go.sum"] {
        key = key.file(&dir.join(file))?;
    }
    cache::entry("go", name, &key, async |fresh| {
        let flags = format!("-ldflags=-s -w {flags}");
        let mut go = go([
            "build",
            "-trimpath",
            "-buildvcs=false",
            FAST_BUILD_FLAGS,
            &flags,
            "-o",
        ]);
        go.arg(fresh.join(name)).current_dir(dir);
        step(&format!("Build {name} (once, {duration})"), output(&mut go)).await?;
        if name == "kubernetes" {
            for component in COMPONENTS {
                std::os::unix::fs::symlink(name, fresh.join(component))?;
            }
        }
        Ok(())
    })
    .await
}
