//! Third-party tools at pinned versions, built or downloaded once and then cached.

use crate::build::cache::{self, Key};
use crate::build::cargo::cargo;
use crate::build::go::{FAST_BUILD_FLAGS, go, go_version};
use crate::build::{conda, kubernetes};
use crate::host;
use crate::process::{find, output, program};
use crate::progress::step;
use anyhow::{Context, Result, bail};
use std::fs;
use std::path::PathBuf;

const HELM: &str = "v4.3.1";
const VERSITYGW: &str = "v1.8.0";
const ACTIONLINT: &str = "v1.7.11";
const DJANGO: &str = "django==6.1.4";
const PSYCOPG: &str = "psycopg[binary]==3.3.11";
const NODE_POSTGRES: &str = "pg@8.23.1";
const PGX: &str = "github.com/jackc/pgx/v5@v5.14.1";
const NPM_INSTALL: [&str; 4] = ["install", "--no-audit", "--no-fund", "--ignore-scripts"];

/// Returns a cargo subcommand such as `cargo-audit`: from the PATH, from conda-forge, or else compiled.
pub async fn cargo_subcommand(name: &str, version: &str) -> Result<PathBuf> {
    if let Some(installed) = find(name) {
        return Ok(installed);
    }
    let key = Key::default().text(version);
    let dir = cache::entry("cargo", name, &key, async |fresh| {
        let environment = fresh.join("environment");
        let install = async {
            if conda::tool().is_some() {
                return conda::install(&environment, &[&format!("{name}={version}")]).await;
            }
            let mut install = cargo(&["install", "--locked", name, "--version", version]);
            output(install.arg("--root").arg(&environment)).await?;
            Ok(environment.join("bin"))
        };
        let binaries = step(&format!("Install {name} {version} (once)"), install).await?;
        fs::copy(binaries.join(name), fresh.join(name))?;
        Ok(fs::remove_dir_all(environment)?)
    })
    .await?;
    Ok(dir.join(name))
}

/// The S3 server.
pub async fn versitygw() -> Result<PathBuf> {
    let package = "github.com/versity/versitygw/cmd/versitygw";
    installed("versitygw", package, VERSITYGW, "about a minute").await
}

pub async fn helm() -> Result<PathBuf> {
    if let Some(dir) = kubernetes::packages().await {
        return Ok(dir.join("helm"));
    }
    installed("helm", "helm.sh/helm/v4/cmd/helm", HELM, "about 4 minutes").await
}

pub async fn promtool() -> Result<PathBuf> {
    debian("prometheus", "promtool").await
}

pub async fn prometheus() -> Result<PathBuf> {
    debian("prometheus", "prometheus").await
}

/// From conda-forge, or else compiled.
pub async fn oauth2_proxy() -> Result<PathBuf> {
    let (name, version) = ("oauth2-proxy", "7.15.1");
    if conda::tool().is_none() {
        let package = "github.com/oauth2-proxy/oauth2-proxy/v7";
        return installed(name, package, &format!("v{version}"), "two minutes").await;
    }
    let dir = cache::entry(
        "conda",
        name,
        &Key::default().text(version),
        async |fresh| {
            let environment = fresh.join("environment");
            let binaries = conda::install(&environment, &[&format!("{name}={version}")]).await?;
            fs::copy(binaries.join(name), fresh.join(name))?;
            Ok(fs::remove_dir_all(environment)?)
        },
    )
    .await?;
    Ok(dir.join(name))
}

/// Returns a `node_modules` directory with `oidc-provider`.
pub async fn oidc_provider() -> Result<PathBuf> {
    packages("oidc-provider", &["oidc-provider@9.17.0"]).await
}

/// Returns the archive of Keycloak's distribution, from Maven Central.
pub async fn keycloak() -> Result<PathBuf> {
    let (name, version) = ("keycloak-quarkus-dist", "26.7.3");
    let key = Key::default().text(version);
    let dir = cache::entry("maven", name, &key, async |fresh| {
        let mut copy = program("mvn", ["--batch-mode", "dependency:copy"]);
        copy.arg(format!("-Dartifact=org.keycloak:{name}:{version}:tar.gz"))
            .arg(format!("-DoutputDirectory={}", fresh.display()));
        step("Download Keycloak (once)", output(&mut copy))
            .await
            .map(drop)
    })
    .await?;
    Ok(dir.join(format!("{name}-{version}.tar.gz")))
}

/// Extracted like the binaries of [`debian`].
pub async fn nginx() -> Result<PathBuf> {
    match find("nginx") {
        Some(installed) => Ok(installed),
        None => Ok(unpacked("nginx").await?.join("usr/sbin/nginx")),
    }
}

/// A container registry.
pub async fn registry() -> Result<PathBuf> {
    debian("docker-registry", "docker-registry").await
}

/// Extracts a binary from a Debian package without installing it, which would start its server.
async fn debian(package: &str, name: &str) -> Result<PathBuf> {
    if let Some(installed) = find(name) {
        return Ok(installed);
    }
    if find("apt-get").is_none() {
        bail!("{name} is missing: install it (Debian package {package})");
    }
    Ok(unpacked(package).await?.join("usr/bin").join(name))
}

/// Returns a directory with the files of a Debian package.
pub async fn unpacked(package: &str) -> Result<PathBuf> {
    cache::entry("debian", package, &Key::default(), async |fresh| {
        let download = async || {
            let mut download = program("apt-get", ["-q", "download", package]);
            let download = output(download.current_dir(&fresh));
            step(&format!("Download Debian's {package} (once)"), download).await
        };
        if download().await.is_err() {
            // The lists of a fresh machine are empty.
            host::refresh_package_lists().await?;
            download().await?;
        }
        let mut unpack = program("sh", ["-c", "dpkg-deb --extract *.deb . && rm *.deb"]);
        output(unpack.current_dir(&fresh)).await.map(drop)
    })
    .await
}

/// Returns a tar archive of the root directory that `mmdebstrap` builds with these arguments.
pub async fn debian_root(name: &str, arguments: &[&str]) -> Result<PathBuf> {
    const KEYRING: &str = "/usr/share/keyrings/debian-archive-keyring.gpg";
    let key = Key::default().text(&arguments.join(" "));
    let dir = cache::entry("debian", name, &key, async |fresh| {
        let packages = [
            ("debian-archive-keyring", KEYRING),
            ("mmdebstrap", "mmdebstrap"),
        ];
        host::ensure_packages(&packages).await?;
        let mut bootstrap = program("mmdebstrap", arguments);
        output(bootstrap.arg(fresh.join("root.tar")))
            .await
            .map(drop)
    })
    .await?;
    Ok(dir.join("root.tar"))
}

pub async fn actionlint() -> Result<PathBuf> {
    let package = "github.com/rhysd/actionlint/cmd/actionlint";
    installed("actionlint", package, ACTIONLINT, "half a minute").await
}

/// The Azure Storage emulator.
pub async fn azurite() -> Result<PathBuf> {
    let dir = packages("azurite", &["azurite@3.38.0"]).await?;
    Ok(dir.join(".bin/azurite-blob"))
}

/// Returns the `node_modules` directory for browser tests. Neither library has dependencies of its own.
pub async fn browser_libraries() -> Result<PathBuf> {
    packages(
        "browser",
        &["playwright-core@1.66.1", "axe-core@4.14.2", "axios@1.23.0"],
    )
    .await
}

pub async fn mdbook() -> Result<PathBuf> {
    cargo_subcommand("mdbook", "0.5.2").await
}

/// Returns the package with mermaid's single-file build. It lacks only mind maps, architecture diagrams and formulas.
pub async fn mermaid() -> Result<PathBuf> {
    let modules = packages("mermaid", &["@mermaid-js/tiny@12.4.0"]).await?;
    Ok(modules.join("@mermaid-js/tiny"))
}

pub async fn buf() -> Result<PathBuf> {
    Ok(packages("buf", &["@bufbuild/buf@1.76.0"])
        .await?
        .join(".bin/buf"))
}

/// Installs npm packages, and returns their `node_modules` directory.
async fn packages(name: &str, wanted: &[&str]) -> Result<PathBuf> {
    host::ensure_packages(&[("nodejs", "node"), ("npm", "npm")]).await?;
    let key = wanted
        .iter()
        .fold(Key::default(), |key, text| key.text(text));
    let dir = cache::entry("npm", name, &key, async |fresh| {
        let mut npm = program("npm", NPM_INSTALL);
        npm.arg("--prefix").arg(fresh).args(wanted);
        let title = format!("Install {} (once, up to a minute)", wanted.join(" "));
        step(&title, output(&mut npm)).await.map(drop)
    })
    .await?;
    Ok(dir.join("node_modules"))
}

/// Returns the directory with PostgreSQL's server binaries. They come from a Debian package instead of the cache,
/// because the server cannot run as root, and no other user can read root's cache.
pub async fn postgres() -> Result<PathBuf> {
    if let Some(dir) = std::env::var_os("TASKSTORE_POSTGRES") {
        return Ok(dir.into());
    }
    let newest = || {
        let versions = fs::read_dir("/usr/lib/postgresql").ok()?.flatten();
        let dirs = versions.map(|version| version.path().join("bin"));
        dirs.filter(|dir| dir.join("initdb").exists()).max()
    };
    if newest().is_none() {
        // No file of the package has the same path in every release.
        host::ensure_packages(&[("postgresql", "/usr/share/doc/postgresql")]).await?;
    }
    newest().context("set TASKSTORE_POSTGRES to the directory with initdb and postgres")
}

/// Returns a directory with the database drivers of the outbox examples: `python`, `node_modules` and a Go module.
pub async fn outbox_libraries() -> Result<PathBuf> {
    const PACKAGES: &[(&str, &str)] = &[
        ("nodejs", "node"),
        ("npm", "npm"),
        ("python3", "python3"),
        ("python3-pip", "pip"),
    ];
    host::ensure_packages(PACKAGES).await?;
    let python = output(&mut program("python3", ["--version"])).await?;
    let key = Key::default().text(&python).text(&go_version().await?);
    let pinned = [DJANGO, PSYCOPG, NODE_POSTGRES, PGX];
    let key = pinned.iter().fold(key, |key, text| key.text(text));
    cache::entry("outbox", "libraries", &key, async |fresh| {
        let mut npm = program("npm", NPM_INSTALL);
        npm.args(["--prefix=.", NODE_POSTGRES]);
        let commands = [
            program("pip", ["install", "-q", "--target=python", DJANGO, PSYCOPG]),
            npm,
            go(["mod", "init", "example.com/shop"]),
            go(["get", PGX]),
        ];
        step(
            "Install the drivers for the outbox examples (once)",
            async {
                for mut command in commands {
                    output(command.current_dir(&fresh)).await?;
                }
                Ok(())
            },
        )
        .await
    })
    .await
}

/// A published Go binary at a pinned version.
pub async fn installed(
    name: &str,
    package: &str,
    version: &str,
    duration: &str,
) -> Result<PathBuf> {
    let key = Key::default()
        .text(&go_version().await?)
        .text(package)
        .text(version);
    let wanted = format!("{package}@{version}");
    let dir = cache::entry("go", name, &key, async |fresh| {
        let mut go = go([
            "install",
            "-trimpath",
            FAST_BUILD_FLAGS,
            "-ldflags=-s -w",
            &wanted,
        ]);
        go.env("GOBIN", fresh);
        let title = format!("Build {name} {version} (once, {duration})");
        step(&title, output(&mut go)).await.map(drop)
    })
    .await?;
    Ok(dir.join(name))
}
