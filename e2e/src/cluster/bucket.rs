//! The local S3 server as its clients see it: endpoint, credentials and bucket. A bucket can outlive the cluster, but
//! keys and certificates are new with each `up`.

use crate::cluster::Cluster;
use crate::cluster::local::layout::{
    S3, S3_ACCESS_KEY_ID, S3_BUCKET, S3_PORT, buckets, pki, s3_host, s3_secret,
};
use anyhow::{Context, Result};
use serde_json::{Value, json};
use std::fs;
use std::path::{Path, PathBuf};

/// The Secret with the credentials, which `secret` creates.
pub const SECRET: &str = "bucket";
/// The Secret with the encryption key, which `secret` creates too.
pub const KEYS: &str = "backup-keys";
const KEY_ID: &str = "first";
const KEY: &str = "YSBrZXkgZm9yIGxvY2FsIHN0b3JpZXMsIG5vIG1vcmU=";

/// Returns the endpoint for pods. The bucket may be in the path or in the host name.
pub fn endpoint() -> String {
    format!("https://{}:{S3_PORT}", s3_host())
}

/// Returns the endpoint for this machine. The bucket must be in the path.
pub fn endpoint_here() -> String {
    format!("https://{S3}:{S3_PORT}")
}

pub fn ca_pem() -> Result<String> {
    fs::read_to_string(ca_file()).context("there is no local cluster")
}

pub fn ca_file() -> PathBuf {
    pki().join("ca.crt")
}

pub fn credentials() -> Result<[(&'static str, String); 2]> {
    let secret = fs::read_to_string(s3_secret()).context("there is no local cluster")?;
    Ok([
        ("AWS_ACCESS_KEY_ID", S3_ACCESS_KEY_ID.to_owned()),
        ("AWS_SECRET_ACCESS_KEY", secret),
    ])
}

pub fn url(prefix: &str) -> String {
    format!("s3://{S3_BUCKET}/{prefix}")
}

/// Returns the bucket's directory, in which each object is a file.
pub fn dir() -> PathBuf {
    buckets().join(S3_BUCKET)
}

/// Creates the bucket, and starts the server if it does not run yet. An existing bucket stays as it is.
pub async fn make() -> Result<()> {
    crate::cluster::local::serve_buckets().await?;
    let dir = dir();
    fs::create_dir_all(&dir).with_context(|| format!("make {}", dir.display()))
}

/// Writes the encryption key to a directory, so that this machine can read the bucket too.
pub fn write_keys(dir: &Path) -> Result<()> {
    fs::create_dir_all(dir)?;
    let file = dir.join(KEY_ID);
    fs::write(&file, KEY).with_context(|| format!("write {}", file.display()))
}

/// Returns `SECRET` with the credentials, and `KEYS` with the encryption key.
pub fn secrets(namespace: &str) -> Result<[Value; 2]> {
    let secret = |name: &str, data: Value| {
        json!({
            "apiVersion": "v1", "kind": "Secret", "metadata": {"name": name, "namespace": namespace}, "stringData": data,
        })
    };
    Ok([
        secret(SECRET, Value::from_iter(credentials()?)),
        secret(KEYS, json!({KEY_ID: KEY})),
    ])
}

/// Creates both Secrets in a namespace.
pub async fn secret(cluster: &Cluster, namespace: &str) -> Result<()> {
    let list = json!({"apiVersion": "v1", "kind": "List", "items": secrets(namespace)?});
    let apply = ["apply", "--server-side", "-f", "-"];
    cluster
        .kubectl_feed(&apply, &list.to_string())
        .await
        .map(drop)
}
