//! Collects the license texts that must accompany the binaries, and adds them to images.

use crate::build::cargo::workspace;
use crate::release::components::{Components, Crate, Glibc};
use crate::release::images::Buildah;
use anyhow::{Context, Result};
use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

pub const LICENSE: &str = "LICENSE";
pub const NOTICES: &str = "THIRD-PARTY-NOTICES";
/// Where an image has both files.
pub const IMAGE_DIR: &str = "/licenses/";

/// How the name of a license file begins, in lowercase.
const PREFIXES: [&str; 6] = [
    "copying",
    "copyright",
    "licence",
    "license",
    "notice",
    "unlicense",
];
/// Extensions of code and settings that have such a name.
const NOT_TEXT: [&str; 3] = ["json", "rs", "toml"];
/// Where Debian and Fedora keep the license of glibc.
const LGPL: [&str; 2] = [
    "/usr/share/common-licenses/LGPL-2.1",
    "/usr/share/licenses/glibc/COPYING.LIB",
];

/// Copies TaskStore's own license into `dir`.
pub fn copy_own(dir: &Path) -> Result<()> {
    fs::copy(workspace().join(LICENSE), dir.join(LICENSE))?;
    Ok(())
}

/// Returns a temporary directory with `LICENSE` and `THIRD-PARTY-NOTICES`.
pub fn collect(components: &Components) -> Result<tempfile::TempDir> {
    let dir = tempfile::tempdir()?;
    copy_own(dir.path())?;
    fs::write(dir.path().join(NOTICES), notices(components)?)?;
    Ok(dir)
}

/// Writes the image in the archive `base` to the archive `file`, named `reference`, with the licenses as a new layer.
pub async fn add_to_image(
    base: &Path,
    licenses: &Path,
    reference: &str,
    file: &Path,
) -> Result<()> {
    let buildah = Buildah::new()?;
    let base = format!("oci-archive:{}", base.display());
    let container = buildah.run(&["from", "--quiet", &base]).await?;
    let container = container.trim();
    for name in [LICENSE, NOTICES] {
        let source = licenses.join(name).display().to_string();
        let copy = ["copy", "--chmod=644", container, &source, IMAGE_DIR];
        buildah.run(&copy).await?;
    }
    let archive = format!("oci-archive:{}:{reference}", file.display());
    let commit = ["commit", "--timestamp=0", "--disable-compression=false"];
    let commit = [&commit[..], &[container, &archive]].concat();
    buildah.run(&commit).await.map(drop)
}

/// Lists every third-party component, and then each distinct license text once.
fn notices(components: &Components) -> Result<String> {
    let mut list = vec![format!(
        "Rust standard library {}, MIT OR Apache-2.0, https://github.com/rust-lang/rust",
        components.rust_version
    )];
    let mut users_of_text = BTreeMap::<String, Vec<String>>::new();
    let mut add = |file: &Path, user: &str| -> Result<()> {
        let bytes = fs::read(file).with_context(|| format!("read {}", file.display()))?;
        let text = String::from_utf8_lossy(&bytes).replace("\r\n", "\n");
        let users = users_of_text.entry(text.trim_end().to_owned()).or_default();
        users.push(user.to_owned());
        users.dedup();
        Ok(())
    };
    for glibc in &components.glibc {
        let version = glibc
            .package
            .as_ref()
            .map_or(&glibc.version, |package| &package.version);
        let name = format!("glibc {version}");
        list.push(format!(
            "{name}, LGPL-2.1-or-later, https://sourceware.org/glibc"
        ));
        glibc_files(glibc).try_for_each(|file| add(&file, &name))?;
    }
    for library in &components.from_zig {
        let name = format!("{} {}", library.name, library.version);
        list.push(format!("{name}, {}", library.license));
        for file in &library.license_files {
            add(file, &name)?;
        }
    }
    for one in components.crates.iter().filter(|one| one.source.is_some()) {
        let name = format!("{} {}", one.name, one.version);
        let files = license_files(one.manifest_path.parent().context("no directory")?)?;
        files.iter().try_for_each(|file| add(file, &name))?;
        list.push(entry(name, one, &files));
    }
    let mut text = format!(
        "The TaskStore binaries include these components. Their license texts follow the list.\n\n{}\n",
        list.join("\n")
    );
    let rule = "=".repeat(80);
    for (license, users) in users_of_text {
        text += &format!("\n{rule}\n{}\n{rule}\n\n{license}\n", users.join("\n"));
    }
    Ok(text)
}

/// A crate without a license file has no copyright line, so its entry credits its authors.
fn entry(name: String, one: &Crate, files: &[PathBuf]) -> String {
    let mut parts = vec![name];
    parts.extend(one.license());
    parts.extend(one.repository.clone());
    if files.is_empty() && !one.authors.is_empty() {
        parts.push(format!("by {}", one.authors.join(" and ")));
    }
    parts.join(", ")
}

fn glibc_files(glibc: &Glibc) -> impl Iterator<Item = PathBuf> {
    let package = glibc.package.iter();
    let copyright = package.map(|package| format!("/usr/share/doc/{}/copyright", package.name));
    let files = copyright.map(PathBuf::from).chain(LGPL.map(PathBuf::from));
    files.filter(|file| file.exists())
}

/// Searches subdirectories too, because vendored code has its own licenses.
fn license_files(dir: &Path) -> Result<Vec<PathBuf>> {
    let mut files = Vec::new();
    for entry in fs::read_dir(dir)? {
        let entry = entry?;
        let name = entry.file_name().to_string_lossy().to_lowercase();
        let is_text = name
            .rsplit_once('.')
            .is_none_or(|(_, end)| !NOT_TEXT.contains(&end));
        if entry.file_type()?.is_dir() {
            files.extend(license_files(&entry.path())?);
        } else if is_text && PREFIXES.iter().any(|prefix| name.starts_with(prefix)) {
            files.push(entry.path());
        }
    }
    files.sort();
    Ok(files)
}
