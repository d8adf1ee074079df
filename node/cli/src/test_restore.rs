//! `taskstore test-restore`: restores into a temporary directory. The operator runs it and reads the report.

use std::path::{Path, PathBuf};
use std::process::ExitCode;

use clap::Args;
use serde_json::json;

use app::args::restore::RestoreSpec;
use backup::error::Error;
use backup::layout::Archive;
use backup::progress::ProgressReporter;
use backup::restore_test::{self, RestoreTestReport};

#[derive(Debug, Clone, Args)]
pub struct TestRestoreArgs {
    /// The bucket and the backup to restore, as a JSON object.
    #[arg(long, value_name = "JSON")]
    pub request: RestoreSpec,
    /// Directory that contains the credentials directory named in the request.
    #[arg(long)]
    pub backup_credentials_dir: Option<PathBuf>,
    /// Directory for temporary files. Needs space for a snapshot and a member's volume.
    #[arg(long)]
    pub scratch_dir: PathBuf,
    /// File to write the JSON report to.
    #[arg(long)]
    pub report: PathBuf,
}

pub async fn run(args: TestRestoreArgs) -> anyhow::Result<ExitCode> {
    let result = execute(&args).await;
    let report = match &result {
        Ok(tested) => json!({ "drilled": tested }),
        Err(error) => json!({ "problem": {
            "words": error.to_string(),
            "is_final": error.is_final(),
        } }),
    };
    std::fs::write(&args.report, report.to_string())?;
    Ok(result.map(|_| ExitCode::SUCCESS)?)
}

async fn execute(args: &TestRestoreArgs) -> Result<RestoreTestReport, Error> {
    let credentials_dir = args.backup_credentials_dir.as_deref();
    let request = args.request.clone().validate(credentials_dir)?;
    let bucket = request.from.connect(&request.credentials).await?;
    let lineage = request.wanted.lineage;
    in_scratch(&Archive { bucket, lineage }, &args.scratch_dir).await
}

/// Runs a restore test in a temporary directory under `scratch_dir`.
pub async fn in_scratch(archive: &Archive, scratch_dir: &Path) -> Result<RestoreTestReport, Error> {
    let dir = scratch_dir.join(format!("restore-test-{}", uuid::Uuid::new_v4().simple()));
    std::fs::create_dir_all(&dir)?;
    let tested = restore_test::test_restore(archive, &dir, &ProgressReporter::default()).await;
    let removed = std::fs::remove_dir_all(&dir);
    let tested = tested?;
    removed?;
    Ok(tested)
}
