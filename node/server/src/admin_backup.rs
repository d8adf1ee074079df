//! The admin port's calls about backups. Converts requests to the types of `backup`, and its errors to gRPC
//! statuses.

use std::pin::Pin;
use std::sync::Arc;

use futures::Stream;
use taskstore_api::v1;
use tonic::Status;
use uuid::Uuid;

use backup::check::{Unfit, check as check_archive};
use backup::claims;
use backup::credentials::{Credentials, referred};
use backup::delete;
use backup::destination::Destination;
use backup::error::Error;
use backup::layout::{Archive, BackupName, lineage};
use backup::manifest::{Manifest, ManifestRef};
use backup::progress::{Phase, Progress};
use backup::retention::Keep;
use limits::BACKUPS_LISTED_MAX;
use member::Member;
use member::backups::{Ordered, Report, UnderWay};
use member::running::Running;
use member::shipping::{Order, Shipped};
use service::clock::now_ms;

pub type BackupStream = Pin<Box<dyn Stream<Item = Result<v1::BackupProgress, Status>> + Send>>;

/// Starts a backup. Everything that can be refused is refused before the stream begins.
pub fn backup(
    member: &Member,
    running: Arc<Running>,
    request: v1::BackupRequest,
) -> Result<BackupStream, Status> {
    let (destination, credentials) = destination(member, request.destination)?;
    let ordered = Ordered {
        destination,
        credentials,
        name: BackupName::parse(&request.name).map_err(status)?,
        asked_by: Some(request.uid).filter(|uid| !uid.is_empty()),
        previous: request.previous.map(previous).transpose()?,
        bytes_per_second_max: bound(request.bytes_per_second_max),
    };
    let under_way = member
        .backups
        .start(running, ordered)
        .ok_or_else(|| Status::unavailable("another backup of this member is under way"))?;
    let stream = futures::stream::unfold(Some(under_way), |under_way| async move {
        Some(report(under_way?).await)
    });
    Ok(Box::pin(stream))
}

async fn report(mut under_way: UnderWay) -> (Result<v1::BackupProgress, Status>, Option<UnderWay>) {
    match under_way.next().await {
        Ok(Report::Progress(progress)) => (Ok(progress_message(progress)), Some(under_way)),
        Ok(Report::Done(manifest)) => (Ok(done_message(&manifest)), None),
        Err(error) => (Err(status(error)), None),
    }
}

pub type ShipLogStream = Pin<Box<dyn Stream<Item = Result<v1::LogShipped, Status>> + Send>>;

/// Starts or stops shipping the log. The stream ends at once if there is nothing to ship any more.
pub fn ship_log(
    member: &Member,
    running: Arc<Running>,
    request: v1::ShipLogRequest,
) -> Result<ShipLogStream, Status> {
    let order = match request.destination {
        Some(asked) => {
            let (destination, credentials) = destination(member, Some(asked))?;
            Some(Order {
                destination,
                credentials,
                bytes_per_second_max: bound(request.bytes_per_second_max),
            })
        }
        None => None,
    };
    let Some(shipped) = member.shipping.order(running, &member.backups, order) else {
        return Ok(Box::pin(futures::stream::empty()));
    };
    // The stream ends with the job, which is stopped or replaced by another one.
    let stream = futures::stream::unfold((shipped, true), |(mut shipped, is_first)| async move {
        if !is_first {
            shipped.changed().await.ok()?;
        }
        let message = shipped_message(&shipped.borrow_and_update());
        Some((Ok(message), (shipped, false)))
    });
    Ok(Box::pin(stream))
}

fn shipped_message(shipped: &Shipped) -> v1::LogShipped {
    v1::LogShipped {
        shipped_to: shipped.last.map(|at| v1::LogId {
            term: at.term,
            index: at.index,
        }),
        wall_time_ms: shipped.wall_time_ms,
        chains_started: shipped.chains_started,
        problem: shipped.problem.clone(),
        gap_from_ms: shipped.gap_ms.map_or(0, |(from, _)| from),
        gap_to_ms: shipped.gap_ms.map_or(0, |(_, to)| to),
        starting: shipped.is_starting,
        behind_ms: shipped.behind_ms,
        chain_from_ms: shipped.chain_from_ms.unwrap_or(0),
    }
}

pub async fn check(
    member: &Member,
    request: v1::CheckDestinationRequest,
) -> Result<v1::CheckDestinationResponse, Status> {
    let (place, _) = destination(member, request.destination.clone())?;
    place.make_folder().await.map_err(status)?;
    let archive = connect(member, request.destination).await?;
    let unique = Uuid::new_v4().simple().to_string();
    let highest = claims::highest(&archive.bucket, &archive.lineage.cluster_id);
    match check_archive(&archive, &unique).await {
        Ok(()) => {
            let highest = highest.await;
            Ok(v1::CheckDestinationResponse {
                incarnation_max: highest.map_err(status)?.into(),
                ..v1::CheckDestinationResponse::default()
            })
        }
        Err(Unfit::Lacks { missing, reason }) => {
            // A member that may no longer delete, for example, can still read.
            let highest = highest.await;
            Ok(v1::CheckDestinationResponse {
                missing: missing.to_string(),
                reason,
                incarnation_max: highest.unwrap_or(0).into(),
            })
        }
        Err(Unfit::Failed(error)) => Err(status(error)),
    }
}

pub async fn prune(
    member: &Member,
    request: v1::PruneBackupsRequest,
) -> Result<v1::PruneBackupsResponse, Status> {
    if request.in_use.len() > BACKUPS_LISTED_MAX {
        let bound = format!("in_use must be at most {BACKUPS_LISTED_MAX} names");
        return Err(Status::invalid_argument(bound));
    }
    let in_use = request.in_use.iter().map(|name| BackupName::parse(name));
    let keep = Keep {
        count: Some(request.keep_count)
            .filter(|count| *count > 0)
            .map(|count| usize::try_from(count).unwrap_or(usize::MAX)),
        age_ms: Some(request.keep_age_ms).filter(|age_ms| *age_ms > 0),
        in_use: in_use.collect::<Result<_, _>>().map_err(status)?,
    };
    let archive = connect(member, request.destination).await?;
    // The earlier of both clocks counts. So one clock that runs ahead does not make backups look too old.
    let asked_at_ms = Some(request.now_ms).filter(|now_ms| *now_ms > 0);
    let now_ms = asked_at_ms.map_or_else(now_ms, |asked_at_ms| asked_at_ms.min(now_ms()));
    let pruned = delete::prune(&archive, &keep, now_ms).await;
    let pruned = pruned.map_err(status)?;
    let names = |names: Vec<BackupName>| names.iter().map(ToString::to_string).collect();
    Ok(v1::PruneBackupsResponse {
        deleted: names(pruned.deleted),
        kept: names(pruned.kept),
        put_off: pruned.is_put_off,
    })
}

async fn connect(member: &Member, asked: Option<v1::BackupDestination>) -> Result<Archive, Status> {
    let (destination, credentials) = destination(member, asked)?;
    let identity = &member.config.member;
    let lineage = lineage(&identity.cluster_id, identity.incarnation).map_err(status)?;
    let bucket = destination.connect(&credentials).await.map_err(status)?;
    Ok(Archive { bucket, lineage })
}

fn destination(
    member: &Member,
    asked: Option<v1::BackupDestination>,
) -> Result<(Destination, Credentials), Status> {
    let asked = asked.ok_or_else(|| Status::invalid_argument("destination is required"))?;
    let given = |text: String| Some(text).filter(|text| !text.is_empty());
    let dir = member.config.backup_credentials_dir.as_deref();
    let credentials = Credentials::referred(dir, &asked.credentials).map_err(status)?;
    let destination = Destination {
        url: asked.url,
        endpoint: given(asked.endpoint),
        region: given(asked.region),
        path_style: asked.path_style,
        account: given(asked.account),
        ca_pem: given(asked.ca_pem),
        encryption_keys: referred(dir, "encryption_keys", &asked.encryption_keys)
            .map_err(status)?,
    };
    destination.parse().map_err(status)?;
    Ok((destination, credentials))
}

fn bound(bytes_per_second_max: u64) -> Option<u64> {
    Some(bytes_per_second_max).filter(|bytes| *bytes > 0)
}

fn previous(asked: v1::BackupRef) -> Result<ManifestRef, Status> {
    let name = BackupName::parse(&asked.name).map_err(status)?;
    let is_sha256 =
        asked.checksum.len() == 64 && asked.checksum.bytes().all(|b| b.is_ascii_hexdigit());
    if !is_sha256 {
        return Err(Status::invalid_argument(
            "previous.checksum must be 64 hexadecimal digits",
        ));
    }
    Ok(ManifestRef {
        name,
        checksum: asked.checksum,
    })
}

fn progress_message(progress: Progress) -> v1::BackupProgress {
    let phase = match progress.phase {
        Phase::Uploading => v1::BackupPhase::Uploading,
        Phase::Verifying => v1::BackupPhase::Verifying,
    };
    v1::BackupProgress {
        phase: phase.into(),
        bytes_done: progress.bytes_done,
        bytes_total: progress.bytes_total,
        facts: None,
    }
}

fn done_message(manifest: &Manifest) -> v1::BackupProgress {
    let bytes = manifest.snapshot.bytes;
    let facts = v1::BackupFacts {
        r#ref: Some(v1::BackupRef {
            name: manifest.name.to_string(),
            checksum: manifest.checksum.clone(),
        }),
        cluster_id: manifest.lineage.cluster_id.clone(),
        incarnation: manifest.lineage.incarnation.into(),
        log_id: Some(v1::LogId {
            term: manifest.log_id.term,
            index: manifest.log_id.index,
        }),
        // Under load the state is cut a little later than the backup is ordered.
        created_at_ms: manifest.created_at_ms.max(manifest.wall_time_ms),
        member_id: manifest.created_by.member_id,
        bytes,
        parts: manifest.parts.len() as u32,
        state_hash: manifest.snapshot.state_hash.clone(),
        tasks: manifest.counts.tasks,
    };
    v1::BackupProgress {
        phase: v1::BackupPhase::Done.into(),
        bytes_done: bytes,
        bytes_total: bytes,
        facts: Some(facts),
    }
}

fn status(error: Error) -> Status {
    let text = error.to_string();
    match error {
        Error::Invalid { .. } => Status::invalid_argument(text),
        Error::Forbidden { .. } => Status::permission_denied(text),
        Error::Missing { .. } => Status::not_found(text),
        Error::Taken { .. } => Status::already_exists(text),
        Error::Damaged { .. } => Status::data_loss(text),
        Error::Newer { .. }
        | Error::Foreign { .. }
        | Error::Locked { .. }
        | Error::Outlived { .. }
        | Error::Unsupported { .. } => Status::failed_precondition(text),
        Error::Unavailable { .. } | Error::Behind(_) | Error::Local(_) => Status::unavailable(text),
    }
}
