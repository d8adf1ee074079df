//! `taskstore drill`: a restore that leaves no store behind. The operator starts it and reads its report.

use std::path::{Path, PathBuf};
use std::process::ExitCode;

use clap::Args;
use serde_json::json;

use super::restore::RestoreSpec;
use backup::drill::{Drilled, drill};
use backup::error::Error;
use backup::layout::Archive;
use backup::progress::Noted;

#[derive(Debug, Clone, Args)]
pub struct DrillArgs {
    /// The bucket and the backup to restore, as a JSON object.
    #[arg(long, value_name = "JSON")]
    pub order: RestoreSpec,
    /// Folder that contains the folder of credentials that the order names.
    #[arg(long)]
    pub backup_credentials_dir: Option<PathBuf>,
    /// Folder for temporary files. The drill needs room there for a snapshot and a new member's volume.
    #[arg(long)]
    pub scratch_dir: PathBuf,
    /// File for the result, as JSON.
    #[arg(long)]
    pub report: PathBuf,
}

/// Runs the drill. The report and the exit code show any problem.
pub async fn run(args: DrillArgs) -> anyhow::Result<ExitCode> {
    let came_of_it = drilled(&args).await;
    let report = match &came_of_it {
        Ok(drilled) => json!({ "drilled": drilled }),
        Err(error) => json!({ "problem": {
            "words": error.to_string(),
            "is_final": error.is_final(),
        } }),
    };
    std::fs::write(&args.report, report.to_string())?;
    Ok(came_of_it.map(|_| ExitCode::SUCCESS)?)
}

async fn drilled(args: &DrillArgs) -> Result<Drilled, Error> {
    let credentials_dir = args.backup_credentials_dir.as_deref();
    let order = args.order.clone().checked(credentials_dir)?;
    let bucket = order.from.connect(&order.credentials).await?;
    let lineage = order.wanted.lineage;
    in_scratch(&Archive { bucket, lineage }, &args.scratch_dir).await
}

/// Runs a drill in a new folder below `scratch_dir`, and removes that folder.
pub async fn in_scratch(archive: &Archive, scratch_dir: &Path) -> Result<Drilled, Error> {
    let folder = scratch_dir.join(format!("drill-{}", uuid::Uuid::new_v4().simple()));
    std::fs::create_dir_all(&folder)?;
    let drilled = drill(archive, &folder, &Noted::default()).await;
    let removed = std::fs::remove_dir_all(&folder);
    let drilled = drilled?;
    removed?;
    Ok(drilled)
}
