//! `cargo images` pushes both images to a registry. `cargo artifacts` writes all files of a release, and can push the
//! images too.

use crate::process::{output, program};
use crate::programs::{self, Build, NODE, OPERATOR, PLUGIN, RELAY, cargo, workspace};
use crate::progress::{say, step};
use crate::release::images::{self, Architecture};
use crate::release::{manifest, pgo};
use crate::{binaries, host, python, typescript};
use anyhow::{Context, Result, ensure};
use clap::Args;
use serde_json::json;
use std::fs;
use std::path::{Path, PathBuf};

const VERSION: &str = env!("CARGO_PKG_VERSION");
/// Binaries that are published for download.
const DOWNLOADS: [&str; 2] = [NODE, PLUGIN];
/// Lists the pushed images with their digests, for signing.
const PUSHED: &str = "images.txt";
const CHECKSUMS: &str = "SHA256SUMS";
const CHARTS: [&str; 2] = ["taskstore-crds", "taskstore"];

/// How images are built and pushed.
#[derive(Args, Clone, Copy, Debug, Default)]
pub struct BuildOptions {
    /// Use the quick profile, for tests. The binaries are larger and slower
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
    registry: String,
    #[command(flatten)]
    how: BuildOptions,
}

#[derive(Args, Debug)]
pub struct Artifacts {
    /// Registry that the images are pulled from, such as `registry.example.com/team`
    #[arg(long)]
    pub registry: String,
    /// Push the images, and list them with their digests in `images.txt`
    #[arg(long)]
    pub push: bool,
    /// Output directory. It must be empty or hold an earlier release, which is replaced [default: target/artifacts]
    #[arg(long)]
    pub into: Option<PathBuf>,
    /// Release tag. It must match the crate version
    #[arg(long)]
    pub tag: Option<String>,
    /// Build only for this machine's architecture
    #[arg(long, alias = "only-here")]
    pub native_only: bool,
    #[command(flatten)]
    pub how: BuildOptions,
}

/// Pushes both images for this machine's architecture, and prints the install command.
pub async fn push(settings: &Images) -> Result<()> {
    let registry = registry(&settings.registry)?;
    host::ensure_packages(&[("buildah", "buildah")]).await?;
    let here = [Architecture::here()?];
    let built = programs::compile_for(build(settings.how), &[NODE, RELAY, OPERATOR], &here).await?;
    for name in [NODE, OPERATOR] {
        let reference = reference(&registry, name);
        let archive = images::archive(&reference, name, &built[0], here[0]).await?;
        publish(&reference, &[archive], settings.how).await?;
    }
    let file = programs::target_dir().await?.join("install.yaml");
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
                "--into {} is neither empty nor an earlier release",
                dir.display()
            );
            dir.clone()
        }
        None => programs::target_dir().await?.join("artifacts"),
    };
    if dir.exists() {
        fs::remove_dir_all(&dir)?;
    }
    fs::create_dir_all(&dir)?;
    fs::write(dir.join("install.yaml"), install_yaml(&registry)?)?;
    tokio::try_join!(
        binaries_and_images(settings, &registry, &architectures, &dir),
        charts(&registry, &dir),
        wheel(&dir),
        npm_archive(&dir),
        sbom(&dir),
    )?;
    let mut sums = program("sh", ["-c", "sha256sum -- *"]);
    let sums = output(sums.current_dir(&dir)).await?;
    fs::write(dir.join(CHECKSUMS), sums)?;
    Ok(dir)
}

async fn binaries_and_images(
    settings: &Artifacts,
    registry: &str,
    architectures: &[Architecture],
    dir: &Path,
) -> Result<()> {
    host::ensure_packages(&[("buildah", "buildah")]).await?;
    let names = [NODE, RELAY, OPERATOR, PLUGIN];
    let built = match build(settings.how) {
        Build::Quick => programs::compile_for(Build::Quick, &names, architectures).await?,
        Build::Image => pgo::compile_release(&names, architectures).await?,
    };
    let made_for = || architectures.iter().zip(&built);
    for (architecture, built) in made_for() {
        for name in DOWNLOADS {
            let file = format!("{name}-{VERSION}-linux-{}", architecture.oci);
            fs::copy(built.join(name), dir.join(file))?;
        }
    }
    let mut pushed = String::new();
    for name in [NODE, OPERATOR] {
        let reference = reference(registry, name);
        let mut archives = Vec::new();
        for (architecture, built) in made_for() {
            let archive = images::archive(&reference, name, built, *architecture).await?;
            let file = format!("{name}-image-{VERSION}-linux-{}.tar", architecture.oci);
            fs::copy(&archive, dir.join(file))?;
            archives.push(archive);
        }
        if settings.push {
            pushed += &publish(&reference, &archives, settings.how).await?;
            pushed += "\n";
        }
    }
    if settings.push {
        fs::write(dir.join(PUSHED), pushed)?;
    }
    Ok(())
}

async fn publish(reference: &str, archives: &[PathBuf], how: BuildOptions) -> Result<String> {
    let push = images::push(reference, archives, how.plain_http);
    step(&format!("Push {reference}"), push).await
}

/// Packages both charts with these images as their defaults.
async fn charts(registry: &str, dir: &Path) -> Result<()> {
    let helm = binaries::helm().await?;
    let work = tempfile::tempdir()?;
    for chart in CHARTS {
        let source = workspace().join("charts").join(chart);
        output(program("cp", ["--recursive"]).arg(source).arg(work.path())).await?;
        let copy = work.path().join(chart);
        let values = copy.join("values.yaml");
        if chart == CHARTS[1] {
            let mut text = fs::read_to_string(&values)?;
            for name in [NODE, OPERATOR] {
                let own = format!("repository: {name}\n");
                ensure!(text.contains(&own), "{chart} does not contain {own:?}");
                text = text.replace(&own, &format!("repository: {registry}/{name}\n"));
            }
            fs::write(&values, text)?;
        }
        let mut package = program(&helm, ["package", "--destination"]);
        output(package.arg(dir).arg(copy)).await?;
    }
    Ok(())
}

async fn wheel(dir: &Path) -> Result<()> {
    host::ensure_packages(&[("python3-pip", "pip")]).await?;
    let mut wheel = program("pip", ["wheel", "--quiet", "--no-deps", "--wheel-dir"]);
    wheel.arg(dir).arg(workspace().join(python::PACKAGE));
    output(&mut wheel).await.map(drop)
}

/// The archive is renamed, because npm gives it the same file name as Helm gives the chart.
async fn npm_archive(dir: &Path) -> Result<()> {
    let file = dir.join(format!("taskstore-npm-{VERSION}.tgz"));
    fs::copy(typescript::archive().await?, file)?;
    Ok(())
}

/// Writes a CycloneDX SBOM of the binaries.
async fn sbom(dir: &Path) -> Result<()> {
    let mut tree = cargo(&["tree", "--locked", "--edges=normal", "--target=all"]);
    tree.args(["--package=taskstore-node", "--package=taskstore-operator"]);
    tree.arg("--package=taskstore-relay");
    let text = output(tree.args(["--prefix=none", "--format={p}|{l}"])).await?;
    let mut lines: Vec<&str> = text.lines().filter(|line| line.contains('|')).collect();
    lines.sort_unstable();
    lines.dedup();
    let mut components = Vec::new();
    for line in lines {
        let (package, license) = line.split_once('|').context("the format has a bar")?;
        let mut words = package.split_whitespace();
        let (name, version) = (words.next(), words.next());
        let (name, version) = name.zip(version).context("a package has a version")?;
        let version = version.trim_start_matches('v');
        // cargo marks a repeated package with `(*)`.
        let license = license.trim_end_matches(" (*)").replace('/', " OR ");
        let component = json!({
            "type": "library",
            "bom-ref": format!("{name}@{version}"),
            "name": name,
            "version": version,
            "purl": format!("pkg:cargo/{name}@{version}"),
            "licenses": [{"expression": license}],
        });
        if !components.contains(&component) {
            components.push(component);
        }
    }
    let list = json!({
        "bomFormat": "CycloneDX",
        "specVersion": "1.6",
        "version": 1,
        "metadata": {"component": {"type": "application", "name": NODE, "version": VERSION}},
        "components": components,
    });
    fs::write(dir.join("sbom.cdx.json"), format!("{list:#}\n"))?;
    say(&format!("The SBOM lists {} packages", components.len()));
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
        true => Build::Quick,
        false => Build::Image,
    }
}
