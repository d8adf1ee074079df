//! A Git repository, served over HTTP on the cluster's network.

use crate::cluster::local::layout::HOST;
use crate::process::{output, program};
use anyhow::Result;
use axum::Router;
use axum::body::Bytes;
use axum::http::StatusCode;
use axum::http::header::CONTENT_TYPE;
use axum::routing::{get, post};
use serde_json::Value;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use tokio::io::AsyncWriteExt;
use tokio::net::TcpListener;
use tokio_util::task::AbortOnDropHandle;

pub struct Repository {
    pub url: String,
    pub dir: PathBuf,
    _server: AbortOnDropHandle<std::io::Result<()>>,
}

impl Repository {
    pub async fn new(parent: &Path) -> Result<Repository> {
        let dir = parent.join("repository");
        output(program("git", ["init", "--initial-branch=main"]).arg(&dir)).await?;
        let (listed, fetched) = (dir.clone(), dir.clone());
        let references = async move || {
            let references = upload_pack(&listed, &["--advertise-refs"], Bytes::new()).await;
            let body =
                references.map(|it| [b"001e# service=git-upload-pack\n0000", &it[..]].concat());
            (
                [(CONTENT_TYPE, "application/x-git-upload-pack-advertisement")],
                body,
            )
        };
        let pack = async move |wanted: Bytes| {
            (
                [(CONTENT_TYPE, "application/x-git-upload-pack-result")],
                upload_pack(&fetched, &[], wanted).await,
            )
        };
        let routes = Router::new()
            .route("/platform.git/info/refs", get(references))
            .route("/platform.git/git-upload-pack", post(pack));
        let listener = TcpListener::bind((HOST, 0)).await?;
        Ok(Repository {
            url: format!("http://{}/platform.git", listener.local_addr()?),
            dir,
            _server: AbortOnDropHandle::new(tokio::spawn(
                axum::serve(listener, routes).into_future(),
            )),
        })
    }

    /// Writes the objects to a directory, commits everything, and returns the revision.
    pub async fn commit(&self, path: &str, objects: &[Value]) -> Result<String> {
        let documents: Result<Vec<String>, _> =
            objects.iter().map(serde_norway::to_string).collect();
        fs::create_dir_all(self.dir.join(path))?;
        fs::write(
            self.dir.join(path).join("all.yaml"),
            documents?.join("---\n"),
        )?;
        self.git(&["add", "--all"]).await?;
        self.record(&["commit", "--message=Change"]).await
    }

    pub async fn revert(&self) -> Result<String> {
        self.record(&["revert", "--no-edit", "HEAD"]).await
    }

    async fn record(&self, command: &[&str]) -> Result<String> {
        let author = ["-c", "user.name=test", "-c", "user.email=test@example.com"];
        self.git(&[&author, command].concat()).await?;
        Ok(self.git(&["rev-parse", "HEAD"]).await?.trim().to_owned())
    }

    async fn git(&self, arguments: &[&str]) -> Result<String> {
        output(program("git", arguments).current_dir(&self.dir)).await
    }
}

async fn upload_pack(dir: &Path, flags: &[&str], input: Bytes) -> Result<Vec<u8>, StatusCode> {
    let mut git = program("git", ["upload-pack", "--stateless-rpc"]);
    git.args(flags)
        .arg(dir)
        .stdin(Stdio::piped())
        .stdout(Stdio::piped());
    let ran = async {
        let mut child = git.spawn()?;
        if let Some(mut stdin) = child.stdin.take() {
            stdin.write_all(&input).await?;
        }
        child.wait_with_output().await
    };
    ran.await
        .map(|it| it.stdout)
        .map_err(|_| StatusCode::INTERNAL_SERVER_ERROR)
}
