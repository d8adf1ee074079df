//! The admin API's backup and log shipping calls.

use std::sync::Arc;
use std::time::Duration;

use futures::TryStreamExt;
use taskstore_wire::v1;
use tonic::Status;

use super::{ResponseStream, missing};
use backup::check::{CheckError, check as check_archive};
use backup::delete;
use backup::error::Error;
use backup::layout::{Archive, BackupName};
use backup::manifest::ManifestRef;
use backup::predecessors::Search;
use backup::restore::reservations;
use backup::retention::RetentionPolicy;
use backup::write::BackupSpec;
use limits::BACKUPS_LISTED_MAX;
use member::running::Running;
use member::target::{Target, without_keys};
use member::{Member, shipping};
use service::clock::now_ms;

/// Starts a backup. Invalid requests are rejected before the stream begins.
pub fn backup(
    member: &Member,
    running: Arc<Running>,
    request: v1::BackupRequest,
) -> Result<ResponseStream<v1::BackupProgress>, Status> {
    let target = target(member, request.destination)?;
    let spec = BackupSpec {
        name: BackupName::parse(&request.name).map_err(status)?,
        asked_by: Some(request.uid).filter(|uid| !uid.is_empty()),
        previous: request.previous.map(previous).transpose()?,
        created_at_ms: now_ms(),
        created_by: running.creator(),
        bytes_per_second_max: Some(request.bytes_per_second_max),
    };
    let progress = member
        .backups
        .start(running, target, spec)
        .ok_or_else(|| Status::unavailable("another backup is in progress on this member"))?;
    Ok(Box::pin(progress.map_err(status)))
}

/// Starts log shipping, or stops it and returns an empty stream.
pub fn ship_log(
    member: &Member,
    running: Arc<Running>,
    request: v1::ShipLogRequest,
) -> Result<ResponseStream<v1::LogShipped>, Status> {
    let target = request.destination.map(|it| target(member, Some(it)));
    let spec = target.transpose()?.map(|target| shipping::ShippingSpec {
        target,
        bytes_per_second_max: request.bytes_per_second_max,
        has_heartbeat: request.heartbeat,
        failing_for: Duration::from_millis(request.failing_for_ms),
    });
    if let Some(to) = request.moved_to {
        member.shipping.move_to(&without_keys(to).location());
    }
    let Some(shipped) = member.shipping.configure(running, &member.backups, spec) else {
        return Ok(Box::pin(futures::stream::empty()));
    };
    // The stream ends when the job is stopped or replaced.
    let stream = futures::stream::unfold((shipped, true), |(mut shipped, is_first)| async move {
        if !is_first {
            shipped.changed().await.ok()?;
        }
        let message = shipped.borrow_and_update().clone();
        Some((Ok(message), (shipped, false)))
    });
    Ok(Box::pin(stream))
}

pub fn ship_log_at_stop(member: &Member, request: v1::ShipLogAtStopRequest) -> Result<(), Status> {
    let target = request.destination.map(|it| target(member, Some(it)));
    member
        .shipping
        .set_stop_target(target.transpose()?, &member.config.member);
    Ok(())
}

pub async fn check(
    member: &Member,
    request: v1::CheckDestinationRequest,
) -> Result<v1::CheckDestinationResponse, Status> {
    let target = target(member, request.destination)?;
    let created = target.destination.create_directory().await;
    created.map_err(status)?;
    let archive = connect(member, &target).await?;
    let unique = host::random_uuid().simple().to_string();
    let highest = reservations::highest(&archive.bucket, &archive.lineage.cluster_id);
    match check_archive(&archive, &unique).await {
        Ok(()) => Ok(v1::CheckDestinationResponse {
            incarnation_max: highest.await.map_err(status)?.into(),
            ..v1::CheckDestinationResponse::default()
        }),
        Err(CheckError::MissingPermission { missing, reason }) => {
            Ok(v1::CheckDestinationResponse {
                missing: missing.to_string(),
                reason,
                // A member that lacks one permission, such as delete, may still be able to read.
                incarnation_max: highest.await.unwrap_or(0).into(),
            })
        }
        Err(CheckError::Failed(error)) => Err(status(error)),
    }
}

pub async fn find_predecessors(
    member: &Member,
    request: v1::FindPredecessorsRequest,
) -> Result<v1::FindPredecessorsResponse, Status> {
    let has_data = member.running().is_some_and(|it| it.applied().0 > 0);
    let is_own = has_data || request.starts_empty;
    if !is_own {
        let destination = request.destination.clone();
        let checked = check(member, v1::CheckDestinationRequest { destination }).await?;
        if !checked.missing.is_empty() {
            let detail = format!(
                "missing permission to {}: {}",
                checked.missing, checked.reason
            );
            return Err(Status::permission_denied(detail));
        }
    }
    let (client, target) = (
        &member.shipping.client,
        target(member, request.destination)?,
    );
    let archive = client
        .archive(&target, &member.config.member)
        .await
        .map_err(status)?;
    let search = Search {
        store: &request.store,
        own: is_own.then_some(&archive.lineage),
        ignored: &request.ignored,
        strangers: &member.strangers,
    };
    let predecessors = search
        .run(&archive.bucket)
        .await
        .inspect_err(|_| client.reset())
        .map_err(status)?;
    Ok(v1::FindPredecessorsResponse {
        predecessors,
        recorded: is_own,
    })
}

pub async fn prune(
    member: &Member,
    request: v1::PruneBackupsRequest,
) -> Result<v1::PruneBackupsResponse, Status> {
    if request.in_use.len() > BACKUPS_LISTED_MAX {
        let detail = format!("in_use must be at most {BACKUPS_LISTED_MAX} names");
        return Err(Status::invalid_argument(detail));
    }
    let in_use = request.in_use.iter().map(|name| BackupName::parse(name));
    let keep = RetentionPolicy {
        count: Some(request.keep_count)
            .filter(|count| *count > 0)
            .map(|count| usize::try_from(count).unwrap_or(usize::MAX)),
        age_ms: Some(request.keep_age_ms).filter(|age_ms| *age_ms > 0),
        in_use: in_use.collect::<Result<_, _>>().map_err(status)?,
    };
    let archive = connect(member, &target(member, request.destination)?).await?;
    // Use the earlier of the two clocks, so that a fast clock cannot expire backups early.
    let caller_now_ms = Some(request.now_ms).filter(|now_ms| *now_ms > 0);
    let now_ms = caller_now_ms.map_or_else(now_ms, |caller_now_ms| caller_now_ms.min(now_ms()));
    let pruned = delete::prune(&archive, &keep, now_ms).await;
    let pruned = pruned.map_err(status)?;
    let names = |names: Vec<BackupName>| names.iter().map(ToString::to_string).collect();
    Ok(v1::PruneBackupsResponse {
        deleted: names(pruned.deleted),
        kept: names(pruned.kept),
        put_off: pruned.is_put_off,
    })
}

async fn connect(member: &Member, target: &Target) -> Result<Archive, Status> {
    target.archive(&member.config.member).await.map_err(status)
}

fn target(member: &Member, requested: Option<v1::BackupDestination>) -> Result<Target, Status> {
    let requested = requested.ok_or_else(|| missing("destination"))?;
    Target::of(requested, member.config.backup_credentials_dir.as_deref()).map_err(status)
}

fn previous(requested: v1::BackupRef) -> Result<ManifestRef, Status> {
    let name = BackupName::parse(&requested.name).map_err(status)?;
    let is_sha256 =
        requested.checksum.len() == 64 && requested.checksum.bytes().all(|b| b.is_ascii_hexdigit());
    if !is_sha256 {
        return Err(Status::invalid_argument(
            "previous.checksum must be 64 hexadecimal digits",
        ));
    }
    Ok(ManifestRef {
        name,
        checksum: requested.checksum,
    })
}

pub(super) fn status(error: Error) -> Status {
    let text = error.to_string();
    match error {
        Error::Invalid { .. } => Status::invalid_argument(text),
        Error::Forbidden { .. } => Status::permission_denied(text),
        Error::Missing { .. } => Status::not_found(text),
        Error::Taken { .. } => Status::already_exists(text),
        Error::Damaged { .. } | Error::DifferentState { .. } => Status::data_loss(text),
        Error::Newer { .. }
        | Error::Foreign { .. }
        | Error::Locked { .. }
        | Error::Outlived { .. }
        | Error::Unsupported { .. } => Status::failed_precondition(text),
        Error::Unavailable { .. } | Error::Behind(_) | Error::Local(_) => Status::unavailable(text),
    }
}
