//! Builds both images from source with the Containerfile, as a user without Rust does, and runs their binaries.
//!
//! Nothing is pulled from a registry. The base image is made from Debian's packages, and this machine's Rust toolchain
//! and the vendored crates are mounted into it.

use crate::build::cargo::{NODE, OPERATOR, cargo, workspace};
use crate::build::tools;
use crate::host;
use crate::process::{output, run, succeeded};
use crate::progress::step;
use crate::release::images::{self, Buildah, Image};
use crate::release::{VERSION, host_lookup, manifest};
use anyhow::{Result, ensure};
use std::fs;
use std::path::Path;

const BASE_IMAGE: &str = "localhost/rust";
/// The Debian release and the C toolchain of the Containerfile's default base image.
const DEBIAN: [&str; 3] = ["--variant=apt", "--include=gcc,libc6-dev", "bookworm"];

pub async fn check() -> Result<()> {
    host::require_root()?;
    host::ensure_packages(&[("buildah", "buildah")]).await?;
    let (buildah, work) = (Buildah::new()?, tempfile::tempdir()?);
    step("Make the base image", make_base_image(&buildah)).await?;
    let mounts = step("Vendor the crates", rust_mounts(work.path())).await?;
    for name in [NODE, OPERATOR] {
        let reference = manifest::default_image(name);
        // With `--layers`, the second image reuses the compiled binaries.
        let mut build =
            buildah.command(&["build", "--layers", "--pull-never", "--isolation=chroot"]);
        build
            .args(&mounts)
            .arg(format!("--build-arg=RUST_IMAGE={BASE_IMAGE}"))
            .arg("--build-arg=PROFILE=unoptimized")
            .args(["--target", name, "--tag", &reference, "--file"])
            .args([images::containerfile().as_path(), workspace()]);
        succeeded(&mut build).await?;
        run_binaries(&buildah, &reference, name).await?;
        let archive = buildah.export(&reference, work.path(), &reference).await?;
        images::check(&Image { reference, archive }, name).await?;
    }
    Ok(())
}

async fn make_base_image(buildah: &Buildah) -> Result<()> {
    let root = tools::debian_root("base-image", &DEBIAN).await?;
    let root = root.display().to_string();
    for arguments in [
        ["from", "--name=base", "scratch"],
        ["add", "base", &root],
        ["config", "--env=PATH=/rust/bin:/usr/bin", "base"],
        ["commit", "base", BASE_IMAGE],
    ] {
        buildah.run(&arguments).await?;
    }
    Ok(())
}

/// Returns the buildah flags that mount the toolchain and the crates, which this vendors into `dir`.
async fn rust_mounts(dir: &Path) -> Result<[String; 3]> {
    let (crates, config) = (dir.join("crates"), dir.join("config.toml"));
    let mut vendor = cargo(&["vendor", "--locked", "--respect-source-config"]);
    fs::write(&config, output(vendor.arg(&crates)).await?)?;
    let toolchain = run("rustc --print=sysroot").await?;
    Ok([
        format!("--volume={}:/rust:ro", toolchain.trim()),
        format!("--volume={0}:{0}:ro", crates.display()),
        format!("--volume={}:/.cargo/config.toml:ro", config.display()),
    ])
}

/// Runs each binary in its image, as the image's user. Only a static binary can start there.
async fn run_binaries(buildah: &Buildah, reference: &str, name: &str) -> Result<()> {
    let container = buildah.run(&["from", "--pull-never", reference]).await?;
    for binary in [&[name], images::companions(name)].concat() {
        let mut version = buildah.command(&["run", "--isolation=chroot", container.trim()]);
        let printed = output(version.args([&format!("/{binary}"), "--version"])).await?;
        ensure!(
            printed.starts_with(&format!("{binary} {VERSION}")),
            "`{binary} --version` printed {printed:?}"
        );
    }
    if name == NODE {
        let root = buildah.run(&["mount", container.trim()]).await?;
        host_lookup::check(&Path::new(root.trim()).join(NODE), NODE).await?;
    }
    Ok(())
}
