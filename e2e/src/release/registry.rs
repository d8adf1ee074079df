//! Runs a real container registry for tests.

use crate::build::tools;
use crate::process::program;
use anyhow::{Context, Result, ensure};
use std::fs;
use std::path::Path;
use std::time::Duration;
use tokio::net::TcpStream;
use tokio::process::Child;

/// Serves plain HTTP at `address` until the returned process is dropped. Creates `dir` for the data.
pub async fn serve(dir: &Path, address: &str) -> Result<Child> {
    fs::create_dir(dir)?;
    let settings = dir.join("settings.yaml");
    let text = format!(
        "version: 0.1\nstorage: {{filesystem: {{rootdirectory: {}}}}}\nhttp: {{addr: \"{address}\"}}\n",
        dir.display()
    );
    fs::write(&settings, text)?;
    let mut registry = program(tools::registry().await?, ["serve"]);
    let log = fs::File::create(dir.join("log"))?;
    registry.arg(settings).stdout(log.try_clone()?).stderr(log);
    let mut process = registry.spawn().context("start the registry")?;
    while TcpStream::connect(address).await.is_err() {
        ensure!(process.try_wait()?.is_none(), "the registry has ended");
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    Ok(process)
}
