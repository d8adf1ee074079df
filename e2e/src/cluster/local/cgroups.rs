//! The cluster's part of the machine's cgroup trees, where every process of a node is found and killed. Both
//! cgroup versions work. On version 1 every mounted hierarchy gets the same directories.

use super::layout::NAME;
use anyhow::{Context, Result, bail};
use rustix::process::{Pid, Signal, kill_process};
use std::fs;
use std::io;
use std::io::ErrorKind::{NotFound, ResourceBusy};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

const ROOT: &str = "/sys/fs/cgroup";
const KILL_TIMEOUT: Duration = Duration::from_secs(20);
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// Returns the cgroup path for the kubelet, which is the same in every hierarchy.
pub fn path(name: &str) -> String {
    format!("/{NAME}/{name}")
}

/// Creates a node's directory in every hierarchy. In the one that tracks processes, each daemon gets a directory of
/// its own. Returns the node's directory there.
pub fn create(name: &str, daemons: &[&str]) -> Result<PathBuf> {
    for hierarchy in hierarchies()? {
        let ours = hierarchy.join(NAME);
        for dir in [&ours, &ours.join(name)] {
            fs::create_dir_all(dir).with_context(|| format!("make cgroup {}", dir.display()))?;
            inherit_cpuset(dir)?;
        }
        if hierarchy.join("cgroup.controllers").exists() && hierarchy == Path::new(ROOT) {
            for dir in [&hierarchy, &ours, &ours.join(name)] {
                delegate(dir)?;
            }
        }
    }
    let tracking = tracking()?.join(NAME).join(name);
    for daemon in daemons {
        fs::create_dir_all(tracking.join(daemon))?;
    }
    Ok(tracking)
}

/// Returns the processes below a node's directory, pods included. Without a name it returns those of the whole
/// cluster.
pub fn processes(name: Option<&str>) -> Result<Vec<i32>> {
    let mut found = Vec::new();
    for hierarchy in hierarchies()? {
        let dir = name.map_or(hierarchy.join(NAME), |name| hierarchy.join(NAME).join(name));
        found.extend(members(below(&dir)));
    }
    found.sort_unstable();
    found.dedup();
    Ok(found)
}

pub fn pod_processes(uid: &str) -> Result<Vec<i32>> {
    processes_within(&[&format!("pod{uid}")])
}

/// Returns the sum of the peak resident memory of a pod's processes, in bytes.
pub fn peak_memory(uid: &str) -> Result<u64> {
    let peak = |pid: i32| {
        let status = fs::read_to_string(format!("/proc/{pid}/status")).ok()?;
        let line = status.lines().find_map(|it| it.strip_prefix("VmHWM:"))?;
        line.trim_end_matches("kB").trim().parse::<u64>().ok()
    };
    match pod_processes(uid)?
        .into_iter()
        .filter_map(peak)
        .sum::<u64>()
    {
        0 => bail!("pod {uid} has no process on this machine"),
        kibibytes => Ok(kibibytes << 10),
    }
}

/// Returns the processes of the directories that have all these names in their path. The kubelet names a pod's
/// directory after its UID, and containerd names a container's directory below it after the container's ID.
fn processes_within(names: &[&str]) -> Result<Vec<i32>> {
    let mut dirs = below(&tracking()?.join(NAME));
    dirs.retain(|dir| {
        names
            .iter()
            .all(|name| dir.iter().any(|part| part == *name))
    });
    Ok(members(dirs))
}

fn members(dirs: Vec<PathBuf>) -> Vec<i32> {
    let read = |dir: PathBuf| fs::read_to_string(dir.join("cgroup.procs"));
    let texts: Vec<String> = dirs.into_iter().flat_map(read).collect();
    let lines = texts.iter().flat_map(|text| text.lines());
    lines
        .filter_map(|line| line.parse().ok())
        .filter(|pid| *pid > 0)
        .collect()
}

/// Kills every process below a node's directory and waits until they are gone.
pub async fn kill(name: Option<&str>) -> Result<()> {
    end(|| processes(name)).await
}

/// Kills every process of a pod, its sandbox included, and waits until they are gone.
pub async fn kill_pod(uid: &str) -> Result<()> {
    if pod_processes(uid)?.is_empty() {
        bail!("pod {uid} has no process on this machine");
    }
    end(|| pod_processes(uid)).await
}

/// Kills every process of one container of a pod. The kubelet then starts a new container in its place.
pub async fn kill_container(uid: &str, id: &str) -> Result<()> {
    let list = || processes_within(&[&format!("pod{uid}"), id]);
    if list()?.is_empty() {
        bail!("container {id} of pod {uid} has no process on this machine");
    }
    end(list).await
}

async fn end(list: impl Fn() -> Result<Vec<i32>>) -> Result<()> {
    let start = Instant::now();
    loop {
        let alive = list()?;
        if alive.is_empty() {
            return Ok(());
        }
        signal(&alive, Signal::KILL);
        if start.elapsed() > KILL_TIMEOUT {
            bail!("processes {alive:?} survived SIGKILL");
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

pub fn signal(processes: &[i32], signal: Signal) {
    for pid in processes.iter().filter_map(|pid| Pid::from_raw(*pid)) {
        // The process may have ended since it was found.
        let _ = kill_process(pid, signal);
    }
}

/// Removes a node's directories, and kills what is left in them. Without a name it removes those of the whole cluster.
pub async fn remove(name: Option<&str>) -> Result<()> {
    for hierarchy in hierarchies()? {
        let dir = name.map_or(hierarchy.join(NAME), |name| hierarchy.join(NAME).join(name));
        for dir in below(&dir).into_iter().rev() {
            let removed = remove_once_empty(&dir).await;
            removed.with_context(|| format!("remove cgroup {}", dir.display()))?;
        }
    }
    Ok(())
}

/// An exiting process leaves `cgroup.procs` before its cgroup can be removed. And a child of an interrupted `up` may
/// join the cgroup after the others were killed.
async fn remove_once_empty(dir: &Path) -> io::Result<()> {
    let start = Instant::now();
    loop {
        match fs::remove_dir(dir) {
            Err(error) if error.kind() == ResourceBusy && start.elapsed() < KILL_TIMEOUT => {
                signal(&members(vec![dir.to_owned()]), Signal::KILL);
                tokio::time::sleep(POLL_INTERVAL).await;
            }
            Err(error) if error.kind() == NotFound => return Ok(()),
            removed => return removed,
        }
    }
}

pub fn leftovers() -> Result<Vec<PathBuf>> {
    let dirs = hierarchies()?.into_iter().map(|root| root.join(NAME));
    Ok(dirs.filter(|dir| dir.exists()).collect())
}

/// Returns the mount points of all hierarchies: one with version 2, several with version 1.
fn hierarchies() -> Result<Vec<PathBuf>> {
    let mounts = fs::read_to_string("/proc/self/mounts")?;
    let found: Vec<PathBuf> = mounts
        .lines()
        .map(|line| line.split(' ').collect::<Vec<_>>())
        .filter(|fields| {
            fields.len() > 2
                && ["cgroup", "cgroup2"].contains(&fields[2])
                && fields[1].starts_with(ROOT)
        })
        .map(|fields| PathBuf::from(fields[1]))
        .collect();
    if found.is_empty() {
        bail!("no cgroup hierarchy is mounted under {ROOT}");
    }
    Ok(found)
}

fn tracking() -> Result<PathBuf> {
    let all = hierarchies()?;
    let pids = Path::new(ROOT).join("pids");
    Ok(if all.contains(&pids) {
        pids
    } else {
        all[0].clone()
    })
}

/// Returns a directory and all directories below it, parents first.
fn below(dir: &Path) -> Vec<PathBuf> {
    let Ok(entries) = fs::read_dir(dir) else {
        return Vec::new();
    };
    let is_dir = |entry: &fs::DirEntry| entry.file_type().is_ok_and(|kind| kind.is_dir());
    let children = entries.flatten().filter(is_dir);
    let descendants = children.flat_map(|child| below(&child.path()));
    std::iter::once(dir.to_owned()).chain(descendants).collect()
}

/// Copies the parent's cpuset to a new directory. Version 1 starts it empty, and no process may enter an empty
/// one.
fn inherit_cpuset(dir: &Path) -> Result<()> {
    let parent = dir.parent().context("a cgroup has a parent")?;
    for file in ["cpuset.cpus", "cpuset.mems"] {
        let own = dir.join(file);
        if dir.starts_with(Path::new(ROOT).join("cpuset"))
            && fs::read_to_string(&own).is_ok_and(|text| text.trim().is_empty())
        {
            fs::write(&own, fs::read_to_string(parent.join(file))?)?;
        }
    }
    Ok(())
}

/// Enables the controllers for child cgroups, which version 2 requires at every level.
fn delegate(dir: &Path) -> Result<()> {
    let control = dir.join("cgroup.subtree_control");
    // Memory goes first. In a container's root cgroup, which has processes, `+cpu` would succeed and make all
    // children unusable.
    fs::write(&control, "+memory")
        .with_context(|| format!("enable the memory controller in {}", dir.display()))?;
    for controller in fs::read_to_string(dir.join("cgroup.controllers"))?.split_whitespace() {
        // Some controllers cannot be delegated here (real-time threads), but the kubelet does not need them.
        let _ = fs::write(&control, format!("+{controller}"));
    }
    Ok(())
}
