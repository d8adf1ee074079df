//! Runs the Go compiler.

use crate::build::cargo::workspace;
use crate::host;
use crate::process::{find, output, program};
use anyhow::{Result, bail};

/// The Go client.
pub const MODULE: &str = "node/clients/go";
/// Without inlining and debug info, Go compiles a third faster.
pub const FAST_BUILD_FLAGS: &str = "-gcflags=all=-l -dwarf=false";

pub fn go<const N: usize>(arguments: [&str; N]) -> tokio::process::Command {
    let mut command = program("go", arguments);
    // Static binaries run on any Linux and in an empty image.
    command.env("CGO_ENABLED", "0");
    command
}

/// Returns the version of the Go compiler, which everything built with it depends on.
pub async fn go_version() -> Result<String> {
    if find("go").is_none() {
        bail!("the Go compiler (1.27 or newer) is missing: see https://go.dev/dl");
    }
    output(&mut go(["env", "GOVERSION"])).await
}

/// Returns a `go` command in the module. The race detector needs a C compiler.
pub async fn with_race_detector<const N: usize>(
    arguments: [&str; N],
) -> Result<tokio::process::Command> {
    go_version().await?;
    host::ensure_packages(&[("gcc", "gcc")]).await?;
    let mut go = go(arguments);
    go.env("CGO_ENABLED", "1")
        .current_dir(workspace().join(MODULE));
    Ok(go)
}
