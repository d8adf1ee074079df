//! Checks for root and the required Linux tools. Missing packages are installed on Debian, and listed in an error
//! elsewhere.

use crate::process::{find, output, program, run};
use crate::progress::{say, step};
use anyhow::{Result, bail};
use std::path::Path;

/// Debian packages, each with a binary or file that shows that it is installed.
const PACKAGES: &[(&str, &str)] = &[
    ("buildah", "buildah"),
    ("catatonit", "catatonit"),
    ("conntrack", "conntrack"),
    ("containerd", "containerd"),
    ("containernetworking-plugins", "/usr/lib/cni/bridge"),
    ("e2fsprogs", "mkfs.ext4"),
    ("ipset", "ipset"),
    ("iproute2", "ip"),
    ("iptables", "iptables"),
    ("kmod", "modprobe"),
    ("mount", "losetup"),
    ("nftables", "nft"),
    ("runc", "runc"),
    ("util-linux", "nsenter"),
    ("xfsprogs", "mkfs.xfs"),
];

/// Another process may hold the dpkg lock for a while, especially on a fresh machine.
const LOCK_WAIT: &str = "-oDPkg::Lock::Timeout=300";

/// Checks everything that the local cluster needs and installs what it may.
pub async fn prepare() -> Result<()> {
    require_root()?;
    ensure_packages(PACKAGES).await?;
    // A failure is ignored: the modules are mostly built in or loaded, and a missing one gives a clearer error later.
    let _ = run("modprobe -a br_netfilter overlay veth loop nf_conntrack").await;
    Ok(())
}

/// Installs the Debian packages whose file or binary is missing.
pub async fn ensure_packages(packages: &[(&str, &str)]) -> Result<()> {
    // Two lanes of checks may ask at once, and `apt-get update` does not wait for its lock.
    static APT: tokio::sync::Mutex<()> = tokio::sync::Mutex::const_new(());
    let _alone = APT.lock().await;
    let missing = packages.iter().filter(|(_, marker)| !present(marker));
    let missing: Vec<&str> = missing.map(|(package, _)| *package).collect();
    if missing.is_empty() {
        return Ok(());
    }
    let list = missing.join(" ");
    if !is_debian() || require_root().is_err() {
        bail!("missing packages (Debian names): {list}\nInstall them and try again");
    }
    say(&format!("Installing missing Debian packages: {list}"));
    update().await?;
    let mut install = program(
        "apt-get",
        ["-q", "-y", LOCK_WAIT, "--no-install-recommends", "install"],
    );
    install
        .args(missing)
        .env("DEBIAN_FRONTEND", "noninteractive");
    step("apt-get install", output(&mut install)).await?;
    Ok(())
}

pub fn require_root() -> Result<()> {
    if !rustix::process::geteuid().is_root() {
        bail!(
            "the local cluster creates namespaces, mounts and cgroups: run this as root, or pass your \
             own cluster with --kubeconfig"
        );
    }
    Ok(())
}

/// Fetches the package lists of a Debian machine, which a fresh one may not have yet.
pub async fn refresh_package_lists() -> Result<()> {
    if !is_debian() || require_root().is_err() {
        bail!("the package index of this machine is empty: run `apt-get update` as root first");
    }
    say("Fetching the package index, which is empty");
    update().await
}

async fn update() -> Result<()> {
    let mut update = program("apt-get", ["-q", LOCK_WAIT, "update"]);
    step("apt-get update", output(&mut update)).await.map(drop)
}

fn is_debian() -> bool {
    Path::new("/etc/debian_version").exists()
}

fn present(marker: &str) -> bool {
    if marker.starts_with('/') {
        Path::new(marker).exists()
    } else {
        find(marker).is_some()
    }
}
