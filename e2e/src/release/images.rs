//! Container images with only static binaries, built with buildah and cached as OCI archives.

use crate::build::architecture::Architecture;
use crate::build::cache::{self, Key};
use crate::build::cargo::{self, Build, NEXT_NODE, NODE, OPERATOR, RELAY, workspace};
use crate::process::{output, program};
use crate::progress::step;
use anyhow::{Context, Result, bail, ensure};
use serde_json::Value;
use std::fs;
use std::path::{Path, PathBuf};
use tokio::process::Command;
use tokio::sync::OnceCell;

/// Maximum size of an image, packed or unpacked, and what each further binary may add.
const BYTES_MAX: u64 = 36 * 1024 * 1024;
const COMPANION_BYTES_MAX: u64 = 10 * 1024 * 1024;
/// The registry in the names of local images. Nothing is ever pulled from it.
const REGISTRY: &str = "taskstore.local";
const ARCHIVE: &str = "image.tar";
/// A member with bugs that tasks of certain kinds trigger.
pub const FAULTY_NODE: &str = "taskstore-faulty";

/// An image archive and the name under which pods find it.
#[derive(Clone, Debug)]
pub struct Image {
    /// `taskstore.local/<binary>:<hash>`. The tag changes with the content, so a changed binary is rolled out.
    pub reference: String,
    pub archive: PathBuf,
}

impl Image {
    pub fn repository(&self) -> &str {
        self.reference
            .rsplit_once(':')
            .map_or(self.reference.as_str(), |(repository, _)| repository)
    }

    pub fn tag(&self) -> &str {
        self.reference
            .rsplit_once(':')
            .map_or("latest", |(_, tag)| tag)
    }
}

#[derive(Clone, Debug)]
pub struct Product {
    pub node: Image,
    pub operator: Image,
}

pub async fn product() -> Result<Product> {
    static PRODUCT: OnceCell<Product> = OnceCell::const_new();
    PRODUCT
        .get_or_try_init(|| packed(Build::Dev))
        .await
        .cloned()
}

pub async fn packed(build: Build) -> Result<Product> {
    let built = cargo::compile_static(build, &[NODE, RELAY, OPERATOR]).await?;
    let (node, operator) = (built.join(NODE), built.join(OPERATOR));
    let (node, operator) = tokio::try_join!(pack(NODE, &node), pack(OPERATOR, &operator))?;
    Ok(Product { node, operator })
}

pub async fn next_version() -> Result<Image> {
    let binary = cargo::compile_static(Build::Dev, &[NEXT_NODE, RELAY])
        .await?
        .join(NEXT_NODE);
    pack(NODE, &binary).await
}

pub async fn faulty() -> Result<Image> {
    let built = cargo::compile_static(Build::Dev, &[FAULTY_NODE, RELAY]).await?;
    pack(NODE, &built.join(FAULTY_NODE)).await
}

/// An image with another version's static binary, and this version's relay.
pub async fn of_member(binary: &Path) -> Result<Image> {
    let (built, dir) = (
        cargo::compile_static(Build::Dev, &[RELAY]).await?,
        tempfile::tempdir()?,
    );
    fs::copy(binary, dir.path().join(NODE))?;
    fs::copy(built.join(RELAY), dir.path().join(RELAY))?;
    pack(NODE, &dir.path().join(NODE)).await
}

/// An image with another version's static operator.
pub async fn of_operator(binary: &Path) -> Result<Image> {
    pack(OPERATOR, binary).await
}

/// An image that holds `binary` under `name`.
async fn pack(name: &str, binary: &Path) -> Result<Image> {
    let containerfile = containerfile();
    let tag = key(&contents(name, binary), &containerfile)?.short();
    let reference = format!("{REGISTRY}/{name}:{tag}");
    let here = Architecture::here()?;
    let archive = from_binary(name, &reference, binary, &containerfile, here).await?;
    Ok(Image { reference, archive })
}

/// Builds an archive of one of the product's images under its public name.
pub async fn archive(
    reference: &str,
    name: &str,
    binaries: &Path,
    architecture: Architecture,
) -> Result<PathBuf> {
    let binary = binaries.join(name);
    from_binary(name, reference, &binary, &containerfile(), architecture).await
}

/// Returns the other binaries in the image of this one.
pub(super) fn companions(name: &str) -> &'static [&'static str] {
    if name == NODE { &[RELAY] } else { &[] }
}

/// Returns the name and source of each file in an image. Companions come from the directory of `binary`.
fn contents<'a>(name: &'a str, binary: &Path) -> Vec<(&'a str, PathBuf)> {
    let mut files = vec![(name, binary.to_owned())];
    for companion in companions(name) {
        files.push((companion, binary.with_file_name(companion)));
    }
    files
}

fn key(contents: &[(&str, PathBuf)], containerfile: &Path) -> Result<Key> {
    let key = Key::default().file(containerfile)?;
    contents.iter().try_fold(key, |key, file| key.file(&file.1))
}

pub(super) fn containerfile() -> PathBuf {
    workspace().join("charts/Containerfile")
}

/// Pushes an image with all its architectures, one from each archive. Returns its name with its digest.
pub async fn push(reference: &str, archives: &[PathBuf], plain_http: bool) -> Result<String> {
    let buildah = Buildah::new()?;
    buildah.run(&["manifest", "create", reference]).await?;
    for archive in archives {
        let archive = format!("oci-archive:{}", archive.display());
        buildah
            .run(&["manifest", "add", reference, &archive])
            .await?;
    }
    let digest = buildah.0.path().join("digest");
    let digest_file = format!("--digestfile={}", digest.display());
    let tls = format!("--tls-verify={}", !plain_http);
    let there = format!("docker://{reference}");
    let options = ["manifest", "push", "--all", &tls, &digest_file];
    buildah
        .run(&[&options[..], &[reference, &there]].concat())
        .await?;
    let repository = reference.rsplit_once(':').map_or(reference, |name| name.0);
    Ok(format!("{repository}@{}", fs::read_to_string(digest)?))
}

/// Runs buildah with a temporary directory for its images, which is removed when this is dropped.
pub(super) struct Buildah(tempfile::TempDir);

impl Buildah {
    pub(super) fn new() -> Result<Self> {
        Ok(Self(tempfile::tempdir()?))
    }

    pub(super) fn command(&self, arguments: &[&str]) -> Command {
        let mut command = program("buildah", ["--storage-driver=vfs"]);
        command
            .arg(format!("--root={}", self.0.path().join("root").display()))
            .arg(format!("--runroot={}", self.0.path().join("run").display()))
            .args(arguments);
        command
    }

    pub(super) async fn run(&self, arguments: &[&str]) -> Result<String> {
        output(&mut self.command(arguments)).await
    }

    /// Writes an image to an OCI archive in `dir`, and returns its path.
    pub(super) async fn export(&self, image: &str, dir: &Path, reference: &str) -> Result<PathBuf> {
        let file = dir.join(ARCHIVE);
        let archive = format!("oci-archive:{}:{reference}", file.display());
        self.run(&["push", "--quiet", image, &archive]).await?;
        Ok(file)
    }
}

/// Returns the same image under another tag, as a rebuild of the same sources would give.
pub async fn again(image: &Image) -> Result<Image> {
    let (reference, source) = (format!("{}-again", image.reference), &image.archive);
    let key = Key::default().text(&reference).file(source)?;
    let dir = cache::entry("images", "again", &key, async |fresh| {
        let buildah = Buildah::new()?;
        let from = format!("oci-archive:{}", source.display());
        let id = buildah.run(&["pull", "--quiet", &from]).await?;
        buildah
            .export(id.trim(), &fresh, &reference)
            .await
            .map(drop)
    })
    .await?;
    let archive = dir.join(ARCHIVE);
    Ok(Image { reference, archive })
}

pub struct Sizes {
    /// Size with compressed layers, as a registry serves the image.
    pub archive_bytes: u64,
    pub unpacked_bytes: u64,
    bytes_max: u64,
}

/// Checks that the image contains exactly its binaries, all executable, and does not run as root.
pub async fn check(image: &Image, binary_name: &str) -> Result<Sizes> {
    let mut sizes = Sizes {
        archive_bytes: fs::metadata(&image.archive)?.len(),
        unpacked_bytes: 0,
        bytes_max: BYTES_MAX + companions(binary_name).len() as u64 * COMPANION_BYTES_MAX,
    };
    let work = tempfile::tempdir()?;
    let mut unpack = program("tar", ["-xf"]);
    output(unpack.arg(&image.archive).arg("-C").arg(work.path())).await?;
    let blob = |descriptor: &Value| -> Result<PathBuf> {
        let digest = descriptor["digest"].as_str().context("no digest")?;
        Ok(work.path().join("blobs").join(digest.replace(':', "/")))
    };
    let index = read_json(&work.path().join("index.json"))?;
    let manifests = index["manifests"].as_array().context("no manifests")?;
    let [manifest] = manifests.as_slice() else {
        bail!("{} contains {} images", image.reference, manifests.len());
    };
    let manifest = read_json(&blob(manifest)?)?;
    let config = read_json(&blob(&manifest["config"])?)?;
    let user = config["config"]["User"].as_str().unwrap_or_default();
    // User and group must be numbers, because the image has no file in which names could be looked up.
    ensure!(
        user.split(':')
            .all(|id| id.parse().is_ok_and(|id: u32| id > 0)),
        "{} runs as {user:?} instead of a numeric, non-root user and group",
        image.reference
    );
    let mut files = Vec::new();
    for layer in manifest["layers"].as_array().context("no layers")? {
        let mut list = program("tar", ["--numeric-owner", "-tvf"]);
        let text = output(list.arg(blob(layer)?)).await?;
        // Each line has mode, owner, size, date, time and name.
        for line in text.lines() {
            let fields: Vec<&str> = line.split_whitespace().collect();
            let &[mode, _, bytes, _, _, name] = fields.as_slice() else {
                bail!("{} contains {line:?}", image.reference);
            };
            ensure!(
                mode.ends_with('x'),
                "{name} in {} has the mode {mode}, so {user} cannot run it",
                image.reference
            );
            sizes.unpacked_bytes += bytes.parse::<u64>()?;
            files.push(name.to_owned());
        }
    }
    let expected = [&[binary_name], companions(binary_name)].concat();
    ensure!(
        files == expected,
        "{} contains {files:?} instead of {expected:?}",
        image.reference
    );
    Ok(sizes)
}

pub fn check_size(image: &Image, sizes: &Sizes) -> Result<()> {
    let largest = sizes.archive_bytes.max(sizes.unpacked_bytes);
    ensure!(
        largest <= sizes.bytes_max,
        "{} has {largest} bytes, the limit is {}",
        image.reference,
        sizes.bytes_max
    );
    Ok(())
}

fn read_json(path: &Path) -> Result<Value> {
    let bytes = fs::read(path).with_context(|| format!("read {}", path.display()))?;
    serde_json::from_slice(&bytes).with_context(|| format!("parse {}", path.display()))
}

/// Builds an OCI archive of `binary` and its companions under the name `image`.
///
/// The Containerfile must have a stage named `binary_name`.
pub async fn from_binary(
    binary_name: &str,
    image: &str,
    binary: &Path,
    containerfile: &Path,
    architecture: Architecture,
) -> Result<PathBuf> {
    let contents = contents(binary_name, binary);
    let key = key(&contents, containerfile)?;
    let key = key.text(image).text(architecture.oci);
    let dir = cache::entry("images", binary_name, &key, async |fresh| {
        step(&format!("Build image {image}"), async {
            let buildah = Buildah::new()?;
            let context = buildah.0.path().join("context");
            fs::create_dir(&context)?;
            for (name, source) in &contents {
                fs::copy(source, context.join(name))
                    .with_context(|| format!("copy {}", source.display()))?;
            }
            let mut build = buildah.command(&["build", "--pull-never", "--isolation=chroot"]);
            build
                .args(["--timestamp=0", "--arch", architecture.oci])
                .arg("--build-arg=BINARIES=prebuilt")
                .args(["--target", binary_name, "--tag", image, "--file"])
                .args([containerfile, &context]);
            output(&mut build).await?;
            buildah.export(image, &fresh, image).await.map(drop)
        })
        .await
    })
    .await?;
    Ok(dir.join(ARCHIVE))
}
