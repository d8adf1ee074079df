//! `cargo images` pushes both images to a registry. `cargo xtask artifacts` writes all files of a release, and can push and
//! sign its images and charts too.

use crate::build::architecture::Architecture;
use crate::build::cargo::{self, Build, NODE, OPERATOR, PLUGIN, RELAY};
use crate::build::cross;
use crate::host;
use crate::process::{find, output, program, succeeded};
use crate::progress::step;
use crate::release::images;
use crate::release::packages::{self, Platform};
use crate::release::{VERSION, charts, components, licenses, manifest, pgo, sbom};
use anyhow::{Result, ensure};
use clap::Args;
use std::fs;
use std::path::{Path, PathBuf};

/// Binaries that are published for download. On Linux, they are built for musl.
pub const DOWNLOADS: [&str; 2] = [NODE, PLUGIN];
/// Binaries in the images. They keep glibc, whose resolver tries a pod's search domains whatever `ndots` is.
const IN_IMAGES: [&str; 3] = [NODE, RELAY, OPERATOR];
/// Lists the pushed images and charts with their digests.
pub const PUSHED: &str = "images.txt";
pub const CHECKSUMS: &str = "SHA256SUMS";

/// How images are built and pushed.
#[derive(Args, Clone, Copy, Debug, Default)]
pub struct BuildOptions {
    /// Use the dev profile, for tests. The binaries are larger and slower
    #[arg(long)]
    pub quick: bool,
    /// Push over plain HTTP
    #[arg(long)]
    pub plain_http: bool,
}

#[derive(Args, Debug)]
pub struct Images {
    /// Registry and optional path, such as `registry.example.com/team`
    #[arg(long = "push", value_name = "REGISTRY")]
    pub registry: String,
    #[command(flatten)]
    pub how: BuildOptions,
}

#[derive(Args, Debug)]
pub struct Artifacts {
    /// Registry that the images are pulled from, such as `registry.example.com/team`
    #[arg(long)]
    pub registry: String,
    /// Push the images and charts, and list their digests in `images.txt`
    #[arg(long)]
    pub push: bool,
    /// Sign the images, the charts and `SHA256SUMS` with keyless cosign
    #[arg(long, requires = "push")]
    pub sign: bool,
    /// Output directory. It must be empty or hold a previous output, which is replaced [default: target/artifacts]
    #[arg(long)]
    pub into: Option<PathBuf>,
    /// Release tag. It must match the crate version
    #[arg(long)]
    pub tag: Option<String>,
    /// Build only for this machine's architecture
    #[arg(long)]
    pub native_only: bool,
    /// Directory with `taskstore` and `kubectl-taskstore` from a Mac with Apple silicon, to include them
    #[arg(long, value_name = "DIR")]
    pub macos: Option<PathBuf>,
    #[command(flatten)]
    pub how: BuildOptions,
}

/// Pushes both images for this machine's architecture, and prints the install command.
pub async fn push(settings: &Images) -> Result<()> {
    let registry = registry(&settings.registry)?;
    host::ensure_packages(&[("buildah", "buildah")]).await?;
    let here = [Architecture::here()?];
    let built = cargo::compile_for(build(settings.how), &IN_IMAGES, &here).await?;
    let licenses = licenses::collect(&components::find(&here, false).await?)?;
    let work = tempfile::tempdir()?;
    write_images(&registry, &built[0], here[0], licenses.path(), work.path()).await?;
    push_images(&registry, &here, work.path(), settings.how).await?;
    let file = cargo::target_dir().await?.join("install.yaml");
    fs::write(&file, install_yaml(&registry)?)?;
    println!("kubectl apply -f {}", file.display());
    Ok(())
}

/// Writes a release, and returns its directory.
pub async fn write(settings: &Artifacts) -> Result<PathBuf> {
    let registry = registry(&settings.registry)?;
    if let Some(tag) = &settings.tag {
        let named = tag.strip_prefix('v').unwrap_or(tag);
        ensure!(
            named == VERSION,
            "--tag is {tag}, but the crate version is {VERSION}"
        );
    }
    ensure!(
        !settings.sign || find("cosign").is_some(),
        "--sign needs cosign on the PATH"
    );
    let architectures = match settings.native_only {
        true => vec![Architecture::here()?],
        false => vec![Architecture::here()?, Architecture::other()?],
    };
    let dir = match &settings.into {
        Some(dir) => {
            let is_empty = fs::read_dir(dir).map_or(true, |mut files| files.next().is_none());
            let is_release = dir.join("install.yaml").exists() && dir.join(CHECKSUMS).exists();
            ensure!(
                is_empty || is_release,
                "--into {} is neither empty nor the output of a previous run",
                dir.display()
            );
            dir.clone()
        }
        None => cargo::target_dir().await?.join("artifacts"),
    };
    if dir.exists() {
        fs::remove_dir_all(&dir)?;
    }
    fs::create_dir_all(&dir)?;
    fs::write(dir.join("install.yaml"), install_yaml(&registry)?)?;
    tokio::try_join!(
        binaries_and_images(settings, &registry, &architectures, &dir),
        charts::package(&registry, &dir),
        packages::clients(&dir),
    )?;
    // Nothing is published until everything is built.
    let mut pushed = Vec::new();
    if settings.push {
        pushed = push_images(&registry, &architectures, &dir, settings.how).await?;
        for chart in charts::NAMES {
            let push = charts::push(chart, &dir, &registry, settings.how.plain_http);
            pushed.push(step(&format!("Push the chart {chart}"), push).await?);
        }
        fs::write(dir.join(PUSHED), pushed.join("\n") + "\n")?;
    }
    let mut sums = program("sh", ["-c", "sha256sum -- *"]);
    let sums = output(sums.current_dir(&dir)).await?;
    fs::write(dir.join(CHECKSUMS), sums)?;
    if settings.sign {
        step("Sign the release", sign(&pushed, &dir)).await?;
    }
    Ok(dir)
}

async fn binaries_and_images(
    settings: &Artifacts,
    registry: &str,
    architectures: &[Architecture],
    dir: &Path,
) -> Result<()> {
    host::ensure_packages(&[("buildah", "buildah")]).await?;
    let built = match build(settings.how) {
        Build::Dev => cargo::compile_for(Build::Dev, &IN_IMAGES, architectures).await?,
        Build::Image => pgo::compile_release(&IN_IMAGES, architectures).await?,
    };
    let components = components::find(architectures, settings.macos.is_some()).await?;
    let components = components.with_musl().await?;
    fs::write(dir.join(sbom::FILE), sbom::render(&components))?;
    let licenses = licenses::collect(&components)?;
    packages::copy_licenses(licenses.path(), dir)?;
    if let Some(built) = &settings.macos {
        write_downloads(built, Platform::MacOs, licenses.path(), dir).await?;
    }
    for (architecture, built) in architectures.iter().zip(&built) {
        let musl = cross::musl(build(settings.how), &DOWNLOADS, *architecture).await?;
        write_downloads(&musl, Platform::Linux(*architecture), licenses.path(), dir).await?;
        write_images(registry, built, *architecture, licenses.path(), dir).await?;
    }
    Ok(())
}

async fn write_downloads(
    built: &Path,
    platform: Platform,
    licenses: &Path,
    dir: &Path,
) -> Result<()> {
    for name in DOWNLOADS {
        let file = format!("{name}-{VERSION}-{}", platform.name());
        packages::copy_executable(&built.join(name), &dir.join(file))?;
    }
    packages::binary(&built.join(NODE), platform, licenses, dir).await
}

/// Writes both images of one architecture to `dir`, as OCI archives.
async fn write_images(
    registry: &str,
    binaries: &Path,
    architecture: Architecture,
    licenses: &Path,
    dir: &Path,
) -> Result<()> {
    for name in [NODE, OPERATOR] {
        // Without the registry in its name, the cached image serves every release of these binaries.
        let base =
            images::archive(&reference("localhost", name), name, binaries, architecture).await?;
        let file = image_file(dir, name, architecture);
        licenses::add_to_image(&base, licenses, &reference(registry, name), &file).await?;
    }
    Ok(())
}

/// Pushes both images from `dir`, and returns their names with their digests.
async fn push_images(
    registry: &str,
    architectures: &[Architecture],
    dir: &Path,
    how: BuildOptions,
) -> Result<Vec<String>> {
    let mut pushed = Vec::new();
    for name in [NODE, OPERATOR] {
        let reference = reference(registry, name);
        let archives = architectures.iter().map(|one| image_file(dir, name, *one));
        let archives: Vec<PathBuf> = archives.collect();
        let push = images::push(&reference, &archives, how.plain_http);
        pushed.push(step(&format!("Push {reference}"), push).await?);
    }
    Ok(pushed)
}

fn image_file(dir: &Path, name: &str, architecture: Architecture) -> PathBuf {
    dir.join(format!(
        "{name}-image-{VERSION}-linux-{}.tar",
        architecture.oci
    ))
}

/// Inherits stdout and stderr, because outside a CI job cosign asks the user to log in.
async fn sign(pushed: &[String], dir: &Path) -> Result<()> {
    let mut in_registry = program("cosign", ["sign", "--yes"]);
    in_registry.args(pushed);
    let bundle = format!("--bundle={CHECKSUMS}.bundle");
    let files = program("cosign", ["sign-blob", "--yes", &bundle, CHECKSUMS]);
    for mut cosign in [in_registry, files] {
        succeeded(cosign.current_dir(dir)).await?;
    }
    Ok(())
}

fn install_yaml(registry: &str) -> Result<String> {
    manifest::with_images(&reference(registry, NODE), &reference(registry, OPERATOR))
}

fn reference(registry: &str, name: &str) -> String {
    format!("{registry}/{name}:{VERSION}")
}

/// Lowercases the registry, because account names may have capitals and image names must not.
fn registry(given: &str) -> Result<String> {
    let registry = given.trim_end_matches('/').to_lowercase();
    let fits = |c: char| c.is_ascii_alphanumeric() || "-._:/[]".contains(c);
    ensure!(
        !registry.is_empty() && registry.chars().all(fits) && !registry.contains("//"),
        "{given:?} is not a registry: give its name without https://, like registry.example.com/team"
    );
    Ok(registry)
}

fn build(how: BuildOptions) -> Build {
    match how.quick {
        true => Build::Dev,
        false => Build::Image,
    }
}
