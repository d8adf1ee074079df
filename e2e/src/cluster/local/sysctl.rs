//! Kernel settings of the whole machine that the cluster needs or that a kubelet changes. `down` restores their
//! old values.

use super::layout::state;
use anyhow::{Context, Result};
use std::fs;
use std::path::PathBuf;

/// Four kubelets and containerds need more than the usual 128 instances.
const RAISED: &[(&str, u64)] = &[
    ("fs/inotify/max_user_instances", 8192),
    ("fs/inotify/max_user_watches", 524_288),
];

/// The settings that a kubelet changes when it starts.
const TOUCHED: &[&str] = &[
    "vm/overcommit_memory",
    "vm/panic_on_oom",
    "kernel/panic",
    "kernel/panic_on_oops",
    "kernel/keys/root_maxkeys",
    "kernel/keys/root_maxbytes",
];

fn kept() -> PathBuf {
    state().join("sysctl")
}

/// Saves the current values, unless an earlier run has saved them already, and raises the limits.
pub fn raise() -> Result<()> {
    if !kept().exists() {
        let names = RAISED
            .iter()
            .map(|(name, _)| *name)
            .chain(TOUCHED.iter().copied());
        let lines: Vec<String> = names
            .filter_map(|name| read(name).map(|value| format!("{name} {value}\n")))
            .collect();
        fs::write(kept(), lines.concat())?;
    }
    for (name, wanted) in RAISED {
        let has: u64 = read(name).and_then(|value| value.parse().ok()).unwrap_or(0);
        if has < *wanted {
            fs::write(file(name), wanted.to_string()).with_context(|| format!("raise {name}"))?;
        }
    }
    Ok(())
}

pub fn restore() -> Result<()> {
    for line in fs::read_to_string(kept()).unwrap_or_default().lines() {
        if let Some((name, value)) = line.split_once(' ')
            && read(name).is_some_and(|now| now != value)
        {
            fs::write(file(name), value).with_context(|| format!("restore {name}"))?;
        }
    }
    Ok(())
}

fn read(name: &str) -> Option<String> {
    fs::read_to_string(file(name))
        .ok()
        .map(|text| text.trim().to_owned())
}

fn file(name: &str) -> PathBuf {
    PathBuf::from("/proc/sys").join(name)
}
