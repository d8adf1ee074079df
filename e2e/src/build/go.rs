//! Runs the Go compiler.

use crate::process::{find, output, program};
use anyhow::{Result, bail};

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
