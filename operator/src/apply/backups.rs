//! Sends backup requests to members, and updates the objects that report on them. `clients::backups` tracks the
//! requests in the background.

use crds::backup::{TaskStoreBackupSpec, TaskStoreBackupStatus};
use crds::destination::Lineage;
use crds::names::{self, annotation};
use crds::restore::TaskStoreRestoreSpec;
use crds::{BackupPolicy, TaskStoreBackup, TaskStoreRestore, quantity};
use jiff::Timestamp;
use k8s_openapi::api::core::v1::Pod;
use taskstore_api::v1;
use tracing::warn;

use super::scope::Scope;
use super::writes::create;
use crate::actions::BackupAction;
use crate::clients::backups::Asked;
use crate::clients::streams::{Target, target};
use crate::error::{Error, Result};
use crate::resources::backup::{CREDENTIALS, ENCRYPTION_KEYS};
use crate::resources::{self, labels};
use crate::world::Refused;
use crate::world::backups::Ask;

const DAY_MS: u64 = 24 * 3600 * 1000;

pub async fn act(scope: &Scope<'_>, action: &BackupAction) -> Result {
    let namespace = scope.namespace;
    match action {
        BackupAction::CheckDestination(ask) => {
            asked(scope, ask)?.check(destination(policy(scope)?))
        }
        BackupAction::Order {
            ask,
            name,
            previous,
        } => {
            let policy = policy(scope)?;
            let object = scope.observed.backups.objects.get(name);
            let previous = previous.clone();
            let previous = previous.map(|(name, checksum)| v1::BackupRef { name, checksum });
            let request = v1::BackupRequest {
                destination: Some(destination(policy)),
                name: name.clone(),
                uid: object.map_or(String::new(), |object| object.uid.clone()),
                previous,
                bytes_per_second_max: bytes_per_second_max(policy),
            };
            asked(scope, ask)?.back_up(request);
        }
        BackupAction::Prune(ask, in_use) => {
            let policy = policy(scope)?;
            let days = policy.keep.days.and_then(|days| u64::try_from(days).ok());
            let request = v1::PruneBackupsRequest {
                destination: Some(destination(policy)),
                // The count is at least 1, because 0 would keep any number.
                keep_count: u64::try_from(policy.keep.count).unwrap_or(1).max(1),
                keep_age_ms: days.map_or(0, |days| days * DAY_MS),
                in_use: in_use.iter().cloned().collect(),
                now_ms: u64::try_from(Timestamp::now().as_millisecond()).unwrap_or(0),
            };
            asked(scope, ask)?.prune(request);
        }
        BackupAction::Ship { ask, .. } => {
            let policy = policy(scope)?;
            let request = v1::ShipLogRequest {
                destination: Some(destination(policy)),
                bytes_per_second_max: bytes_per_second_max(policy),
            };
            asked(scope, ask)?.ship(request, others(scope, ask));
        }
        BackupAction::StopShipping(ask) => asked(scope, ask)?.stop_shipping(others(scope, ask)),
        BackupAction::Create { name } => {
            let mut backup = object(scope, name);
            backup.metadata.labels = Some(labels(scope.cluster));
            create(scope, "create backup", &backup).await?;
        }
        BackupAction::Note {
            name,
            version,
            status,
        } => {
            let mut backup = object(scope, name);
            backup.metadata.resource_version = Some(version.clone());
            backup.status = Some(TaskStoreBackupStatus::clone(status));
            let doing = "update backup status";
            namespace.replace_status(doing, &backup).await?;
        }
        BackupAction::NoteRestore {
            name,
            version,
            status,
        } => {
            // The API server ignores the spec in an update of the status.
            let mut restore = TaskStoreRestore::new(name, TaskStoreRestoreSpec::default());
            restore.metadata.namespace = Some(scope.namespace.name.to_owned());
            restore.metadata.resource_version = Some(version.clone());
            restore.status = Some((**status).clone());
            let doing = "update restore status";
            namespace.replace_status(doing, &restore).await?;
        }
        BackupAction::Delete { name, uid } => {
            let deleted = namespace.delete::<TaskStoreBackup>("delete backup", name, uid, None);
            deleted.await?;
        }
        BackupAction::CreateDrill {
            about,
            lineage,
            shipped_to,
        } => drill(scope, about, lineage, *shipped_to).await?,
        BackupAction::DeleteDrill { uid } => {
            let (doing, name) = ("delete restore test pod", names::drill(scope.name()));
            namespace.delete::<Pod>(doing, &name, uid, None).await?;
        }
    }
    Ok(())
}

/// Resolves the member's address and the certificate to connect with.
fn asked(scope: &Scope<'_>, ask: &Ask) -> Result<Asked> {
    let (member, doing) = (ask.member, "send backup request");
    let address = scope.observed.pod_of(member).and_then(target);
    let reach = address.zip(scope.held(|held| held.tls.clone()));
    let (target, tls) = reach.ok_or(Error::NotConnected { member, doing })?;
    Ok(Asked {
        orders: scope.ctx.orders.clone(),
        key: scope.key(),
        ask: ask.clone(),
        target,
        tls,
    })
}

fn policy<'a>(scope: &Scope<'a>) -> Result<&'a BackupPolicy> {
    let policy = scope.cluster.spec.backup.as_ref();
    policy.ok_or(Error::Stale {
        doing: "spec.backup",
    })
}

/// Returns all other running members. Any of them may still be shipping, if an earlier operator failed to stop it.
fn others(scope: &Scope<'_>, ask: &Ask) -> Vec<Target> {
    let pods = scope.observed.pods.values();
    let others = pods.filter(|pod| pod.runs() && pod.member != ask.member);
    others.filter_map(target).collect()
}

/// Succeeds if another operator has already created the pod.
async fn drill(
    scope: &Scope<'_>,
    about: &str,
    lineage: &Lineage,
    shipped_to: Option<Timestamp>,
) -> Result {
    let from = &policy(scope)?.destination;
    let image = resources::pod::image(scope.cluster, &scope.observed.default_image);
    let mut pod = resources::restore_test::build(scope.cluster, from, lineage, about, image);
    if let Some(to) = shipped_to {
        let annotations = pod.metadata.annotations.get_or_insert_default();
        annotations.insert(annotation::SHIPPED_TO.to_owned(), to.to_string());
    }
    match create(scope, "create restore test pod", &pod).await {
        // Usually a quota. It must not block the cluster's other actions.
        Err(error) if error.is_refusal() && !error.says_namespace_ends() => {
            warn!(%error, "failed to create the restore test pod");
            let (about, words) = (about.to_owned(), error.to_string());
            let at = Timestamp::now();
            scope.held(|held| held.answers.refused_drill = Some(Refused { about, words, at }));
            Ok(())
        }
        done => done,
    }
}

fn object(scope: &Scope<'_>, name: &str) -> TaskStoreBackup {
    let cluster = scope.name().to_owned();
    let mut backup = TaskStoreBackup::new(name, TaskStoreBackupSpec { cluster });
    backup.metadata.namespace = Some(scope.namespace.name.to_owned());
    backup
}

/// Returns the limit for uploads. 0 means no limit.
fn bytes_per_second_max(policy: &BackupPolicy) -> u64 {
    let bound = policy.bytes_per_second_max.as_ref();
    bound.and_then(quantity::units).unwrap_or(0)
}

fn destination(policy: &BackupPolicy) -> v1::BackupDestination {
    let destination = policy.destination.clone();
    let credentials = destination.credentials.map(|_| CREDENTIALS.into());
    let encryption_keys = destination.encryption_keys.map(|_| ENCRYPTION_KEYS.into());
    v1::BackupDestination {
        url: destination.url,
        endpoint: destination.endpoint.unwrap_or_default(),
        region: destination.region.unwrap_or_default(),
        path_style: destination.path_style,
        account: destination.account.unwrap_or_default(),
        ca_pem: destination.ca_bundle.unwrap_or_default(),
        credentials: credentials.unwrap_or_default(),
        encryption_keys: encryption_keys.unwrap_or_default(),
    }
}
