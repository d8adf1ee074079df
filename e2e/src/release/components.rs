//! Finds the code that is linked into the released binaries: crates, the Rust standard library and C libraries.

use crate::build::architecture::{Architecture, MACOS_TARGET};
use crate::build::cargo::cargo;
use crate::build::cross::{self, ZIG_VERSION};
use crate::process::{output, program, run};
use anyhow::{Context, Result};
use serde::Deserialize;
use std::collections::{BTreeSet, HashMap};
use std::fs;
use std::path::PathBuf;

/// The crates with released binaries.
const RELEASED: [&str; 3] = ["taskstore-node", "taskstore-operator", "taskstore-relay"];

pub struct Components {
    /// Sorted by name.
    pub crates: Vec<Crate>,
    pub rust_version: String,
    /// Each architecture's toolchain has its own.
    pub glibc: BTreeSet<Glibc>,
    /// Only the downloads have these.
    pub from_zig: Vec<Library>,
}

pub struct Library {
    pub name: &'static str,
    pub version: String,
    /// An SPDX expression.
    pub license: &'static str,
    pub license_files: Vec<PathBuf>,
    /// The vendor and product in its CPE name.
    pub product: &'static str,
}

impl Components {
    /// Adds what Zig links into a binary for musl.
    pub async fn with_musl(self) -> Result<Self> {
        let zig = cross::zig().await?.join("ziglang");
        let header = fs::read_to_string(zig.join("lib/libc/musl/src/internal/version.h"))?;
        let version = header.split('"').nth(1).context("musl has no version")?;
        let musl = Library {
            name: "musl",
            version: version.to_owned(),
            license: "MIT",
            license_files: vec![zig.join("lib/libc/musl/COPYRIGHT")],
            product: "musl-libc:musl",
        };
        // The compiler's builtins, and LLVM's libunwind.
        let runtime = Library {
            name: "zig-runtime",
            version: ZIG_VERSION.to_owned(),
            license: "MIT AND Apache-2.0 WITH LLVM-exception",
            license_files: vec![zig.join("LICENSE"), zig.join("lib/libunwind/LICENSE.TXT")],
            product: "ziglang:zig",
        };
        let from_zig = vec![musl, runtime];
        Ok(Self { from_zig, ..self })
    }
}

#[derive(Deserialize)]
pub struct Crate {
    id: String,
    pub name: String,
    pub version: String,
    license: Option<String>,
    pub authors: Vec<String>,
    pub repository: Option<String>,
    /// `None` for a crate of this workspace.
    pub source: Option<String>,
    pub manifest_path: PathBuf,
    targets: Vec<Target>,
}

#[derive(Deserialize)]
struct Target {
    kind: Vec<String>,
}

impl Crate {
    /// Returns an SPDX expression. Old crates write `/` for `OR`.
    pub fn license(&self) -> Option<String> {
        let choices = self.license.as_ref()?.split('/').map(str::trim);
        Some(choices.collect::<Vec<_>>().join(" OR "))
    }

    fn is_macro(&self) -> bool {
        let mut kinds = self.targets.iter().flat_map(|target| &target.kind);
        kinds.any(|kind| kind == "proc-macro")
    }
}

#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub struct Glibc {
    /// The upstream version, such as `2.36`.
    pub version: String,
    pub package: Option<DebianPackage>,
}

/// The package of Debian or a derivative that a library comes from. Its version identifies backported fixes.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub struct DebianPackage {
    pub name: String,
    pub version: String,
    /// Such as `debian`.
    pub distribution: String,
    /// Such as `12`.
    pub release: String,
}

/// The C toolchain of each architecture must be installed.
pub async fn find(architectures: &[Architecture], with_macos: bool) -> Result<Components> {
    let mut metadata = cargo(&["metadata", "--locked", "--format-version=1"]);
    metadata.args(with_macos.then(|| format!("--filter-platform={MACOS_TARGET}")));
    let mut libraries = BTreeSet::new();
    for architecture in architectures {
        let name = architecture.rust;
        metadata.arg(format!("--filter-platform={name}-unknown-linux-gnu"));
        let compiler = match *architecture == Architecture::here()? {
            true => "cc".to_owned(),
            false => format!("{name}-linux-gnu-gcc"),
        };
        libraries.insert(glibc(&compiler).await?);
    }
    let rustc = run("rustc --version").await?;
    let rust_version = rustc.split_whitespace().nth(1);
    Ok(Components {
        crates: linked(serde_json::from_str(&output(&mut metadata).await?)?),
        rust_version: rust_version.context("rustc has no version")?.to_owned(),
        glibc: libraries,
        from_zig: Vec::new(),
    })
}

#[derive(Deserialize)]
struct Metadata {
    packages: Vec<Crate>,
    resolve: Resolve,
}

#[derive(Deserialize)]
struct Resolve {
    nodes: Vec<Node>,
}

#[derive(Deserialize)]
struct Node {
    id: String,
    deps: Vec<Dependency>,
}

#[derive(Deserialize)]
struct Dependency {
    pkg: String,
    dep_kinds: Vec<DependencyKind>,
}

#[derive(Deserialize)]
struct DependencyKind {
    /// `dev`, `build`, or `None` for a normal dependency.
    kind: Option<String>,
}

/// Follows normal dependencies from the released crates. Macros run only in the compiler, so they are left out.
///
/// The result has a few crates too many, because Cargo also reports optional dependencies that a weak feature names.
fn linked(metadata: Metadata) -> Vec<Crate> {
    let nodes = metadata.resolve.nodes.into_iter();
    let edges: HashMap<_, _> = nodes.map(|node| (node.id, node.deps)).collect();
    let libraries = metadata.packages.into_iter().filter(|one| !one.is_macro());
    let (mut found, others): (Vec<Crate>, Vec<Crate>) =
        libraries.partition(|one| RELEASED.contains(&one.name.as_str()));
    let others = others.into_iter().map(|one| (one.id.clone(), one));
    let mut unvisited: HashMap<String, Crate> = others.collect();
    let mut next = 0;
    while let Some(one) = found.get(next) {
        let dependencies = edges.get(&one.id).into_iter().flatten();
        let normal = dependencies.filter(|to| to.dep_kinds.iter().any(|how| how.kind.is_none()));
        found.extend(normal.filter_map(|to| unvisited.remove(&to.pkg)));
        next += 1;
    }
    found.sort_by(|a, b| (&a.name, &a.version).cmp(&(&b.name, &b.version)));
    found
}

async fn glibc(compiler: &str) -> Result<Glibc> {
    let macros = run(&format!(
        "{compiler} -E -dM -include features.h -x c /dev/null"
    ))
    .await?;
    let value = |name: &str| {
        let prefix = format!("#define {name} ");
        let found = macros.lines().find_map(|line| line.strip_prefix(&prefix));
        found.with_context(|| format!("{compiler} does not use glibc"))
    };
    Ok(Glibc {
        version: format!("{}.{}", value("__GLIBC__")?, value("__GLIBC_MINOR__")?),
        package: debian_package(compiler).await,
    })
}

/// Returns the package with the compiler's static C library, or `None` on other distributions.
async fn debian_package(compiler: &str) -> Option<DebianPackage> {
    let library = run(&format!("{compiler} -print-file-name=libc.a")).await;
    let library = fs::canonicalize(library.ok()?.trim()).ok()?;
    let owner = output(program("dpkg-query", ["--search"]).arg(library)).await;
    let owner = owner.ok()?.split_once(": ")?.0.to_owned();
    let version = run(&format!("dpkg-query --show -f=${{Version}} {owner}")).await;
    let os = fs::read_to_string("/etc/os-release").ok()?;
    let field = |prefix: &str| {
        let value = os.lines().find_map(|line| line.strip_prefix(prefix))?;
        Some(value.trim_matches('"').to_owned())
    };
    Some(DebianPackage {
        name: owner.split(':').next()?.to_owned(),
        version: version.ok()?,
        distribution: field("ID=")?,
        release: field("VERSION_ID=")?,
    })
}
