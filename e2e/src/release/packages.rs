//! Builds the wheels and npm archives: one of each for the client, and one of each for every platform's binary.

use crate::build::architecture::Architecture;
use crate::build::cargo::{NODE, workspace};
use crate::build::{python, typescript};
use crate::host;
use crate::process::{output, program};
use crate::release::VERSION;
use crate::release::licenses::{self, LICENSE, NOTICES};
use anyhow::{Context, Result, ensure};
use serde_json::json;
use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

const SUMMARY: &str = "The taskstore binary: a local store, a worker and the CLI";
/// The startup code of glibc reads this variable. A dynamically linked binary leaves that to the loader.
const GLIBC_STARTUP: &[u8] = b"GLIBC_TUNABLES";

#[derive(Clone, Copy, Debug)]
pub enum Platform {
    Linux(Architecture),
    /// On Apple silicon.
    MacOs,
}

impl Platform {
    /// As in the file names of a release.
    pub fn name(self) -> String {
        match self {
            Self::Linux(architecture) => format!("linux-{}", architecture.oci),
            Self::MacOs => "darwin-arm64".into(),
        }
    }

    /// A binary with a static musl uses no library of the system.
    fn wheel_tags(self) -> Vec<String> {
        match self {
            Self::Linux(Architecture { rust, .. }) => vec![
                format!("manylinux_2_17_{rust}"),
                format!("musllinux_1_1_{rust}"),
            ],
            Self::MacOs => vec!["macosx_11_0_arm64".into()],
        }
    }

    pub(super) fn npm_os_and_cpu(self) -> (&'static str, &'static str) {
        match self {
            Self::Linux(Architecture::X86_64) => ("linux", "x64"),
            Self::Linux(other) => ("linux", other.oci),
            Self::MacOs => ("darwin", "arm64"),
        }
    }
}

pub async fn clients(dir: &Path) -> Result<()> {
    tokio::try_join!(client_wheel(dir), client_npm_archive(dir)).map(drop)
}

pub async fn binary(binary: &Path, platform: Platform, licenses: &Path, dir: &Path) -> Result<()> {
    tokio::try_join!(
        binary_wheel(binary, platform, licenses, dir),
        binary_npm_archive(binary, platform, licenses, dir)
    )
    .map(drop)
}

/// Builds from a copy, because a wheel can only include a license that is in the package's directory.
async fn client_wheel(dir: &Path) -> Result<()> {
    host::ensure_packages(&[("python3-pip", "pip")]).await?;
    let copy = tempfile::tempdir()?;
    let source = workspace().join(python::PACKAGE).join(".");
    output(program("cp", ["--recursive"]).arg(source).arg(copy.path())).await?;
    licenses::copy_own(copy.path())?;
    let mut wheel = program("pip", ["wheel", "--quiet", "--no-deps", "--wheel-dir"]);
    output(wheel.arg(dir).arg(copy.path())).await.map(drop)
}

/// The archive is renamed, because npm gives it the same file name as Helm gives the chart.
async fn client_npm_archive(dir: &Path) -> Result<()> {
    let file = dir.join(format!("taskstore-npm-{VERSION}.tgz"));
    fs::copy(typescript::archive().await?, file)?;
    Ok(())
}

/// pip puts a wheel's scripts on the PATH, so the binary needs no launcher.
async fn binary_wheel(
    binary: &Path,
    platform: Platform,
    licenses: &Path,
    dir: &Path,
) -> Result<()> {
    let root = tempfile::tempdir()?;
    let [info, scripts] = ["dist-info", "data/scripts"]
        .map(|part| root.path().join(format!("taskstore_bin-{VERSION}.{part}")));
    fs::create_dir_all(&scripts)?;
    copy_executable(binary, &scripts.join(NODE))?;
    copy_licenses(licenses, &info.join("licenses"))?;
    let metadata = format!(
        "Metadata-Version: 2.4\nName: taskstore-bin\nVersion: {VERSION}\nSummary: {SUMMARY}\n\
         License-File: {LICENSE}\nLicense-File: {NOTICES}\n"
    );
    fs::write(info.join("METADATA"), metadata)?;
    let mut wheel = "Wheel-Version: 1.0\nGenerator: taskstore\nRoot-Is-Purelib: false\n".to_owned();
    for tag in platform.wheel_tags() {
        wheel += &format!("Tag: py3-none-{tag}\n");
    }
    fs::write(info.join("WHEEL"), wheel)?;
    let mut pack = program("python3", ["-m", "wheel", "pack", "--dest-dir"]);
    pack.env(
        "PYTHONPATH",
        python::installed("wheel", &["wheel==0.48.0"]).await?,
    );
    output(pack.arg(dir).arg(root.path())).await.map(drop)
}

async fn binary_npm_archive(
    binary: &Path,
    platform: Platform,
    licenses: &Path,
    dir: &Path,
) -> Result<()> {
    let root = tempfile::tempdir()?;
    let package = root.path().join("package");
    copy_licenses(licenses, &package)?;
    copy_executable(binary, &package.join(NODE))?;
    let (os, cpu) = platform.npm_os_and_cpu();
    let name = format!("taskstore-bin-{os}-{cpu}");
    let manifest = json!({
        "name": name, "version": VERSION, "description": SUMMARY, "license": "Apache-2.0",
        "os": [os], "cpu": [cpu], "bin": {NODE: NODE}, "preferUnplugged": true,
    });
    fs::write(package.join("package.json"), format!("{manifest:#}\n"))?;
    let mut tar = program("tar", ["--create", "--gzip", "--file"]);
    tar.arg(dir.join(format!("{name}-{VERSION}.tgz")));
    output(tar.arg("--directory").arg(root.path()).arg("package"))
        .await
        .map(drop)
}

/// Copies a binary into a download or a package, unless it is linked statically with glibc.
pub fn copy_executable(from: &Path, to: &Path) -> Result<()> {
    let binary = fs::read(from).with_context(|| format!("read {}", from.display()))?;
    ensure!(
        memchr::memmem::find(&binary, GLIBC_STARTUP).is_none(),
        "{} is linked statically with glibc, which is only for images: build it for musl",
        from.display()
    );
    fs::write(to, binary)?;
    Ok(fs::set_permissions(to, Permissions::from_mode(0o755))?)
}

pub fn copy_licenses(from: &Path, to: &Path) -> Result<()> {
    fs::create_dir_all(to)?;
    for name in [LICENSE, NOTICES] {
        fs::copy(from.join(name), to.join(name))?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::process::feed;

    #[tokio::test]
    async fn a_binary_with_a_static_glibc_is_rejected() -> Result<()> {
        let dir = tempfile::tempdir()?;
        let (binary, copy) = (dir.path().join("binary"), dir.path().join("copy"));
        for (linking, is_accepted) in [("-pie", true), ("-static", false), ("-static-pie", false)] {
            let mut compile = program("cc", [linking, "-fPIE", "-s", "-xc", "-", "-o"]);
            feed(compile.arg(&binary), "int main(void) { return 0; }").await?;
            let copied = copy_executable(&binary, &copy);
            assert_eq!(copied.is_ok(), is_accepted, "{linking}: {copied:?}");
        }
        Ok(())
    }
}
