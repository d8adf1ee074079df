//! Writes the files that the cluster's daemons read, from the templates in `config/` with this cluster's names
//! and addresses.

use super::cgroups;
use super::layout::{
    CONTROL, CONTROL_NAME, PAUSE_IMAGE, PODS, REGISTRY, S3, S3_BUCKET, S3_NAME, S3_NAMESPACE,
    S3_PORT, WORKERS, Worker, home, pki, state,
};
use crate::build::kubernetes::{COMPONENTS, Kubernetes};
use anyhow::{Context, Result};
use std::fs;
use std::path::Path;

pub fn objects() -> String {
    let s3 = include_str!("config/s3.yaml")
        .replace("@NAME@", S3_NAME)
        .replace("@NAMESPACE@", S3_NAMESPACE)
        .replace("@ADDRESS@", S3)
        .replace("@BUCKET@", S3_BUCKET)
        .replace("@PORT@", &S3_PORT.to_string());
    format!("{}---\n{s3}", include_str!("config/cluster.yaml"))
}

/// Creates the directories, scripts and binaries that all nodes share.
pub fn create(binaries: &Kubernetes) -> Result<()> {
    let scripts = state().join("config");
    fs::create_dir_all(&scripts)?;
    for (name, text) in [
        ("supervise.sh", include_str!("config/supervise.sh")),
        ("worker.sh", include_str!("config/worker.sh")),
        ("control.sh", include_str!("config/control.sh")),
        ("s3.sh", include_str!("config/s3.sh")),
        ("audit.yaml", include_str!("config/audit.yaml")),
    ] {
        fs::write(scripts.join(name), text)?;
    }

    let bin = state().join("bin");
    fs::create_dir_all(&bin)?;
    for component in COMPONENTS {
        // Resolve symlinks, which would dangle from the new location.
        let binary = fs::canonicalize(binaries.components.join(component))?;
        install_binary(&binary, &bin.join(component))?;
    }
    install_binary(&binaries.coredns, &bin.join("coredns"))?;
    // A build may have replaced this program's file since it started. The link still reads the running one.
    fs::copy("/proc/self/exe", bin.join("taskstore-e2e")).context("copy the harness")?;

    fs::create_dir_all(home(S3_NAME).join("logs"))?;

    let own = home(CONTROL_NAME);
    fs::create_dir_all(own.join("logs"))?;
    fs::write(
        own.join("Corefile"),
        fill(include_str!("config/Corefile"), CONTROL_NAME, CONTROL, ""),
    )?;
    // kube-proxy waits 30 seconds for its node to exist. The control machine has none, so it takes that of a worker.
    let node = WORKERS[0].name;
    let proxy = fill(include_str!("config/kube-proxy.yaml"), node, CONTROL, PODS);
    fs::write(own.join("kube-proxy.yaml"), proxy)?;
    WORKERS.iter().try_for_each(worker)
}

fn worker(worker: &Worker) -> Result<()> {
    let own = home(worker.name);
    fs::create_dir_all(own.join("logs"))?;
    fs::create_dir_all(own.join("cni"))?;
    fs::create_dir_all(own.join("registries").join(REGISTRY))?;
    let hosts = format!("registries/{REGISTRY}/hosts.toml");
    let (cpu, memory) = reserved()?;
    let kubelet = include_str!("config/kubelet.yaml")
        .replace("@RESERVED_CPU@", &cpu)
        .replace("@RESERVED_MEMORY@", &memory);
    // kube-proxy needs the range of all pods, not only that of this node's pods.
    let proxy = include_str!("config/kube-proxy.yaml").replace("@PODS@", PODS);
    for (name, template) in [
        ("containerd.toml", include_str!("config/containerd.toml")),
        (hosts.as_str(), include_str!("config/hosts.toml")),
        ("cni/pods.conflist", include_str!("config/cni.conflist")),
        ("kubelet.yaml", kubelet.as_str()),
        ("kube-proxy.yaml", proxy.as_str()),
    ] {
        let text = fill(template, worker.name, worker.address, worker.pods);
        fs::write(own.join(name), text)?;
    }
    fs::write(own.join("resolv.conf"), format!("nameserver {CONTROL}\n"))?;
    Ok(())
}

fn fill(template: &str, node: &str, address: &str, pods: &str) -> String {
    template
        .replace("@NODE@", node)
        .replace("@ADDRESS@", address)
        .replace("@PODS@", pods)
        .replace("@HOME@", &home(node).to_string_lossy())
        .replace("@PKI@", &pki().to_string_lossy())
        .replace("@CGROUP@", &cgroups::path(node))
        .replace("@DNS@", CONTROL)
        .replace("@PAUSE@", PAUSE_IMAGE)
        .replace("@REGISTRY@", REGISTRY)
}

/// Returns the CPU and memory that a kubelet must reserve, so that each node offers only its share of the
/// machine.
fn reserved() -> Result<(String, String)> {
    let share = WORKERS.len();
    let milli = std::thread::available_parallelism()?.get() * 1000;
    let memory = fs::read_to_string("/proc/meminfo")?;
    let total = memory
        .lines()
        .find_map(|line| line.strip_prefix("MemTotal:"))
        .context("no MemTotal in /proc/meminfo")?;
    let total_kib: usize = total
        .trim()
        .trim_end_matches(" kB")
        .parse()
        .context("MemTotal is not a number")?;
    Ok((
        format!("{}m", milli - milli / share),
        format!("{}Ki", total_kib - total_kib / share),
    ))
}

/// Puts a binary into the cluster's own directory, where changes of the cache do not affect it.
pub fn install_binary(from: &Path, to: &Path) -> Result<()> {
    if fs::hard_link(from, to).is_err() {
        fs::copy(from, to).with_context(|| format!("copy {}", from.display()))?;
    }
    Ok(())
}
