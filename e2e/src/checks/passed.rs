//! Remembers which checks of `cargo verify --all` have passed, and with which files, so that a later run can resume.

use crate::build::cargo::{target_dir, workspace};
use crate::checks::catalog::{Check, Needs};
use crate::process::{output, program};
use crate::skips::Skip;
use anyhow::Result;
use serde::{Deserialize, Serialize};
use std::fs;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

#[derive(Serialize, Deserialize)]
struct Record {
    inputs: String,
    /// The parts that were skipped. A later run must excuse them too.
    skipped: Vec<Skip>,
}

/// The record of one check, for the files as they are now.
pub struct Passed {
    path: PathBuf,
    root: PathBuf,
    reads_docs: bool,
    inputs: String,
}

impl Passed {
    pub async fn of(check: &Check) -> Result<Passed> {
        let path = target_dir().await?.join("verified").join(check.name);
        Passed::at(path, workspace(), check.needs.contains(&Needs::Docs)).await
    }

    async fn at(path: PathBuf, root: &Path, reads_docs: bool) -> Result<Passed> {
        Ok(Passed {
            path,
            root: root.to_owned(),
            reads_docs,
            inputs: hash_inputs(root, reads_docs).await?,
        })
    }

    /// If the check has passed with these files, returns the parts that it skipped.
    pub fn earlier(&self) -> Option<Vec<Skip>> {
        let record: Record = serde_json::from_slice(&fs::read(&self.path).ok()?).ok()?;
        (record.inputs == self.inputs).then_some(record.skipped)
    }

    /// A check that runs again must pass again.
    pub fn forget(&self) -> Result<()> {
        match fs::remove_file(&self.path) {
            Err(error) if error.kind() != ErrorKind::NotFound => Err(error.into()),
            _ => Ok(()),
        }
    }

    /// Records nothing if files have changed since the check started.
    pub async fn record(self, skipped: Vec<Skip>) -> Result<()> {
        let inputs = hash_inputs(&self.root, self.reads_docs).await?;
        if inputs == self.inputs {
            self.path.parent().map_or(Ok(()), fs::create_dir_all)?;
            fs::write(&self.path, serde_json::to_vec(&Record { inputs, skipped })?)?;
        }
        Ok(())
    }
}

/// Covers every file that git does not ignore, committed or not, and the variables that configure checks.
async fn hash_inputs(root: &Path, with_docs: bool) -> Result<String> {
    let mut git = program(
        "git",
        [
            "ls-files",
            "-z",
            "--cached",
            "--others",
            "--exclude-standard",
        ],
    );
    let listed = output(git.current_dir(root)).await?;
    let is_manual = |path: &str| path == "README.md" || path.starts_with("docs/");
    let mut paths = Vec::from_iter(listed.split_terminator('\0'));
    paths.retain(|path| with_docs || !is_manual(path));
    paths.sort_unstable();
    let mut hasher = blake3::Hasher::new();
    for path in paths {
        // A deleted file is listed until its deletion is staged.
        if let Ok(content) = fs::read(root.join(path)) {
            hasher.update(format!("{path}\0{}", blake3::hash(&content)).as_bytes());
        }
    }
    let variables = std::env::vars_os();
    let mut variables = Vec::from_iter(
        variables.filter(|(name, _)| name.to_string_lossy().starts_with("TASKSTORE_")),
    );
    variables.sort();
    hasher.update(format!("{variables:?}").as_bytes());
    Ok(hasher.finalize().to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_result_lasts_until_a_file_changes_that_its_check_reads() {
        let (repository, records) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
        let root = repository.path();
        output(program("git", ["init"]).current_dir(root))
            .await
            .unwrap();
        let write = |path: &str, text: &str| fs::write(root.join(path), text).unwrap();
        let open = async |reads_docs: bool| {
            let path = records.path().join(reads_docs.to_string());
            Passed::at(path, root, reads_docs).await.unwrap()
        };
        let passed =
            async || [open(false).await, open(true).await].map(|it| it.earlier().is_some());
        write(".gitignore", "target");
        assert_eq!(passed().await, [false, false]);
        for reads_docs in [false, true] {
            open(reads_docs).await.record(Vec::new()).await.unwrap();
        }
        write("target", "ignored");
        assert_eq!(passed().await, [true, true]);
        write("README.md", "new");
        assert_eq!(passed().await, [true, false]);

        let running = open(false).await;
        write("main.rs", "new");
        running.record(Vec::new()).await.unwrap();
        assert_eq!(passed().await, [false, false]);
    }
}
