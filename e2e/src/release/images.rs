//! Container images with a single static binary, built with buildah and cached as OCI archives.

use crate::cache::{self, Key};
use crate::process::{output, program};
use crate::programs::{self, Build, NEXT_NODE, NODE, OPERATOR, workspace};
use crate::progress::step;
use anyhow::{Context, Result, bail, ensure};
use serde::Deserialize;
use std::fs;
use std::path::{Path, PathBuf};
use tokio::sync::OnceCell;

/// Maximum size of an image, packed or unpacked.
pub const BYTES_MAX: u64 = 28 * 1024 * 1024;
/// The registry in the names of local images. Nothing is ever pulled from it.
const REGISTRY: &str = "taskstore.local";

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

/// The product's two images.
#[derive(Clone, Debug)]
pub struct Product {
    pub node: Image,
    pub operator: Image,
}

/// Builds both images with the quick profile, once per process.
pub async fn product() -> Result<Product> {
    static PRODUCT: OnceCell<Product> = OnceCell::const_new();
    PRODUCT
        .get_or_try_init(|| packed(Build::Quick))
        .await
        .cloned()
}

pub async fn packed(build: Build) -> Result<Product> {
    let built = programs::compile_as(build, &[NODE, OPERATOR]).await?;
    let (node, operator) = (built.join(NODE), built.join(OPERATOR));
    let (node, operator) = tokio::try_join!(
        pack(NODE, &node, "node/Containerfile"),
        pack(OPERATOR, &operator, "operator/Containerfile"),
    )?;
    Ok(Product { node, operator })
}

/// An image of the member's next version.
pub async fn next_version() -> Result<Image> {
    let program = programs::compile(&[NEXT_NODE]).await?.join(NEXT_NODE);
    pack(NODE, &program, "node/Containerfile").await
}

/// An image that holds `binary` under `name`.
async fn pack(name: &str, binary: &Path, containerfile: &str) -> Result<Image> {
    let containerfile = workspace().join(containerfile);
    let tag = Key::default().file(binary)?.file(&containerfile)?.short();
    let reference = format!("{REGISTRY}/{name}:{tag}");
    let here = Architecture::here()?;
    let archive = from_binary(name, &reference, binary, &containerfile, here).await?;
    Ok(Image { reference, archive })
}

/// Builds an archive of one of the product's images under its public name.
pub async fn archive(
    reference: &str,
    name: &str,
    programs: &Path,
    architecture: Architecture,
) -> Result<PathBuf> {
    let dir = if name == NODE { "node" } else { "operator" };
    let containerfile = workspace().join(dir).join("Containerfile");
    let program = programs.join(name);
    from_binary(name, reference, &program, &containerfile, architecture).await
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

/// A CPU architecture, by its Rust and OCI names.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Architecture {
    pub rust: &'static str,
    pub oci: &'static str,
}

impl Architecture {
    const ALL: [Self; 2] = [
        Self {
            rust: "x86_64",
            oci: "amd64",
        },
        Self {
            rust: "aarch64",
            oci: "arm64",
        },
    ];

    /// Returns the architecture of this machine.
    pub fn here() -> Result<Self> {
        let mut all = Self::ALL.into_iter();
        let here = all.find(|one| one.rust == std::env::consts::ARCH);
        here.context("images are made for x86-64 and arm64")
    }

    /// Returns the architecture that this machine does not have.
    pub fn other() -> Result<Self> {
        let here = Self::here()?;
        let mut all = Self::ALL.into_iter();
        all.find(|one| *one != here).context("there are two")
    }
}

/// Runs buildah with a temporary directory for its images, which is removed when this is dropped.
struct Buildah(tempfile::TempDir);

impl Buildah {
    fn new() -> Result<Self> {
        Ok(Self(tempfile::tempdir()?))
    }

    async fn run(&self, arguments: &[&str]) -> Result<String> {
        let mut command = program("buildah", ["--storage-driver=vfs"]);
        command
            .arg(format!("--root={}", self.0.path().join("root").display()))
            .arg(format!("--runroot={}", self.0.path().join("run").display()));
        output(command.args(arguments)).await
    }
}

/// Returns the same image under another tag, as a rebuild of the same sources would give.
pub async fn again(image: &Image) -> Result<Image> {
    let (reference, source) = (format!("{}-again", image.reference), &image.archive);
    let key = Key::default().text(&reference).file(source)?;
    let dir = cache::entry("images", "again", &key, async |fresh| {
        let archive = format!(
            "oci-archive:{}:{reference}",
            fresh.join("image.tar").display()
        );
        let buildah = Buildah::new()?;
        let from = format!("oci-archive:{}", source.display());
        let id = buildah.run(&["pull", "--quiet", &from]).await?;
        let push = ["push", "--quiet", id.trim(), &archive];
        buildah.run(&push).await.map(drop)
    })
    .await?;
    let archive = dir.join("image.tar");
    Ok(Image { reference, archive })
}

pub struct Sizes {
    /// Size with compressed layers, as a registry serves the image.
    pub archive_bytes: u64,
    pub unpacked_bytes: u64,
}

/// Checks that the image contains only the binary, and does not run as root.
pub async fn check(image: &Image, program_name: &str) -> Result<Sizes> {
    let mut sizes = Sizes {
        archive_bytes: fs::metadata(&image.archive)?.len(),
        unpacked_bytes: 0,
    };
    let work = tempfile::tempdir()?;
    let mut unpack = program("tar", ["-xf"]);
    output(unpack.arg(&image.archive).arg("-C").arg(work.path())).await?;
    let index: Manifests = read_json(&work.path().join("index.json"))?;
    let blob = |digest: &str| work.path().join("blobs").join(digest.replace(':', "/"));
    ensure!(
        index.manifests.len() == 1,
        "{} contains {} images",
        image.reference,
        index.manifests.len()
    );
    let manifest: Layers = read_json(&blob(&index.manifests[0].digest))?;
    let config: ImageConfig = read_json(&blob(&manifest.config.digest))?;
    let user = config.config.user;
    // User and group must be numbers, because the image has no file in which names could be looked up.
    ensure!(
        user.split(':')
            .all(|id| id.parse().is_ok_and(|id: u32| id > 0)),
        "{} runs as {user:?} instead of a numeric, non-root user and group",
        image.reference
    );
    let mut files = Vec::new();
    for layer in &manifest.layers {
        let mut list = program("tar", ["--numeric-owner", "-tvf"]);
        let text = output(list.arg(blob(&layer.digest))).await?;
        // Each line has mode, owner, size, date, time and name.
        for line in text.lines() {
            let fields: Vec<&str> = line.split_whitespace().collect();
            let &[_, _, bytes, _, _, name] = fields.as_slice() else {
                bail!("{} contains {line:?}", image.reference);
            };
            sizes.unpacked_bytes += bytes.parse::<u64>()?;
            files.push(name.to_owned());
        }
    }
    ensure!(
        files == [program_name],
        "{} contains {files:?} instead of only {program_name}",
        image.reference
    );
    Ok(sizes)
}

pub fn check_size(image: &Image, sizes: &Sizes) -> Result<()> {
    let largest = sizes.archive_bytes.max(sizes.unpacked_bytes);
    ensure!(
        largest <= BYTES_MAX,
        "{} has {largest} bytes, the limit is {BYTES_MAX}",
        image.reference
    );
    Ok(())
}

#[derive(Deserialize)]
struct Manifests {
    manifests: Vec<Digest>,
}

#[derive(Deserialize)]
struct Layers {
    config: Digest,
    layers: Vec<Digest>,
}

#[derive(Deserialize)]
struct ImageConfig {
    config: RunConfig,
}

#[derive(Deserialize)]
struct RunConfig {
    #[serde(rename = "User", default)]
    user: String,
}

#[derive(Deserialize)]
struct Digest {
    digest: String,
}

fn read_json<T: serde::de::DeserializeOwned>(path: &Path) -> Result<T> {
    let bytes = fs::read(path).with_context(|| format!("read {}", path.display()))?;
    serde_json::from_slice(&bytes).with_context(|| format!("parse {}", path.display()))
}

/// Builds an OCI archive of `binary` under the name `image`.
///
/// The Containerfile copies the binary from its context, as plain `docker build` does too.
pub async fn from_binary(
    program_name: &str,
    image: &str,
    binary: &Path,
    containerfile: &Path,
    architecture: Architecture,
) -> Result<PathBuf> {
    let key = Key::default()
        .text(image)
        .text(architecture.oci)
        .file(binary)?
        .file(containerfile)?;
    let dir = cache::entry("images", program_name, &key, async |fresh| {
        step(
            &format!("Build image {image}"),
            build(
                &fresh,
                program_name,
                image,
                binary,
                containerfile,
                architecture,
            ),
        )
        .await
    })
    .await?;
    Ok(dir.join("image.tar"))
}

async fn build(
    dir: &Path,
    name: &str,
    image: &str,
    binary: &Path,
    containerfile: &Path,
    architecture: Architecture,
) -> Result<()> {
    let buildah = Buildah::new()?;
    let context = buildah.0.path().join("context");
    fs::create_dir(&context)?;
    fs::copy(binary, context.join(name)).with_context(|| format!("copy {}", binary.display()))?;
    buildah
        .run(&[
            "build",
            "--isolation=chroot",
            "--timestamp=0",
            "--arch",
            architecture.oci,
            "--tag",
            image,
            "--file",
            &containerfile.to_string_lossy(),
            &context.to_string_lossy(),
        ])
        .await?;
    let archive = format!("oci-archive:{}:{image}", dir.join("image.tar").display());
    buildah.run(&["push", "--quiet", image, &archive]).await?;
    Ok(())
}
