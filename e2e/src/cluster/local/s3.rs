//! The S3 server: a separate machine next to the cluster, built and started on first use.

use super::layout::{S3, S3_NAME, S3_PORT, buckets, state};
use super::{config, machines, network, wait_for};
use crate::build::tools;
use crate::progress::say;
use anyhow::Result;
use std::fs;
use std::path::Path;
use tokio::net::TcpStream;

const BINARY: &str = "bin/versitygw";

/// Starts the server for the buckets, unless it runs already.
pub async fn serve() -> Result<()> {
    let binary = tools::versitygw().await?;
    let _lock = super::lock().await?;
    start(&binary).await
}

/// Starts the server again if its buckets are there, as after a kill or for a new Kubernetes.
pub(super) async fn revive() -> Result<()> {
    if buckets().exists() {
        start(&tools::versitygw().await?).await?;
    }
    Ok(())
}

async fn start(binary: &Path) -> Result<()> {
    if !machines::missing(S3_NAME, &["init"])?.is_empty() {
        fs::create_dir_all(buckets())?;
        if was_started() {
            say("restarting the S3 server");
            machines::kill(S3_NAME).await?;
            network::create_s3().await?;
        } else {
            config::install_binary(binary, &state().join(BINARY))?;
        }
        machines::start_s3().await?;
    }
    let server = (S3, S3_PORT);
    let connected = wait_for("the S3 server", || async {
        Ok(TcpStream::connect(server).await?)
    });
    connected.await.map(drop)
}

pub(super) fn was_started() -> bool {
    state().join(BINARY).exists()
}
