//! Ships the withdrawal of the takeover permission, because a standby learns of it only from the log.
//!
//! The state forgets the bucket with the withdrawal. So each member keeps it in a file, until it knows that the bucket
//! has the withdrawal and no successor. That survives a restart, and the loss of the leader.

use std::fs::{self, File};
use std::io::{self, Write};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use taskstore_proto::v1::BackupDestination;
use tokio::time::{sleep, timeout};

use super::POLL_INTERVAL;
use crate::running::Running;
use crate::shipping::{Shipping, ShippingSpec};
use crate::{Member, Phase};
use backup::error::Error;
use state::model::Encoded;
use storage::background::blocking;
use storage::files::if_exists;
use storage::identity::Lineage;

const FILE: &str = "takeover-bucket.json";
/// How long a member tries to reach the bucket. It may have been deleted.
const SHIP_TIMEOUT: Duration = Duration::from_hours(24);

#[derive(Serialize, Deserialize)]
struct Remembered {
    /// The volume may since have been rewritten for another store.
    lineage: Lineage,
    destination: Encoded<BackupDestination>,
}

pub async fn ship_all(member: &Member, running: &Arc<Running>) {
    // A replay passes through earlier permissions.
    let _ = member
        .health
        .watch_phase()
        .wait_for(|it| *it == Phase::Serving)
        .await;
    loop {
        let current = running.takeover_destination();
        if let Some(withdrawn) = unshipped(running).await {
            let next_withdrawal = async {
                if current.is_none() {
                    until_changed(running, &None).await;
                }
                until_changed(running, &running.takeover_destination()).await;
            };
            let problem = tokio::select! {
                shipped = timeout(SHIP_TIMEOUT, ship(member, running, &withdrawn)) => match shipped {
                    Ok(shipped) => shipped.err().map(|error| error.to_string()),
                    Err(_) => Some("the bucket is unavailable".into()),
                },
                () = next_withdrawal => continue,
            };
            if let Some(problem) = problem {
                tracing::warn!(
                    problem,
                    "the withdrawal of the takeover permission was not shipped, so do not promote a standby"
                );
            }
        }
        let current = running.takeover_destination();
        remember(running, current.clone()).await;
        until_changed(running, &current).await;
    }
}

/// Returns once the bucket has the withdrawal, or the permission is in effect again.
async fn ship(
    member: &Member,
    running: &Arc<Running>,
    withdrawn: &BackupDestination,
) -> Result<(), Error> {
    let target = member.takeover_target(withdrawn)?;
    let (shipping, (index, _)) = (Shipping::default(), running.applied());
    while !is_allowed(running, withdrawn) {
        let is_shipped = shipping.shipped_index() >= index;
        match member.undo_withdrawal(running, withdrawn).await {
            Ok(false) if is_shipped => break,
            Ok(false) => {
                let spec = Some(ShippingSpec::unthrottled(target.clone()));
                shipping.configure(running.clone(), &member.backups, spec);
            }
            Ok(true) | Err(_) => {}
        }
        sleep(POLL_INTERVAL).await;
    }
    Ok(())
}

fn is_allowed(running: &Running, destination: &BackupDestination) -> bool {
    running
        .takeover_destination()
        .is_some_and(|it| it.url == destination.url)
}

async fn until_changed(running: &Running, from: &Option<BackupDestination>) {
    let mut summary = running.state.takeover_summary();
    while running.takeover_destination() == *from {
        tokio::select! {
            Ok(()) = summary.changed() => {}
            // The summary does not show a change of the destination.
            () = sleep(POLL_INTERVAL), if from.is_some() => {}
            else => std::future::pending().await,
        }
    }
}

/// Returns the bucket that may still show a permission which the store has withdrawn.
pub async fn unshipped(running: &Running) -> Option<BackupDestination> {
    remembered(running)
        .await
        .filter(|it| !is_allowed(running, it))
}

async fn remembered(running: &Running) -> Option<BackupDestination> {
    let (path, own) = (path(running), running.store_dir.stamp().identity.lineage());
    let content = blocking(move || fs::read(path)).await.ok()?;
    let found: Remembered = serde_json::from_slice(&content).ok()?;
    (found.lineage == own).then_some(found.destination.0)
}

/// A failure is only logged, because a withdrawal must work on a full disk too.
pub async fn remember(running: &Running, destination: Option<BackupDestination>) {
    if remembered(running).await == destination {
        return;
    }
    let (path, lineage) = (path(running), running.store_dir.stamp().identity.lineage());
    let written = blocking(move || {
        let Some(destination) = destination.map(Encoded) else {
            return if_exists(fs::remove_file(path)).map(drop);
        };
        let unfinished = path.with_extension("unfinished");
        let mut file = File::create(&unfinished)?;
        file.write_all(&serde_json::to_vec(&Remembered {
            lineage,
            destination,
        })?)?;
        file.sync_all()?;
        fs::rename(unfinished, &path)?;
        File::open(path.with_file_name("."))?.sync_all()
    });
    if let Err::<(), io::Error>(error) = written.await {
        tracing::warn!(%error, "cannot record the bucket of the takeover permission");
    }
}

fn path(running: &Running) -> PathBuf {
    running.store_dir.path().join(FILE)
}
