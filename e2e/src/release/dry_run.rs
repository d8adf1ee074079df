//! Publishes a release to a registry on loopback, and checks what a user would download.

use crate::build::architecture::Architecture;
use crate::build::cargo::{Build, NODE, OPERATOR};
use crate::build::{cross, tools};
use crate::process::{output, program};
use crate::release::artifacts::{
    self, Artifacts, BuildOptions, CHECKSUMS, DOWNLOADS, Images, PUSHED,
};
use crate::release::images::Buildah;
use crate::release::licenses::{IMAGE_DIR, LICENSE, NOTICES};
use crate::release::packages::Platform;
use crate::release::{VERSION, charts, host_lookup, registry, sbom};
use anyhow::{Context, Result, ensure};
use serde_json::Value;
use std::fs;
use std::path::Path;

/// The `images` check covers the optimized binaries.
const HOW: BuildOptions = BuildOptions {
    quick: true,
    plain_http: true,
};
const APACHE: &str = "Apache License";

pub async fn check() -> Result<()> {
    let work = tempfile::tempdir()?;
    let [port] = ports::reserve()?;
    let address = format!("127.0.0.1:{port}");
    let _server = registry::serve(&work.path().join("registry"), &address).await?;

    let registry = format!("{address}/images");
    let images = Images {
        registry: registry.clone(),
        how: HOW,
    };
    artifacts::push(&images).await?;
    for name in [NODE, OPERATOR] {
        check_image(&format!("{registry}/{name}:{VERSION}"), name).await?;
    }

    let registry = format!("{address}/release");
    let release = artifacts::write(&Artifacts {
        registry: registry.clone(),
        push: true,
        sign: false,
        into: Some(work.path().join("release")),
        tag: Some(format!("v{VERSION}")),
        native_only: true,
        // Linux binaries stand in for those from a Mac, to check their packaging.
        macos: Some(cross::musl(Build::Dev, &DOWNLOADS, Architecture::here()?).await?),
        how: HOW,
    })
    .await?;
    let mut sums = program("sha256sum", ["--check", "--strict", CHECKSUMS]);
    output(sums.current_dir(&release)).await?;
    check_pushed(&release, &registry).await?;
    check_archives(&release).await?;
    check_sbom(&release)
}

/// Pulls each image and chart by the digest that a release signs.
async fn check_pushed(release: &Path, registry: &str) -> Result<()> {
    let pushed = fs::read_to_string(release.join(PUSHED))?;
    let by_digest = |name: &str| {
        let prefix = format!("{registry}/{name}@sha256:");
        let found = pushed.lines().find(|line| line.starts_with(&prefix));
        found.with_context(|| format!("{PUSHED} lacks {name}:\n{pushed}"))
    };
    for name in [NODE, OPERATOR] {
        check_image(by_digest(name)?, name).await?;
    }
    let operator = format!("{registry}/{OPERATOR}:{VERSION}");
    for (chart, wanted) in charts::NAMES
        .iter()
        .zip(["kind: CustomResourceDefinition", &operator])
    {
        let source = format!("oci://{}", by_digest(&format!("charts/{chart}"))?);
        let mut render = program(tools::helm().await?, ["template", "--plain-http"]);
        let rendered = output(render.arg(&source)).await?;
        ensure!(rendered.contains(wanted), "{source} lacks {wanted:?}");
    }
    Ok(())
}

/// Pulls an image, runs its binary, and reads its licenses.
async fn check_image(reference: &str, name: &str) -> Result<()> {
    let buildah = Buildah::new()?;
    let source = format!("docker://{reference}");
    let pull = ["from", "--quiet", "--tls-verify=false", &source];
    let container = buildah.run(&pull).await?;
    let root = buildah.run(&["mount", container.trim()]).await?;
    let root = Path::new(root.trim());
    let licenses = root.join(IMAGE_DIR.trim_start_matches('/'));
    let checked = check_binary(&root.join(name), &licenses).await;
    checked.with_context(|| reference.to_owned())?;
    // Users copy this one into their own images.
    if name == NODE {
        host_lookup::check(&root.join(name), name).await?;
    }
    Ok(())
}

async fn check_archives(release: &Path) -> Result<()> {
    let here = Architecture::here()?;
    for name in DOWNLOADS {
        let file = format!("{name}-{VERSION}-linux-{}", here.oci);
        let checked = check_binary(&release.join(&file), release).await;
        checked.with_context(|| file.clone())?;
        host_lookup::check(&release.join(file), name).await?;
    }
    let tags = format!("manylinux_2_17_{0}.musllinux_1_1_{0}", here.rust);
    let (os, cpu) = Platform::Linux(here).npm_os_and_cpu();
    for (file, binary) in [
        (
            format!("taskstore_bin-{VERSION}-py3-none-{tags}.whl"),
            format!("taskstore_bin-{VERSION}.data/scripts/{NODE}"),
        ),
        (
            format!("taskstore-bin-{os}-{cpu}-{VERSION}.tgz"),
            format!("package/{NODE}"),
        ),
    ] {
        let dir = unpacked(&release.join(&file)).await?;
        let checked = host_lookup::check(&dir.path().join(binary), NODE).await;
        checked.context(file)?;
    }
    for (file, license_dir) in [
        (
            format!("taskstore-{VERSION}-py3-none-any.whl"),
            format!("taskstore-{VERSION}.dist-info/licenses"),
        ),
        (
            format!("taskstore_bin-{VERSION}-py3-none-macosx_11_0_arm64.whl"),
            format!("taskstore_bin-{VERSION}.dist-info/licenses"),
        ),
        (
            format!("taskstore-bin-darwin-arm64-{VERSION}.tgz"),
            "package".to_owned(),
        ),
        (format!("taskstore-npm-{VERSION}.tgz"), "package".to_owned()),
        (format!("taskstore-{VERSION}.tgz"), "taskstore".to_owned()),
    ] {
        let dir = unpacked(&release.join(&file)).await?;
        contains(&dir.path().join(license_dir).join(LICENSE), &[APACHE]).context(file)?;
    }
    Ok(())
}

async fn check_binary(binary: &Path, licenses: &Path) -> Result<()> {
    output(&mut program(binary, ["--help"])).await?;
    contains(&licenses.join(LICENSE), &[APACHE])?;
    let wanted = [
        "\ntokio ",
        "Tokio Contributors",
        "GNU LESSER GENERAL PUBLIC LICENSE",
    ];
    contains(&licenses.join(NOTICES), &wanted)
}

fn check_sbom(release: &Path) -> Result<()> {
    let sbom: Value = serde_json::from_slice(&fs::read(release.join(sbom::FILE))?)?;
    let components = sbom["components"].as_array().context("no components")?;
    let names: Vec<&str> = components
        .iter()
        .filter_map(|one| one["name"].as_str())
        .collect();
    for wanted in ["glibc", "musl", "rust-std", "rustls", "kube"] {
        ensure!(names.contains(&wanted), "the SBOM lacks {wanted}");
    }
    let unlinked = ["windows", "winapi", "serde_derive", "taskstore-e2e"];
    for name in names {
        let is_linked = !unlinked.iter().any(|prefix| name.starts_with(prefix));
        ensure!(is_linked, "the SBOM lists {name}, which is in no binary");
    }
    Ok(())
}

async fn unpacked(archive: &Path) -> Result<tempfile::TempDir> {
    let dir = tempfile::tempdir()?;
    match archive.extension().is_some_and(|end| end == "whl") {
        true => {
            output(program("python3", ["-m", "zipfile", "-e"]).args([archive, dir.path()])).await?
        }
        false => output(program("tar", ["-xf"]).arg(archive).current_dir(&dir)).await?,
    };
    Ok(dir)
}

fn contains(file: &Path, wanted: &[&str]) -> Result<()> {
    let text = fs::read_to_string(file).with_context(|| format!("read {}", file.display()))?;
    for part in wanted {
        ensure!(text.contains(part), "{} lacks {part:?}", file.display());
    }
    Ok(())
}
