//! Lints the web UI, and drives it in a real browser for its tests and the README's screenshot. Also opens the
//! manual's site. The scripts are in `e2e/ui`.

use crate::build::cargo::{self, NODE, harness};
use crate::build::{go, python, site, tools, typescript};
use crate::host;
use crate::process::{find, output, program, succeeded};
use anyhow::{Context, Result};
use tokio::process::Command;

const SOURCES: &str = "node/server/src/ui";
const SCREENSHOT: &str = "docs/images/web-ui.png";

/// With a seed, only a sample of the buttons that write is rehearsed.
pub async fn check(seed: Option<String>) -> Result<()> {
    let mut test = node(&["--test"]).await?;
    test.envs(seed.map(|seed| ("SAMPLE", seed)));
    let files = ["ui", "writes", "cluster"];
    test.args(files.map(|name| harness().join(format!("ui/{name}.test.js"))));
    let built = tempfile::tempdir()?;
    let worker = built.path().join("worker");
    let mut build = go::go([
        "build",
        "-o",
        &worker.display().to_string(),
        "./internal/incident",
    ]);
    output(build.current_dir(cargo::workspace().join("node/clients/go"))).await?;
    let client = typescript::built().await?.join("dist/src/index.js");
    test.env("GO_WORKER", worker)
        .env("TYPESCRIPT_CLIENT", client);
    python::tools().await?.add_python_path(&mut test);
    // Not `try_join`: a killed test would leave its store running.
    let (linted, tested) = tokio::join!(lint(), succeeded(&mut test));
    linted.and(tested)
}

/// Builds the manual's site, and checks its links, diagrams and search.
pub async fn site() -> Result<()> {
    let site = site::build(&site::Options::default()).await?;
    let mut test = with_browser(&["--test"]).await?;
    test.arg(harness().join("ui/site.test.js"));
    succeeded(test.env("SITE", site)).await
}

pub async fn sign_in() -> Result<()> {
    let mut test = behind_proxies("ui/sign-in.test.js").await?;
    succeeded(test.env("OIDC_LIBRARIES", tools::oidc_provider().await?)).await
}

pub async fn keycloak() -> Result<()> {
    host::ensure_packages(&[("default-jdk-headless", "java"), ("maven", "mvn")]).await?;
    let mut test = behind_proxies("ui/keycloak.test.js").await?;
    succeeded(test.env("KEYCLOAK", tools::keycloak().await?)).await
}

/// Returns a test command with the environment that `e2e/ui/sign-in-support.js` expects.
async fn behind_proxies(file: &str) -> Result<Command> {
    host::ensure_packages(&[("openssl", "openssl")]).await?;
    let mut test = node(&["--test"]).await?;
    test.arg(harness().join(file))
        .env("OAUTH2_PROXY", tools::oauth2_proxy().await?)
        .env("NGINX", tools::nginx().await?);
    Ok(test)
}

/// Checks formatting, types and lints with the TypeScript client's tools.
async fn lint() -> Result<()> {
    let tools = typescript::built().await?.join("node_modules");
    let config = harness().join("ui/eslint.config.js").display().to_string();
    let commands: [(&str, &[&str]); 3] = [
        (
            "prettier",
            &["--check", "--print-width=120", "**/*.{js,ts}"],
        ),
        ("tsc", &[]),
        ("eslint", &["--config", &config]),
    ];
    for (name, arguments) in commands {
        let mut tool = program(tools.join(".bin").join(name), arguments);
        tool.current_dir(cargo::workspace().join(SOURCES))
            .env("NODE_PATH", &tools);
        output(&mut tool).await?;
    }
    Ok(())
}

/// Takes four minutes, because the charts show real traffic. The web UI uses the Inter font if it is installed.
pub async fn screenshot() -> Result<()> {
    let mut script = node(&[]).await?;
    script
        .arg(harness().join("ui/screenshot.js"))
        .arg(cargo::workspace().join(SCREENSHOT));
    println!("Simulating four minutes of traffic for {SCREENSHOT}");
    succeeded(&mut script).await
}

/// Returns a Node.js command with the environment that `e2e/ui/support.js` expects.
async fn node(flags: &[&str]) -> Result<Command> {
    let mut node = with_browser(flags).await?;
    node.env("TASKSTORE", cargo::compile(&[NODE]).await?.join(NODE));
    Ok(node)
}

/// Returns a Node.js command that can drive Chromium.
async fn with_browser(flags: &[&str]) -> Result<Command> {
    host::ensure_packages(&[("chromium", "chromium"), ("nodejs", "node"), ("npm", "npm")]).await?;
    let libraries = tools::browser_libraries().await?;
    let mut node = program("node", flags);
    node.env("NODE_PATH", libraries)
        .env("CHROMIUM", find("chromium").context("chromium is missing")?);
    Ok(node)
}
