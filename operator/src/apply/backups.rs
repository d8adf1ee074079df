//! Sends backup requests to members, and updates the objects that report on them. `clients::backups` tracks the
//! requests in the background.

use crds::backup::{TaskStoreBackupSpec, TaskStoreBackupStatus};
use crds::destination::Lineage;
use crds::names::{self, annotation};
use crds::restore::TaskStoreRestoreSpec;
use crds::{BackupPolicy, TaskStoreBackup, TaskStoreRestore, quantity};
use jiff::Timestamp;
use k8s_openapi::api::core::v1::Pod;
use taskstore_wire::v1;
use tracing::warn;

use super::scope::Scope;
use super::writes::create;
use crate::actions::BackupAction;
use crate::clients::backups::PendingRequest;
use crate::clients::streams::{Target, target};
use crate::clock;
use crate::error::{Error, Result};
use crate::resources::backup::{CREDENTIALS, ENCRYPTION_KEYS};
use crate::resources::{self, labels};
use crate::world::Rejected;
use crate::world::backups::{Call, Subject};
use crate::world::sizes;

const DAY_MS: u64 = 24 * 3600 * 1000;

pub async fn act(scope: &Scope<'_>, action: &BackupAction) -> Result {
    let namespace = scope.namespace;
    match action {
        BackupAction::CheckDestination(call) => {
            prepare(scope, call)?.check(destination(policy(scope)?))
        }
        BackupAction::FindPredecessors(call) => {
            let policy = policy(scope)?;
            prepare(scope, call)?.search(v1::FindPredecessorsRequest {
                destination: Some(destination(policy)),
                store: format!("{}/{}", namespace.name, scope.name()),
                ignored: policy.ignore_predecessors.clone(),
                starts_empty: matches!(call.subject, Subject::Record(_)),
                accepts_problems: true,
            });
        }
        BackupAction::Write {
            call,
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
            prepare(scope, call)?.back_up(request);
        }
        BackupAction::Prune(call, in_use) => {
            let policy = policy(scope)?;
            let days = policy.keep.days.and_then(|days| u64::try_from(days).ok());
            let request = v1::PruneBackupsRequest {
                destination: Some(destination(policy)),
                keep_count: policy
                    .keep
                    .max_count()
                    .map_or(0, |count| count.unsigned_abs().into()),
                keep_age_ms: days.map_or(0, |days| days * DAY_MS),
                in_use: in_use.iter().cloned().collect(),
                now_ms: u64::try_from(clock::now().as_millisecond()).unwrap_or(0),
            };
            prepare(scope, call)?.prune(request);
        }
        BackupAction::Ship { call, .. } => {
            let policy = policy(scope)?;
            let known = crate::world::recorded(scope.cluster).backup.as_ref();
            let failing_for = known
                .and_then(|it| Some(clock::now().duration_since(it.unshipped_since.as_ref()?.0)));
            let request = v1::ShipLogRequest {
                failing_for_ms: failing_for.map_or(0, |it| it.as_millis().try_into().unwrap_or(0)),
                moved_to: None,
                destination: Some(destination(policy)),
                bytes_per_second_max: bytes_per_second_max(policy),
                heartbeat: policy.restores_when_recreated(),
            };
            prepare(scope, call)?.ship(request, others(scope, call));
        }
        BackupAction::ShipAtStop(call, members) => {
            let pods = members.iter().filter_map(|it| scope.observed.pod_of(*it));
            prepare(scope, call)?.ship_at_stop(
                destination(policy(scope)?),
                pods.filter_map(target).collect(),
            );
        }
        BackupAction::StopShipping(call) => {
            prepare(scope, call)?.stop_shipping(others(scope, call))
        }
        BackupAction::Create { name } => {
            let mut backup = object(scope, name);
            backup.metadata.labels = Some(labels(scope.cluster));
            create(scope, "create backup", &backup).await?;
        }
        BackupAction::UpdateStatus {
            name,
            version,
            status,
        } => {
            let mut backup = object(scope, name);
            backup.metadata.resource_version = Some(version.clone());
            backup.status = Some(TaskStoreBackupStatus::clone(status));
            let context = "update backup status";
            namespace.replace_status(context, &backup).await?;
        }
        BackupAction::UpdateRestoreStatus {
            name,
            version,
            status,
        } => {
            // The API server ignores the spec in an update of the status.
            let mut restore = TaskStoreRestore::new(name, TaskStoreRestoreSpec::default());
            restore.metadata.namespace = Some(scope.namespace.name.to_owned());
            restore.metadata.resource_version = Some(version.clone());
            restore.status = Some((**status).clone());
            let context = "update restore status";
            namespace.replace_status(context, &restore).await?;
        }
        BackupAction::Delete { name, uid } => {
            let deleted = namespace.delete::<TaskStoreBackup>("delete backup", name, uid, None);
            deleted.await?;
        }
        BackupAction::CreateRestoreTest {
            location,
            lineage,
            shipped_to,
        } => create_restore_test(scope, location, lineage, *shipped_to).await?,
        BackupAction::DeleteRestoreTest { uid } => {
            let (context, name) = ("delete restore test pod", names::drill(scope.name()));
            namespace.delete::<Pod>(context, &name, uid, None).await?;
        }
    }
    Ok(())
}

/// Resolves the member's address and the certificate to connect with.
fn prepare(scope: &Scope<'_>, call: &Call) -> Result<PendingRequest> {
    let (member, context) = (call.member, "send backup request");
    let address = scope.observed.pod_of(member).and_then(target);
    let position = address.zip(scope.memory(|memory| memory.tls.clone()));
    let pod = scope.names().of(member);
    let (target, tls) = position.ok_or(Error::NotConnected { pod, context })?;
    Ok(PendingRequest {
        client: scope.ctx.backups.clone(),
        key: scope.key(),
        call: call.clone(),
        target,
        tls,
    })
}

fn policy<'a>(scope: &Scope<'a>) -> Result<&'a BackupPolicy> {
    let policy = scope.cluster.spec.backup.as_ref();
    policy.ok_or(Error::Stale {
        context: "spec.backup",
    })
}

/// Returns all other running members. Any of them may still be shipping, if an attempt to stop it failed.
fn others(scope: &Scope<'_>, call: &Call) -> Vec<Target> {
    let pods = scope.observed.pods.values();
    let others = pods.filter(|pod| pod.runs() && pod.member != call.member);
    others.filter_map(target).collect()
}

/// Succeeds if another operator has already created the pod.
async fn create_restore_test(
    scope: &Scope<'_>,
    location: &str,
    lineage: &Lineage,
    shipped_to: Option<Timestamp>,
) -> Result {
    let from = &policy(scope)?.destination;
    let image = resources::pod::image(scope.cluster, &scope.observed.default_image);
    let sized = sizes::for_restore_test(scope.cluster);
    let mut pod = resources::restore_test::build(&sized, from, lineage, location, image);
    if let Some(to) = shipped_to {
        let annotations = pod.metadata.annotations.get_or_insert_default();
        annotations.insert(annotation::SHIPPED_TO.to_owned(), to.to_string());
    }
    match create(scope, "create restore test pod", &pod).await {
        // Usually a quota. It must not block the cluster's other actions.
        Err(error) if error.is_rejection() && !error.is_namespace_terminating() => {
            warn!(%error, "failed to create the restore test pod");
            let (subject, message) = (location.to_owned(), error.to_string());
            let at = clock::now();
            scope.memory(|memory| {
                memory.responses.rejected_restore_test = Some(Rejected {
                    subject,
                    message,
                    at,
                })
            });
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

fn bytes_per_second_max(policy: &BackupPolicy) -> u64 {
    let limit = policy.bytes_per_second_max.as_ref();
    limit.and_then(quantity::units).unwrap_or(0)
}

pub(super) fn destination(policy: &BackupPolicy) -> v1::BackupDestination {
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
