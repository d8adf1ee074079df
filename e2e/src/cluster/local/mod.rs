//! A real Kubernetes cluster on this machine: upstream components, containerd, four workers (three in zones) and an S3
//! server. Each node is a set of Linux namespaces, so it can be killed or partitioned. `down` leaves nothing behind,
//! except buckets on request.

mod certs;
mod cgroups;
mod config;
mod frozen;
mod frozen_volume;
pub mod layout;
mod machines;
pub mod network;
mod provisioner;
mod s3;
mod sysctl;
mod teardown;
mod token_keys;

use crate::build::architecture::Architecture;
use crate::build::cache;
use crate::build::cargo::harness;
use crate::build::kubernetes::{self, Kubernetes};
use crate::host;
use crate::process::{feed, find, output, program, run};
use crate::progress::{say, step};
use anyhow::{Context, Result, bail};
use layout::{CONTROL_NAME, S3_NAME, WORKERS, Worker};
use std::fs;
use std::os::fd::AsFd;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

pub use cgroups::{kill_container, kill_pod, peak_memory};
pub use frozen::Frozen;
pub use frozen_volume::FrozenVolume;
pub use layout::Worker as Node;
pub use network::{cut, heal};
pub use provisioner::Provisioner;
pub use s3::serve as serve_buckets;
pub use teardown::{Buckets, leftovers};
pub use token_keys::{add_token_key, drop_earlier_token_keys};

/// The binary of every pod's sandbox container.
const PAUSE: &str = "catatonit";
const API_TIMEOUT: Duration = Duration::from_secs(90);
const READY_TIMEOUT: &str = "--timeout=120s";
/// A disk with less room counts as full.
const FILLED_BYTES: u64 = 1 << 20;
const POLL: Duration = Duration::from_millis(100);

#[derive(Debug, PartialEq, Eq, Clone, Copy)]
pub enum Startup {
    Created,
    Running,
}

/// Brings the cluster up from any state: absent, partial or running.
pub async fn up() -> Result<Startup> {
    let (binaries, pause) = prepare().await?;
    up_with(&binaries, &pause).await
}

/// Installs what the cluster needs. Returns its binaries and the archive of its sandbox image.
pub async fn prepare() -> Result<(Kubernetes, PathBuf)> {
    host::require_root()?;
    let (binaries, ()) = tokio::try_join!(kubernetes::programs(), host::prepare())?;
    let pause = crate::release::images::from_binary(
        PAUSE,
        layout::PAUSE_IMAGE,
        &find(PAUSE).context("Debian's catatonit is installed")?,
        &harness().join("src/cluster/local/config/pause.Containerfile"),
        Architecture::here()?,
    )
    .await?;
    Ok((binaries, pause))
}

/// Like `up`, with the results of `prepare`.
pub async fn up_with(binaries: &Kubernetes, pause: &Path) -> Result<Startup> {
    let _lock = lock().await?;
    if usable(binaries)? {
        revive(pause).await?;
        return Ok(Startup::Running);
    }
    if !teardown::leftovers_except_buckets()?.is_empty() {
        let down = teardown::down(Buckets::Keep);
        step("Clean up the previous cluster", down).await?;
    }
    fs::create_dir_all(layout::state())?;
    create(binaries, pause).await?;
    fs::write(layout::ready_mark(), fingerprint(binaries)?)?;
    Ok(Startup::Created)
}

pub async fn down(buckets: Buckets) -> Result<()> {
    let _lock = lock().await?;
    teardown::down(buckets).await
}

/// Returns one line per machine, or an error if the cluster is incomplete.
pub async fn status() -> Result<String> {
    if !layout::ready_mark().exists() {
        let left = teardown::leftovers_except_buckets()?;
        if left.is_empty() {
            bail!("there is no local cluster: `cargo cluster up` creates one");
        }
        bail!(
            "the local cluster is incomplete: `cargo cluster up` recreates it, and `cargo cluster down` removes its {} leftovers",
            left.len()
        );
    }
    let mut text = String::new();
    let mut full = machine(&mut text, CONTROL_NAME, machines::CONTROL_DAEMONS)?;
    if s3::was_started() {
        full &= machine(&mut text, S3_NAME, machines::S3_DAEMONS)?;
    }
    for worker in &WORKERS {
        full &= machine(&mut text, worker.name, machines::WORKER_DAEMONS)?;
    }
    let nodes = [
        "get",
        "nodes",
        "--label-columns=topology.kubernetes.io/zone",
        "--request-timeout=5s",
    ];
    match kubectl(&nodes).await {
        Ok(table) => text.push_str(&table),
        Err(error) => bail!("{text}\nthe API server is unreachable: {error:#}"),
    }
    if !full {
        bail!("{text}\nsome daemons are not running: `cargo cluster up` starts them");
    }
    Ok(text)
}

/// Imports an image archive into every node that runs.
pub async fn load(archive: &Path) -> Result<()> {
    images(&["import", &archive.to_string_lossy()]).await
}

/// Tags an image on every running node. A name without a registry resolves to Docker Hub.
pub async fn name_image(reference: &str, name: &str) -> Result<()> {
    let full = format!("docker.io/library/{name}");
    images(&["tag", "--force", reference, &full]).await
}

async fn images(arguments: &[&str]) -> Result<()> {
    let running = WORKERS
        .iter()
        .filter(|worker| layout::namespace_file(worker.name).exists());
    let all = running.map(|worker| machines::images(worker, arguments));
    futures::future::try_join_all(all).await.map(drop)
}

pub fn node(name: &str) -> Result<&'static Worker> {
    WORKERS
        .iter()
        .find(|worker| worker.name == name)
        .with_context(|| format!("the local cluster has no node {name}"))
}

/// Cuts a node's power: all its processes, mounts and connections are gone at once, and its disk stays.
pub async fn kill(node: &Worker) -> Result<()> {
    machines::kill(node.name).await
}

/// Switches a killed node on again, without waiting for it. Its kubelet finds the disk as it was.
pub async fn start(node: &Worker) -> Result<()> {
    network::create_node(node.name, node.address).await?;
    machines::start_worker(node).await
}

/// Fills a sized volume completely, and returns the filler file.
pub fn fill(volume: &Path) -> Result<PathBuf> {
    use rustix::fs::{FallocateFlags, fallocate, statvfs};
    let path = volume.join("filler");
    let file = fs::File::create_new(&path)?;
    let mut end = 0;
    loop {
        let has = statvfs(volume)?;
        let room = has.f_bavail * has.f_frsize;
        // The list of a large file's extents takes blocks of its own.
        let step = (room / 2).max(has.f_frsize);
        match fallocate(&file, FallocateFlags::empty(), end, step) {
            Ok(()) => end += step,
            Err(_) if room < FILLED_BYTES => return Ok(path),
            Err(error) => return Err(error).with_context(|| format!("fill {}", path.display())),
        }
    }
}

/// Runs work in a node's network, so that its connections come from that node.
pub async fn on_node<T, F>(node: &Worker, work: impl FnOnce() -> F + Send + 'static) -> Result<T>
where
    T: Send + 'static,
    F: Future<Output = Result<T>>,
{
    use rustix::thread::{LinkNameSpaceType, move_into_link_name_space};
    let network = fs::File::open(layout::namespace_file(node.name))?;
    let (sender, receiver) = tokio::sync::oneshot::channel();
    // The work needs a thread of its own, because the thread stays in the node's network.
    std::thread::spawn(move || {
        let done = move_into_link_name_space(network.as_fd(), Some(LinkNameSpaceType::Network))
            .context("enter the node's network")
            .and_then(|()| {
                Ok(tokio::runtime::Builder::new_current_thread()
                    .enable_all()
                    .build()?)
            })
            .and_then(|runtime| runtime.block_on(work()));
        // The caller may have stopped waiting.
        let _ = sender.send(done);
    });
    receiver
        .await
        .context("the thread on the node has panicked")?
}

async fn kubectl(arguments: &[&str]) -> Result<String> {
    output(&mut own_kubectl(arguments)).await
}

fn own_kubectl(arguments: &[&str]) -> tokio::process::Command {
    let mut command = program(layout::state().join("bin/kubectl"), arguments);
    command.env("KUBECONFIG", layout::kubeconfig());
    command
}

async fn create(binaries: &Kubernetes, pause: &Path) -> Result<()> {
    sysctl::raise()?;
    certs::create()?;
    config::create(binaries)?;
    share_volumes().await?;
    step("Create the network", async {
        network::create().await?;
        for worker in &WORKERS {
            network::create_node(worker.name, worker.address).await?;
        }
        Ok(())
    })
    .await?;
    step("Start the API server", async {
        machines::start_control().await?;
        api_server().await?;
        feed(
            &mut own_kubectl(&["apply", "--server-side", "-f", "-"]),
            &config::objects(),
        )
        .await
    })
    .await?;
    step("Start the workers", async {
        for worker in &WORKERS {
            machines::start_worker(worker).await?;
        }
        nodes(pause).await
    })
    .await?;
    s3::revive().await
}

/// Starts killed machines again. The control plane's daemons are restarted by their own supervisor.
async fn revive(pause: &Path) -> Result<()> {
    s3::revive().await?;
    for worker in &WORKERS {
        if machines::missing(worker.name, machines::WORKER_DAEMONS)?.is_empty() {
            heal(worker).await?;
            continue;
        }
        say(&format!("restarting {}", worker.name));
        machines::kill(worker.name).await?;
        start(worker).await?;
    }
    api_server().await?;
    nodes(pause).await?;
    // An interrupted drain would leave its node cordoned for all later tests.
    let all: Vec<&str> = std::iter::once("uncordon")
        .chain(WORKERS.iter().map(|worker| worker.name))
        .collect();
    kubectl(&all).await.map(drop)
}

/// Waits until every node has the sandbox image and is Ready.
async fn nodes(pause: &Path) -> Result<()> {
    let import = ["import", &pause.to_string_lossy()];
    for worker in &WORKERS {
        let import = || machines::images(worker, &import);
        wait_for(&format!("containerd of {}", worker.name), import).await?;
    }
    for worker in &WORKERS {
        let name = format!("node/{}", worker.name);
        wait_for(&name, || async { kubectl(&["get", &name]).await }).await?;
    }
    kubectl(&[
        "wait",
        "--for=condition=Ready",
        "nodes",
        "--all",
        READY_TIMEOUT,
    ])
    .await?;
    Ok(())
}

async fn api_server() -> Result<()> {
    let probe = ["get", "--raw", "/readyz", "--request-timeout=2s"];
    wait_for("the API server", || kubectl(&probe))
        .await
        .map(drop)
}

/// Repeats the attempt until it succeeds. After the time limit, returns the last error.
async fn wait_for<T, F: Future<Output = Result<T>>>(
    what: &str,
    attempt: impl Fn() -> F,
) -> Result<T> {
    let start = Instant::now();
    loop {
        match attempt().await {
            Err(error) if start.elapsed() > API_TIMEOUT => {
                return Err(error).with_context(|| {
                    format!(
                        "{what} did not come up in {} s; logs are in {}/nodes/*/logs",
                        API_TIMEOUT.as_secs(),
                        layout::STATE
                    )
                });
            }
            Err(_) => tokio::time::sleep(POLL).await,
            Ok(done) => return Ok(done),
        }
    }
}

/// Shares the directory of volumes, so that the mount of a sized volume shows in every node's own view of the machine.
async fn share_volumes() -> Result<()> {
    let dir = layout::volumes();
    fs::create_dir_all(&dir)?;
    let dir = dir.display();
    run(&format!("mount --bind {dir} {dir}")).await?;
    run(&format!("mount --make-private {dir}")).await?;
    run(&format!("mount --make-shared {dir}")).await.map(drop)
}

/// A cluster is reusable if it came up completely, from these binaries, since the last boot, and its control plane's
/// init process is alive.
fn usable(binaries: &Kubernetes) -> Result<bool> {
    let same = fs::read_to_string(layout::ready_mark())
        .is_ok_and(|text| fingerprint(binaries).is_ok_and(|fingerprint| fingerprint == text));
    Ok(same && machines::missing(CONTROL_NAME, &["init"])?.is_empty())
}

fn fingerprint(binaries: &Kubernetes) -> Result<String> {
    let boot = fs::read_to_string("/proc/sys/kernel/random/boot_id")?;
    let sources = blake3::hash(
        concat!(
            include_str!("config/worker.sh"),
            include_str!("config/control.sh"),
            include_str!("config/s3.sh"),
            include_str!("config/s3.yaml"),
            include_str!("config/audit.yaml"),
            include_str!("config/supervise.sh"),
            include_str!("config/containerd.toml"),
            include_str!("config/hosts.toml"),
            include_str!("config/kubelet.yaml"),
            include_str!("config/kube-proxy.yaml"),
            include_str!("config/cni.conflist"),
            include_str!("config/Corefile"),
            include_str!("config/cluster.yaml"),
            // These sources decide addresses, certificates, limits and how a machine is started.
            include_str!("layout.rs"),
            include_str!("certs.rs"),
            include_str!("config.rs"),
            include_str!("machines.rs"),
            include_str!("network.rs"),
            include_str!("provisioner.rs"),
            include_str!("sysctl.rs"),
        )
        .as_bytes(),
    );
    Ok(format!(
        "{boot}{}\n{}\n{sources}\n",
        binaries.components.display(),
        binaries.coredns.display(),
    ))
}

fn machine(text: &mut String, name: &str, daemons: &[&'static str]) -> Result<bool> {
    let missing = machines::missing(name, daemons)?;
    let state = if missing.is_empty() {
        "running".to_owned()
    } else {
        format!("not running: {}", missing.join(", "))
    };
    text.push_str(&format!("{name:<10} {state}\n"));
    Ok(missing.is_empty())
}

async fn lock() -> Result<fs::File> {
    host::require_root()?;
    cache::lock(Path::new("/run/lock/taskstore-local.lock")).await
}
