//! Ensures the ServiceAccount, the Services, the CA, the client port's certificate and owner references.

use crds::cluster::VolumePolicy;
use jiff::{SignedDuration, Timestamp};

use crate::actions::{CertificateAction, ObjectAction, Owned, Singleton};
use crate::certificates;
use crate::plan::draft::Draft;
use crate::plan::maintenance::ca_rotation;
use crate::plan::waiting::Waiting;
use crate::world::{Drift, Lifecycle, Owner, cluster_name};

const SECRET_POLL_INTERVAL: SignedDuration = SignedDuration::from_secs(10);

pub fn plan(draft: &mut Draft<'_>, cluster_id: &str) {
    singletons(draft);
    authority(draft, cluster_id);
    owners(draft, cluster_id);
    super::pvc_metadata::plan(draft, cluster_id);
}

fn singletons(draft: &mut Draft<'_>) {
    let observed = draft.observed;
    for (singleton, found) in [
        (Singleton::ServiceAccount, &observed.account),
        (Singleton::PeerService, &observed.peer_service),
        (Singleton::ClientService, &observed.client_service),
    ] {
        let Some(object) = found else {
            draft.act(ObjectAction::Create(singleton));
            continue;
        };
        let version = object.version.clone();
        match object.owner {
            Owner::Other => draft.wait(Waiting::EarlierObjects(vec![format!("{singleton:?}")])),
            Owner::Nobody => {
                let name = singleton.name(cluster_name(draft.cluster));
                set_owner(
                    draft,
                    Owned::Singleton(singleton),
                    &name,
                    &version,
                    Owner::Ours,
                );
            }
            Owner::Ours if object.drift == Drift::Changed => {
                draft.act(ObjectAction::Repair { singleton, version })
            }
            Owner::Ours => {}
        }
    }
}

fn set_owner(draft: &mut Draft<'_>, kind: Owned, name: &str, version: &str, owner: Owner) {
    draft.act(ObjectAction::SetOwner {
        kind,
        name: name.into(),
        version: version.into(),
        owner,
    });
}

/// PVCs and the CA are owned by the cluster only if they should be deleted with it.
fn owner_of_data(draft: &Draft<'_>) -> Owner {
    match draft.cluster.spec.storage.when_deleted {
        VolumePolicy::Delete => Owner::Ours,
        VolumePolicy::Retain => Owner::Nobody,
    }
}

/// Ensures the CA and the client port's certificate, and renews them before they expire.
fn authority(draft: &mut Draft<'_>, cluster_id: &str) {
    let credentials = &draft.observed.credentials;
    let known = credentials.authority.as_ref().filter(|known| {
        known.cluster_id == cluster_id
            && known.owner == owner_of_data(draft)
            && !ca_rotation::is_stale(draft.recorded, known)
    });
    let both = known.zip(draft.observed.published.as_ref());
    let is_published = both.is_none_or(|(known, found)| known.bundle == *found);
    let is_stale = credentials.is_stale;
    // The same action writes the Secret with the default tokens.
    let is_published = is_published && credentials.default_secret.is_none();
    if must_issue(draft, known.map(|known| known.own_expires)) || is_stale || !is_published {
        draft.act(CertificateAction::EnsureAuthority);
    }
    let is_own = draft.cluster.spec.tls.secret_name.is_none();
    // The spec may require a name that the current certificate lacks.
    let mut needed = certificates::needed_names(draft.cluster);
    needed.extend(draft.observed.cluster_domain.extra_names(draft.cluster));
    let has_names = needed.is_subset(&credentials.client_names);
    if is_own && (must_issue(draft, credentials.client_expires) || !has_names || is_stale) {
        draft.act(CertificateAction::EnsureClient);
    }
    // Secrets are not watched, so poll.
    if let Some((name, state)) = credentials.unusable_secret() {
        draft.wait(Waiting::TlsSecret(name, state));
        draft.wake_at(draft.now + SECRET_POLL_INTERVAL);
    }
}

/// Rechecks the shared objects that a new pod mounts. If one was deleted, the pod would wait for it forever.
pub fn recheck_mounts(draft: &mut Draft<'_>) {
    if draft.cluster.spec.tls.secret_name.is_some() {
        return;
    }
    // In sidecar mode the app also mounts the CA.
    let is_sidecar_mode = draft.cluster.spec.template.is_some();
    let authority = is_sidecar_mode.then_some(CertificateAction::EnsureAuthority);
    let client = CertificateAction::EnsureClient;
    for action in authority.into_iter().chain([client]) {
        if !draft.plan.actions.contains(&action.clone().into()) {
            draft.act(action);
        }
    }
}

/// Whether a certificate is missing or due for renewal. Otherwise schedules a requeue.
pub fn must_issue(draft: &mut Draft<'_>, expires: Option<Timestamp>) -> bool {
    let renew_before = draft.observed.lifetimes.renew_before;
    let due = expires.map(|expires| expires.checked_sub(renew_before).unwrap_or(expires));
    let Some(due) = due.filter(|due| *due > draft.now) else {
        // Requeue to learn the new expiry, because Secrets are not watched.
        draft.wake_at(draft.now);
        return true;
    };
    // Cap the delay: a timer of several months is unreliable, and a daily reconcile is free.
    draft.wake_at(due.min(draft.now + SignedDuration::from_hours(24)));
    false
}

/// Sets PVC owners according to `whenDeleted`, and adopts orphaned pods. PVCs of a previous store are never owned by
/// this cluster.
fn owners(draft: &mut Draft<'_>, cluster_id: &str) {
    let volumes = draft.observed.volumes.values();
    for volume in volumes.filter(|volume| volume.lifecycle == Lifecycle::Present) {
        let wanted = match volume.cluster_id == cluster_id {
            true => owner_of_data(draft),
            false => Owner::Nobody,
        };
        if volume.owner != wanted && volume.owner != Owner::Other {
            set_owner(draft, Owned::Volume, &volume.name, &volume.version, wanted);
        }
    }
    let pods = draft.observed.present_pods();
    for pod in pods.filter(|pod| pod.owner == Owner::Nobody) {
        set_owner(draft, Owned::Pod, &pod.name, &pod.version, Owner::Ours);
    }
}
