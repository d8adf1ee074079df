//! Removes the whole cluster. Everything is found by name alone, so this works after a crash at any point.

use super::layout::{BUCKETS, HOST_DEVICE, NAME, STATE, buckets, state, volumes};
use super::{cgroups, sysctl};
use crate::process::run;
use anyhow::{Result, bail};
use std::fmt::Display;
use std::fs;
use std::path::PathBuf;
use std::time::{Duration, Instant};

/// After `up` was killed, processes that it had just started run on for a moment and may create again what was
/// removed.
const ORPHANS_TIMEOUT: Duration = Duration::from_secs(20);
const POLL_INTERVAL: Duration = Duration::from_millis(200);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Buckets {
    Delete,
    Keep,
}

/// Removes the cluster. An error lists what is left.
pub async fn down(buckets: Buckets) -> Result<()> {
    let start = Instant::now();
    loop {
        let outcome = remove(buckets).await;
        let left = match buckets {
            Buckets::Delete => leftovers()?,
            Buckets::Keep => leftovers_except_buckets()?,
        };
        match outcome {
            Ok(()) if left.is_empty() => return Ok(()),
            _ if start.elapsed() < ORPHANS_TIMEOUT => tokio::time::sleep(POLL_INTERVAL).await,
            Ok(()) => bail!(
                "could not remove these parts of the local cluster:\n{}",
                left.join("\n")
            ),
            Err(error) => return Err(error),
        }
    }
}

async fn remove(what: Buckets) -> Result<()> {
    // An interrupted test may have left a volume frozen, and its pod could then not be killed.
    mounts()?
        .iter()
        .for_each(|it| super::frozen_volume::thaw(it.as_ref()));
    cgroups::kill(None).await?;
    for namespace in namespaces()? {
        run(&format!("ip netns delete {namespace}")).await?;
    }
    // The device normally disappears with its peer's namespace, unless a run was killed in between.
    if host_device() {
        let _ = run(&format!("ip link delete {HOST_DEVICE}")).await;
    }
    // The deepest mounts go first. A volume that is still busy is detached lazily.
    for mount in mounts()?.into_iter().rev() {
        if run(&format!("umount {mount}")).await.is_err() {
            run(&format!("umount --lazy {mount}")).await?;
        }
    }
    // The kernel releases a loop device with its last mount, unless somebody still held the file at that
    // moment.
    for device in loop_devices() {
        let _ = run(&format!("losetup --detach /dev/{device}")).await;
    }
    remove_netns_dir().await;
    cgroups::remove(None).await?;
    sysctl::restore()?;
    if state().exists() {
        fs::remove_dir_all(state())?;
    }
    if what == Buckets::Delete && buckets().exists() {
        fs::remove_dir_all(buckets())?;
    }
    Ok(())
}

/// Describes everything of a cluster that exists on this machine.
pub fn leftovers() -> Result<Vec<String>> {
    let mut left = leftovers_except_buckets()?;
    if buckets().exists() {
        left.push(format!("directory {BUCKETS}"));
    }
    Ok(left)
}

/// Like `leftovers`, but without the buckets, which may be kept on purpose while there is no cluster.
pub fn leftovers_except_buckets() -> Result<Vec<String>> {
    let mut left = Vec::new();
    let mut add = |kind: &str, name: &dyn Display| left.push(format!("{kind} {name}"));
    for pid in cgroups::processes(None)? {
        add("process", &pid);
    }
    for name in namespaces()? {
        add("network namespace", &name);
    }
    for path in mounts()? {
        add("mount", &path);
    }
    for path in cgroups::leftovers()? {
        add("cgroup", &path.display());
    }
    for device in loop_devices() {
        add("loop device", &device);
    }
    if host_device() {
        add("network device", &HOST_DEVICE);
    }
    if state().exists() {
        add("directory", &STATE);
    }
    Ok(left)
}

/// Removes the directory of the network namespaces if it is empty. iproute2 mounts it over itself with the first
/// namespace.
async fn remove_netns_dir() {
    let empty = fs::read_dir("/run/netns").is_ok_and(|mut entries| entries.next().is_none());
    if empty && run("umount /run/netns").await.is_ok() {
        // An error does not matter, because an empty directory does no harm.
        let _ = fs::remove_dir("/run/netns");
    }
}

fn namespaces() -> Result<Vec<String>> {
    let Ok(entries) = fs::read_dir("/run/netns") else {
        return Ok(Vec::new());
    };
    let mut found = Vec::new();
    for entry in entries {
        let name = entry?.file_name().to_string_lossy().into_owned();
        if name.starts_with(NAME) {
            found.push(name);
        }
    }
    Ok(found)
}

/// Returns the mount points below the state directory, in the order in which they were mounted.
fn mounts() -> Result<Vec<String>> {
    let text = fs::read_to_string("/proc/self/mounts")?;
    let points = text.lines().filter_map(|line| line.split(' ').nth(1));
    Ok(points
        .filter(|point| *point == STATE || point.starts_with(&format!("{STATE}/")))
        .map(str::to_owned)
        .collect())
}

fn loop_devices() -> Vec<String> {
    let Ok(entries) = fs::read_dir("/sys/block") else {
        return Vec::new();
    };
    let backing = |entry: &fs::DirEntry| {
        fs::read_to_string(entry.path().join("loop/backing_file")).unwrap_or_default()
    };
    entries
        .flatten()
        .filter(|entry| PathBuf::from(backing(entry)).starts_with(volumes()))
        .map(|entry| entry.file_name().to_string_lossy().into_owned())
        .collect()
}

fn host_device() -> bool {
    PathBuf::from("/sys/class/net").join(HOST_DEVICE).exists()
}
