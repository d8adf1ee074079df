//! Starts and stops the sets of namespaces that act as machines: the control plane, the S3 server and each
//! worker.

use super::layout::{
    BUCKETS, CONTROL, CONTROL_NAME, S3, S3_ACCESS_KEY_ID, S3_NAME, S3_PORT, SERVICES, STATE,
    Worker, containerd_socket, home, namespace_file, s3_host, state,
};
use super::{cgroups, network};
use crate::process::{output, program};
use anyhow::{Context, Result};
use std::process::Stdio;

pub const CONTROL_DAEMONS: &[&str] = &[
    "init",
    "etcd",
    "kube-apiserver",
    "kube-controller-manager",
    "kube-scheduler",
    "coredns",
    "kube-proxy",
    "local-provisioner",
];
pub const S3_DAEMONS: &[&str] = &["init", "versitygw"];
pub const WORKER_DAEMONS: &[&str] = &["init", "containerd", "kubelet", "kube-proxy"];

/// Keeps the mounts of the real machine, so that all nodes see those of the provisioner.
const SHARING_UNSHARE: &str = "unshare --pid --fork --kill-child";
const WORKER_UNSHARE: &str =
    "unshare --pid --fork --kill-child --mount --propagation slave --mount-proc --uts --ipc";

pub async fn start_control() -> Result<()> {
    let environment = [
        ("NODE", CONTROL_NAME),
        ("ADDRESS", CONTROL),
        ("SERVICES", SERVICES),
    ];
    boot(
        CONTROL_NAME,
        CONTROL_DAEMONS,
        SHARING_UNSHARE,
        "control.sh",
        &environment,
    )
    .await
}

/// Starts the S3 server, whose network namespace must exist. Its buckets stay as they were.
pub async fn start_s3() -> Result<()> {
    let (listen, host) = (format!("{S3}:{S3_PORT}"), s3_host());
    let environment = [
        ("LISTEN", listen.as_str()),
        ("HOST_NAME", &host),
        ("BUCKETS", BUCKETS),
        ("ACCESS_KEY_ID", S3_ACCESS_KEY_ID),
    ];
    boot(S3_NAME, S3_DAEMONS, SHARING_UNSHARE, "s3.sh", &environment).await
}

/// Starts a worker, whose network namespace must exist. Its disk stays as it was.
pub async fn start_worker(worker: &Worker) -> Result<()> {
    let environment = [
        ("NODE", worker.name),
        ("ADDRESS", worker.address),
        ("ZONE", worker.zone.unwrap_or_default()),
    ];
    boot(
        worker.name,
        WORKER_DAEMONS,
        WORKER_UNSHARE,
        "worker.sh",
        &environment,
    )
    .await
}

/// Cuts a machine's power. Its network goes first, so that nobody sees a dying process close its connections.
pub async fn kill(name: &str) -> Result<()> {
    network::unplug(name).await?;
    cgroups::kill(Some(name)).await?;
    network::remove_namespace(name).await?;
    cgroups::remove(Some(name)).await
}

pub fn missing(name: &str, daemons: &[&'static str]) -> Result<Vec<&'static str>> {
    let mut missing = Vec::new();
    for daemon in daemons {
        if cgroups::processes(Some(&format!("{name}/{daemon}")))?.is_empty() {
            missing.push(*daemon);
        }
    }
    Ok(missing)
}

pub async fn images(worker: &Worker, arguments: &[&str]) -> Result<()> {
    let mut ctr = program("ctr", ["--namespace", "k8s.io", "--address"]);
    ctr.arg(containerd_socket(worker.name)).arg("images");
    output(ctr.args(arguments)).await.map(drop)
}

async fn boot(
    name: &str,
    daemons: &[&str],
    unshare: &str,
    script: &str,
    environment: &[(&str, &str)],
) -> Result<()> {
    let cgroup = cgroups::create(name, daemons)?;
    // The shell enters the cgroup before anything else, so that the machine can be found and killed from its
    // first moment.
    let enter = format!(
        "echo 0 >{cgroup}/init/cgroup.procs && exec setsid nsenter --net={net} {unshare} bash {STATE}/config/{script}",
        cgroup = cgroup.display(),
        net = namespace_file(name).display(),
    );
    let log = std::fs::File::create(home(name).join("logs/init.log"))?;
    let mut command = program("setsid", ["--fork", "sh", "-c", &enter]);
    command
        .env("STATE", state())
        .env("CGROUP", &cgroup)
        .env("MACHINE_DIR", home(name))
        .envs(environment.iter().copied())
        .env(
            "PATH",
            "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin",
        )
        .current_dir("/")
        .stdin(Stdio::null())
        .stdout(log.try_clone()?)
        .stderr(log);
    let done = command
        .status()
        .await
        .with_context(|| format!("start {name}"))?;
    anyhow::ensure!(
        done.success(),
        "starting {name} failed, see {}",
        home(name).join("logs/init.log").display()
    );
    Ok(())
}
