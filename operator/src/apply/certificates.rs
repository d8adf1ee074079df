//! Reads, creates and renews certificate Secrets. Valid ones are remembered, so that most reconciles read none.

use crds::names::{self, annotation, label};
use jiff::Timestamp;
use k8s_openapi::api::core::v1::{ConfigMap, Secret};
use kube::ResourceExt;
use tracing::warn;

use super::scope::Scope;
use super::writes::{create, replace};
use crate::actions::CertificateAction;
use crate::authorities::{Authorities, Other, joined};
use crate::certificates::{self, Pair};
use crate::context::Held;
use crate::error::{Error, Result};
use crate::observe::objects::owner;
use crate::resources::label_of;
use crate::resources::secret::{self, CA_CERTIFICATE, Leaf, entry};
use crate::world::{Credentials, Owner, Start, VolumeState, identity};

/// The error when another operator is changing the CA.
const AUTHORITY_MOVED: Error = Error::Stale {
    doing: "recheck CA",
};

pub async fn act(scope: &Scope<'_>, action: &CertificateAction) -> Result {
    match action {
        CertificateAction::EnsureAuthority => ensure_authority(scope).await,
        CertificateAction::RotateAuthority { bundle, .. } => rotate_authority(scope, bundle).await,
        CertificateAction::EnsureClient => ensure_leaf(scope, Leaf::Client).await,
        CertificateAction::Ensure(member) => ensure_leaf(scope, Leaf::Member(*member)).await,
        CertificateAction::Delete(member) => {
            let name = names::member_secret(scope.name(), *member);
            if let Some(found) = read(scope, &name).await?
                && scope.is_labelled(&found.metadata)
            {
                let uid = found.metadata.uid.unwrap_or_default();
                let (namespace, doing) = (scope.namespace, "delete certificate");
                namespace.delete::<Secret>(doing, &name, &uid, None).await?;
            }
            scope.held(|held| {
                held.facts.member_expires.remove(member);
                held.facts.withdrawn.insert(*member);
            });
            Ok(())
        }
    }
}

/// Ensures that the cluster's CA exists. A deleted Secret is rewritten from memory. If the key is lost, a new CA
/// replaces it: immediately, or through a rotation if members still use the old one.
async fn ensure_authority(scope: &Scope<'_>) -> Result {
    let name = names::ca_secret(scope.name());
    let found = read(scope, &name).await?;
    if let Some((stored, held)) = found.clone().and_then(|found| ours(scope, found)) {
        return take_up(scope, &stored, held).await;
    }
    // The CA in memory may belong to a store that this cluster inspected before it started another one.
    let known = |known: &mut Held| {
        let facts = known.facts.authority.as_ref();
        let is_ours = facts.is_none_or(|facts| facts.cluster_id == scope.cluster_id);
        known.authorities.clone().filter(|_| is_ours)
    };
    let minted = match scope.held(known) {
        Some(known) => known,
        None => {
            let (signer, made_for) = mint(scope)?;
            let lost = in_use(scope).await?;
            if lost.is_some() {
                let (namespace, cluster) = scope.key();
                let words = "the CA key is lost; rotating to a new CA";
                warn!(namespace, cluster, "{words}");
            }
            Authorities {
                signer,
                other: lost.map(Other::Lost),
                made_for,
            }
        }
    };
    write_authority(scope, found.as_ref(), &minted).await
}

/// Advances the CA rotation by one step, unless another operator has done so since this was decided.
async fn rotate_authority(scope: &Scope<'_>, bundle: &[String]) -> Result {
    let (stored, held) = stored(scope).await?.ok_or(AUTHORITY_MOVED)?;
    if held.bundle_sha256() != bundle {
        return take_up(scope, &stored, held).await;
    }
    let next = held.advanced(|| mint(scope))?;
    write_authority(scope, Some(&stored), &next).await
}

/// Generates a CA, and returns it with the current `spec.tls.rotate`.
fn mint(scope: &Scope<'_>) -> Result<(Pair, Option<String>)> {
    let minted = certificates::authority(&scope.cluster_id, Timestamp::now())?;
    Ok((minted, scope.cluster.spec.tls.rotate.clone()))
}

/// Reads the Secret with the CAs of this store.
async fn stored(scope: &Scope<'_>) -> Result<Option<(Secret, Authorities)>> {
    let found = read(scope, &names::ca_secret(scope.name())).await?;
    Ok(found.and_then(|found| ours(scope, found)))
}

fn ours(scope: &Scope<'_>, found: Secret) -> Option<(Secret, Authorities)> {
    let is_ours = label_of(&found.metadata, label::CLUSTER_ID) == Some(&scope.cluster_id);
    let held = secret::authorities(&found).filter(|_| is_ours)?;
    Some((found, held))
}

/// Writes the CA, then loads whichever is stored: another operator may have won the race.
async fn write_authority(scope: &Scope<'_>, found: Option<&Secret>, held: &Authorities) -> Result {
    let wanted = secret::authority(scope.cluster, &scope.cluster_id, held);
    write(scope, found, wanted).await?;
    let (stored, held) = stored(scope).await?.ok_or(AUTHORITY_MOVED)?;
    take_up(scope, &stored, held).await
}

/// Publishes and remembers the stored CA. If it differs from the remembered one, all certificates are checked
/// again, and those from earlier CAs are renewed.
async fn take_up(scope: &Scope<'_>, stored: &Secret, held: Authorities) -> Result {
    let (now, lives) = (Timestamp::now(), scope.ctx.lives);
    let wanted = secret::authority(scope.cluster, &scope.cluster_id, &held);
    // `whenDeleted` decides whether the CA is deleted with the cluster.
    let wanted_owner = owner(&wanted.metadata, scope.uid());
    if scope.owner(stored)? != wanted_owner {
        write(scope, Some(stored), wanted).await?;
    }
    publish(scope, &held).await?;
    // Reuse the operator's client certificate until it is due for renewal.
    let kept = scope.held(|known| {
        let facts = known.facts.authority.as_ref()?;
        let is_good = known.authorities.as_ref() == Some(&held)
            && facts.cluster_id == scope.cluster_id
            && facts.own_expires - lives.renew_before > now;
        Some((known.tls.clone()?, facts.own_expires)).filter(|_| is_good)
    });
    let (tls, own_expires) = match kept {
        Some(kept) => kept,
        None => (
            held.operator_tls(&scope.cluster_id, now, lives.leaf)?,
            now.checked_add(lives.leaf).unwrap_or(now),
        ),
    };
    let authority = held.facts(scope.cluster, &scope.cluster_id, wanted_owner, own_expires)?;
    scope.held(|known| {
        if known.authorities.as_ref() != Some(&held) {
            known.facts = Credentials::default();
        }
        known.facts.authority = Some(authority);
        known.tls = Some(tls);
        known.authorities = Some(held);
    });
    Ok(())
}

/// Returns the CAs that existing certificates depend on. `None` before initialization, when members can simply get new
/// ones.
async fn in_use(scope: &Scope<'_>) -> Result<Option<String>> {
    if identity(scope.cluster).is_some_and(|identity| !identity.initialized) {
        return Ok(None);
    }
    let volumes = scope.observed.volumes.values().filter(|volume| {
        volume.state != VolumeState::Retired && volume.cluster_id == scope.cluster_id
    });
    let members = volumes.map(|volume| names::member_secret(scope.name(), volume.member));
    let mut bundles = Vec::new();
    for name in members.chain([names::client_secret(scope.name())]) {
        // Ignore Secrets of a previous cluster, which garbage collection is about to delete.
        let found = read(scope, &name).await?;
        let found = found.filter(|found| owner(&found.metadata, scope.uid()) != Owner::Other);
        bundles.extend(found.and_then(|found| entry(&found, CA_CERTIFICATE)));
    }
    // Running members still use the certificates of deleted Secrets, and only the ConfigMap has their CA. Without such
    // members, the ConfigMap may be from a previous cluster with this name.
    let mut pods = scope.observed.pods.values();
    let is_served = pods.any(|pod| pod.start == Start::Serve && pod.cluster_id == scope.cluster_id);
    if bundles.is_empty() && is_served {
        let name = names::ca_config_map(scope.name());
        let found = scope
            .namespace
            .get::<ConfigMap>("get CA ConfigMap", &name)
            .await?;
        let found = found.filter(|found| secret::is_published_for(&found.metadata, &scope.key()));
        bundles.extend(found.and_then(|found| found.data?.remove(CA_CERTIFICATE)));
    }
    let known = joined(&bundles);
    Ok(Some(known).filter(|known| !known.is_empty()))
}

/// Publishes the CA that clients trust, in a ConfigMap that every pod of the namespace may mount.
async fn publish(scope: &Scope<'_>, held: &Authorities) -> Result {
    let wanted = secret::ca_config_map(scope.cluster, &held.bundle_pem());
    let name = names::ca_config_map(scope.name());
    let Some(found) = scope
        .namespace
        .get::<ConfigMap>("get CA ConfigMap", &name)
        .await?
    else {
        return create(scope, "publish CA", &wanted).await;
    };
    let owner = scope.owner(&found)?;
    // An earlier version of the operator made it without the annotation.
    let is_marked = secret::is_published_for(&found.metadata, &scope.key());
    let is_copy = !is_marked && found.annotations().contains_key(annotation::CA_OF);
    if owner == Owner::Nobody && (is_copy || !scope.is_labelled(&found.metadata)) {
        let kind = "ConfigMap".to_owned();
        return Err(Error::NameTaken { kind, name });
    }
    if found.data != wanted.data || owner == Owner::Ours || !is_marked {
        recheck_authority(scope, held).await?;
        replace(scope, "publish CA", &found.metadata, wanted).await?;
    }
    Ok(())
}

/// Ensures that a certificate is valid, has all required names and is stored with the current CA bundle. If its CA's
/// key is lost, the certificate is kept and only the bundle is updated.
async fn ensure_leaf(scope: &Scope<'_>, leaf: Leaf) -> Result {
    let held = scope.held(|held| held.authorities.clone());
    let held = held.ok_or(Error::Stale { doing: "get CA" })?;
    let (now, lives, cluster) = (Timestamp::now(), scope.ctx.lives, scope.cluster);
    let (names, needed) = match leaf {
        Leaf::Client => (
            certificates::client_names(cluster),
            certificates::needed_names(cluster),
        ),
        Leaf::Member(member) => {
            let name = names::member_tls_name(&scope.cluster_id, member);
            (vec![name], Default::default())
        }
    };
    let found = read(scope, &leaf.secret(cluster)).await?;
    let owner = found.as_ref().map(|found| scope.owner(found)).transpose()?;
    let good = found.as_ref().and_then(|found| leaf.read(found));
    let good = good.filter(|(pair, expires)| {
        let names = certificates::names_of(pair.certificate_pem.as_bytes());
        *expires - lives.renew_before > now && needed.is_subset(&names)
    });
    // A Secret without an owner would outlive the cluster, so it is written again.
    let bundle = found.as_ref().and_then(|it| entry(it, CA_CERTIFICATE));
    let is_current = owner == Some(Owner::Ours) && bundle == Some(held.bundle_pem());
    let (pair, expires) = match good {
        Some(good) if is_current => good,
        good => {
            recheck_authority(scope, &held).await?;
            let (pair, expires) = match good.filter(|_| held.keeps_certificates()) {
                Some(kept) => kept,
                None => (
                    certificates::leaf(&held.signer, names, now, lives.leaf)?,
                    now.checked_add(lives.leaf).unwrap_or(now),
                ),
            };
            let wanted = leaf.build(cluster, &held.bundle_pem(), &pair);
            write(scope, found.as_ref(), wanted).await?;
            (pair, expires)
        }
    };
    scope.held(|held| leaf.note(&mut held.facts, &pair, expires));
    Ok(())
}

/// Verifies that the stored CA is still the one in memory, right before a bundle is written. Another operator may have
/// advanced the rotation so far that members no longer trust it. The next reconcile then reloads it.
async fn recheck_authority(scope: &Scope<'_>, held: &Authorities) -> Result {
    if stored(scope).await?.is_some_and(|(_, it)| it == *held) {
        return Ok(());
    }
    scope.held(|known| known.facts.authority = None);
    Err(AUTHORITY_MOVED)
}

async fn read(scope: &Scope<'_>, name: &str) -> Result<Option<Secret>> {
    scope.namespace.get("get Secret", name).await
}

/// Creates a Secret, or replaces exactly the version that was read.
async fn write(scope: &Scope<'_>, found: Option<&Secret>, wanted: Secret) -> Result {
    let Some(found) = found else {
        return create(scope, "create Secret", &wanted).await;
    };
    if !scope.is_labelled(&found.metadata) {
        return Err(Error::NameTaken {
            kind: "Secret".into(),
            name: wanted.metadata.name.unwrap_or_default(),
        });
    }
    replace(scope, "update Secret", &found.metadata, wanted).await
}
