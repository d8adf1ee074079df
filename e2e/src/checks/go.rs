//! Checks the Go client: formatting, lints, tests against a real member with the race detector, and the examples in its
//! docs, which build a fresh module outside the checkout.

use crate::build::cargo::{NODE, compile, target_dir, workspace};
use crate::build::go::{go, go_version};
use crate::build::tools;
use crate::docs::{Target, rewritten, script};
use crate::host;
use crate::process::{output, program, search_path};
use crate::release::charts;
use anyhow::{Context, Result, ensure};
use std::fs;
use std::net::TcpListener;
use std::path::Path;
use tokio::process::Command;

const MODULE: &str = "node/clients/go";
const PAGE: &str = "docs/go.md";
const STATICCHECK: &str = "v0.8.2";
/// Timeout of the docs script, which may have to compile the standard library.
const SECONDS_MAX: &str = "600";

pub async fn check() -> Result<()> {
    let package = "honnef.co/go/tools/cmd/staticcheck";
    let staticcheck = tools::installed("staticcheck", package, STATICCHECK, "a minute").await?;
    let built = compile(&[NODE]).await?;
    let module = workspace().join(MODULE);

    // One at a time: each step uses all CPUs, and the later ones reuse what the first has compiled.
    check_format(&module).await?;
    output(go(["vet", "./..."]).current_dir(&module)).await?;
    let mut lint = program(staticcheck, ["./..."]);
    output(lint.env("CGO_ENABLED", "0").current_dir(&module)).await?;
    let mut tests =
        with_race_detector(["test", "-race", "-count=1", "-parallel=8", "./..."]).await?;
    output(tests.env("TASKSTORE", built.join(NODE))).await?;
    docs(&built).await.context(PAGE)
}

/// Builds the conformance driver, and returns its command line.
pub async fn driver() -> Result<Vec<String>> {
    let binary = target_dir().await?.join("go-driver").display().to_string();
    let build = ["build", "-race", "-o", &binary, "./internal/driver"];
    output(&mut with_race_detector(build).await?).await?;
    Ok(vec![binary])
}

/// Returns a `go` command in the module. The race detector needs a C compiler.
async fn with_race_detector<const N: usize>(arguments: [&str; N]) -> Result<Command> {
    go_version().await?;
    host::ensure_packages(&[("gcc", "gcc")]).await?;
    let mut go = go(arguments);
    go.env("CGO_ENABLED", "1")
        .current_dir(workspace().join(MODULE));
    Ok(go)
}

async fn check_format(dir: &Path) -> Result<()> {
    // An installation may put only `go` on the PATH.
    let root = output(&mut go(["env", "GOROOT"])).await?;
    let mut gofmt = program(Path::new(root.trim()).join("bin/gofmt"), ["-l", "."]);
    let files = output(gofmt.current_dir(dir)).await?;
    ensure!(files.is_empty(), "gofmt would change:\n{files}");
    Ok(())
}

/// Runs the examples of the docs in a temporary directory.
async fn docs(built: &Path) -> Result<()> {
    let text = fs::read_to_string(workspace().join(PAGE))?;
    let commands = script(&text, Target::Go)?.context("nothing to run")?;
    let (client, health) = free_ports()?;
    let serve = format!("taskstore dev --client-port {client} --health-port {health}");
    let module = format!("'{}'", workspace().join(MODULE).display());
    let words = [
        ("taskstore dev", serve),
        (&*format!("../taskstore/{MODULE}"), module),
    ];
    let dir = tempfile::tempdir()?;
    fs::write(dir.path().join("page.sh"), rewritten(&commands, &words))?;
    let known = search_path();
    let path = std::iter::once(built.to_owned()).chain(std::env::split_paths(&known));
    let mut bash = program("timeout", ["--kill-after=5", SECONDS_MAX, "bash", "-x"]);
    bash.arg("page.sh")
        .current_dir(&dir)
        .env("PATH", std::env::join_paths(path)?)
        .env("CGO_ENABLED", "0")
        .env("TASKSTORE_ENDPOINTS", format!("127.0.0.1:{client}"));
    output(&mut bash).await?;
    check_format(dir.path()).await?;
    charts::read(&fs::read_to_string(dir.path().join("worker.yaml"))?)
}

/// Both listeners are open at once, so that the ports differ.
fn free_ports() -> Result<(u16, u16)> {
    let listen = || TcpListener::bind("127.0.0.1:0");
    let (first, second) = (listen()?, listen()?);
    Ok((first.local_addr()?.port(), second.local_addr()?.port()))
}
