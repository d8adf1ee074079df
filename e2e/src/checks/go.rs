//! Checks the Go client: formatting, lints, tests against a real member with the race detector, and the examples in its
//! docs, which build a fresh module outside the checkout.

use crate::build::cargo::{NODE, compile, workspace};
use crate::build::go::{MODULE, go, with_race_detector};
use crate::build::tools;
use crate::checks::examples;
use crate::docs::Target;
use crate::process::{output, program};
use anyhow::{Result, ensure};
use std::fs;
use std::path::Path;

pub const PAGE: &str = "docs/go.md";
const STATICCHECK: &str = "v0.8.2";

pub async fn check() -> Result<()> {
    let package = "honnef.co/go/tools/cmd/staticcheck";
    let staticcheck = tools::installed("staticcheck", package, STATICCHECK, "a minute").await?;
    let built = compile(&[NODE]).await?;
    let module = workspace().join(MODULE);

    // One at a time: each step uses all CPUs, and the later ones reuse what the first has compiled.
    check_format(&module).await?;
    output(go(["vet", "./..."]).current_dir(&module)).await?;
    output(go(["fix", "-diff", "./..."]).current_dir(&module)).await?;
    let mut lint = program(staticcheck, ["./..."]);
    output(lint.env("CGO_ENABLED", "0").current_dir(&module)).await?;
    let mut tests =
        with_race_detector(["test", "-race", "-count=1", "-parallel=8", "./..."]).await?;
    output(tests.env("TASKSTORE", built.join(NODE))).await?;
    docs(workspace(), &built).await
}

async fn check_format(dir: &Path) -> Result<()> {
    // An installation may put only `go` on the PATH.
    let root = output(&mut go(["env", "GOROOT"])).await?;
    let mut gofmt = program(Path::new(root.trim()).join("bin/gofmt"), ["-l", "."]);
    let files = output(gofmt.current_dir(dir)).await?;
    ensure!(files.is_empty(), "gofmt would change:\n{files}");
    Ok(())
}

/// Runs the examples of the docs in `root` in a temporary directory.
pub async fn docs(root: &Path, built: &Path) -> Result<()> {
    let page = root.join(PAGE);
    let module = format!("'{}'", workspace().join(MODULE).display());
    let commands = examples::read(&page, Target::Go)?;
    let commands = commands.replace(&format!("../taskstore/{MODULE}"), &module);
    let dir = tempfile::tempdir()?;
    let test = root.join(MODULE).join("testdata/manual_test.go");
    fs::copy(test, dir.path().join("manual_test.go"))?;
    let mut bash = examples::bash(&commands, dir.path(), &[built.to_owned()])?;
    examples::run(&page, bash.env("CGO_ENABLED", "0")).await?;
    check_format(dir.path()).await
}
