//! Debian's current kernel, unpacked in the cache. Installing it would change how the host boots.

use crate::build::cargo::harness;
use crate::build::tools::unpacked;
use crate::host;
use crate::process::{program, run, succeeded};
use anyhow::{Context, Result};
use std::fs::File;
use std::path::{Path, PathBuf};

pub struct Kernel {
    pub dir: PathBuf,
    /// As in `uname -r`.
    pub release: String,
}

impl Kernel {
    pub async fn fetch() -> Result<Self> {
        if current_release().await.is_err() {
            host::refresh_package_lists().await?;
        }
        let release = current_release().await?;
        let dir = unpacked(&format!("linux-image-{release}")).await?;
        Ok(Self { dir, release })
    }

    pub fn image(&self) -> PathBuf {
        self.dir.join(format!("boot/vmlinuz-{}", self.release))
    }

    pub async fn write_initramfs(&self, path: &Path) -> Result<()> {
        let (busybox, work) = (unpacked("busybox-static").await?, tempfile::tempdir()?);
        let mut script = program("bash", [harness().join("src/vm/initramfs.sh")]);
        script.arg(&self.dir).arg(&self.release).arg(busybox);
        succeeded(script.current_dir(&work).stdout(File::create(path)?)).await
    }
}

async fn current_release() -> Result<String> {
    let text = run("apt-cache depends --important linux-image-amd64").await?;
    let mut dependencies = text.split_whitespace().skip(1);
    let release = dependencies.find_map(|word| word.strip_prefix("linux-image-"));
    let release = release.context("the package index has no Debian kernel")?;
    Ok(release.to_owned())
}
