//! Reads, creates and renews certificate Secrets. Valid ones are remembered, so that most reconciles read none.

use crds::names::{self, annotation, label};
use k8s_openapi::api::core::v1::{ConfigMap, Secret};
use kube::ResourceExt;
use tracing::warn;

use super::credentials;
use super::scope::Scope;
use super::writes::{create, replace};
use crate::actions::CertificateAction;
use crate::authorities::{Authorities, SecondCa, joined};
use crate::certificates::{self, CertPair};
use crate::clock;
use crate::context::ClusterMemory;
use crate::error::{Error, Result};
use crate::observe::objects::owner;
use crate::resources::label_of;
use crate::resources::secret::{self, CA_CERTIFICATE, Leaf, entry};
use crate::world::{Credentials, Owner, StartMode, VolumeState, identity};

const CA_CHANGED: Error = Error::Stale {
    context: "recheck CA",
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
                let (namespace, context) = (scope.namespace, "delete certificate");
                namespace
                    .delete::<Secret>(context, &name, &uid, None)
                    .await?;
            }
            scope.memory(|memory| {
                memory.credentials.member_expires.remove(member);
                memory.credentials.withdrawn.insert(*member);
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
    if let Some((stored, cas)) = found.clone().and_then(|found| ours(scope, found)) {
        return load(scope, &stored, cas).await;
    }
    // The CA in memory may belong to a store that this cluster inspected before it started another one.
    let known = |known: &mut ClusterMemory| {
        let facts = known.credentials.authority.as_ref();
        let is_ours = facts.is_none_or(|facts| facts.cluster_id == scope.cluster_id);
        known.authorities.clone().filter(|_| is_ours)
    };
    let generated = match scope.memory(known) {
        Some(known) => known,
        None => {
            let (signer, made_for) = generate_ca(scope)?;
            let lost = in_use(scope).await?;
            if lost.is_some() {
                let (namespace, cluster) = scope.key();
                let message = "the CA key is lost; rotating to a new CA";
                warn!(namespace, cluster, "{message}");
            }
            Authorities {
                signer,
                other: lost.map(SecondCa::Lost),
                made_for,
            }
        }
    };
    write_authority(scope, found.as_ref(), &generated).await
}

/// Advances the CA rotation by one step, unless another operator has done so since this was decided.
async fn rotate_authority(scope: &Scope<'_>, bundle: &[String]) -> Result {
    let (stored, cas) = stored(scope).await?.ok_or(CA_CHANGED)?;
    if cas.bundle_sha256() != bundle {
        return load(scope, &stored, cas).await;
    }
    let next = cas.advanced(|| generate_ca(scope))?;
    write_authority(scope, Some(&stored), &next).await
}

/// Generates a CA, and returns it with the current `spec.tls.rotate`.
fn generate_ca(scope: &Scope<'_>) -> Result<(CertPair, Option<String>)> {
    let generated = certificates::authority(&scope.cluster_id, clock::now())?;
    Ok((generated, scope.cluster.spec.tls.rotate.clone()))
}

async fn stored(scope: &Scope<'_>) -> Result<Option<(Secret, Authorities)>> {
    let found = read(scope, &names::ca_secret(scope.name())).await?;
    Ok(found.and_then(|found| ours(scope, found)))
}

fn ours(scope: &Scope<'_>, found: Secret) -> Option<(Secret, Authorities)> {
    let is_ours = label_of(&found.metadata, label::CLUSTER_ID) == Some(&scope.cluster_id);
    let cas = secret::authorities(&found).filter(|_| is_ours)?;
    Some((found, cas))
}

/// Writes the CA, then loads whichever is stored: another operator may have won the race.
async fn write_authority(scope: &Scope<'_>, found: Option<&Secret>, cas: &Authorities) -> Result {
    let wanted = secret::authority(scope.cluster, &scope.cluster_id, cas);
    write(scope, found, wanted).await?;
    let (stored, cas) = stored(scope).await?.ok_or(CA_CHANGED)?;
    load(scope, &stored, cas).await
}

/// Publishes and remembers the stored CA. If it differs from the remembered one, all certificates are checked
/// again, and those from earlier CAs are renewed.
async fn load(scope: &Scope<'_>, stored: &Secret, cas: Authorities) -> Result {
    let (now, lifetimes) = (clock::now(), scope.ctx.lifetimes);
    let wanted = secret::authority(scope.cluster, &scope.cluster_id, &cas);
    // `whenDeleted` decides whether the CA is deleted with the cluster.
    let wanted_owner = owner(&wanted.metadata, scope.uid());
    if scope.owner(stored)? != wanted_owner {
        write(scope, Some(stored), wanted).await?;
    }
    publish(scope, &cas).await?;
    let default_secret = credentials::ensure(scope, cas.bundle_pem()).await?;
    // Reuse the operator's client certificate until it is due for renewal.
    let kept = scope.memory(|known| {
        let facts = known.credentials.authority.as_ref()?;
        let is_good = known.authorities.as_ref() == Some(&cas)
            && facts.cluster_id == scope.cluster_id
            && facts.own_expires - lifetimes.renew_before > now;
        is_good.then_some((known.tls.clone()?, facts.own_expires))
    });
    let (tls, own_expires) = match kept {
        Some(kept) => kept,
        None => (
            cas.operator_tls(&scope.cluster_id, now, lifetimes.leaf)?,
            now.checked_add(lifetimes.leaf).unwrap_or(now),
        ),
    };
    let authority = cas.facts(scope.cluster, &scope.cluster_id, wanted_owner, own_expires)?;
    scope.memory(|known| {
        if known.authorities.as_ref() != Some(&cas) {
            known.credentials = Credentials::default();
        }
        known.credentials.authority = Some(authority);
        known.credentials.default_secret = default_secret;
        known.tls = Some(tls);
        known.authorities = Some(cas);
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
    let is_served =
        pods.any(|pod| pod.start == StartMode::Serve && pod.cluster_id == scope.cluster_id);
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
async fn publish(scope: &Scope<'_>, cas: &Authorities) -> Result {
    let wanted = secret::ca_config_map(scope.cluster, &cas.bundle_pem());
    let name = names::ca_config_map(scope.name());
    let Some(found) = scope
        .namespace
        .get::<ConfigMap>("get CA ConfigMap", &name)
        .await?
    else {
        return create(scope, "publish CA", &wanted).await;
    };
    let owner = scope.owner(&found)?;
    // A ConfigMap with the cluster's labels gets the annotation if it lacks one.
    let is_marked = secret::is_published_for(&found.metadata, &scope.key());
    let is_copy = !is_marked && found.annotations().contains_key(annotation::CA_OF);
    if owner == Owner::Nobody && (is_copy || !scope.is_labelled(&found.metadata)) {
        let kind = "ConfigMap".to_owned();
        return Err(Error::NameTaken { kind, name });
    }
    if found.data != wanted.data || owner == Owner::Ours || !is_marked {
        recheck_authority(scope, cas).await?;
        replace(scope, "publish CA", &found.metadata, wanted).await?;
    }
    Ok(())
}

/// Ensures that a certificate is valid, has all required names and is stored with the current CA bundle. If its CA's
/// key is lost, the certificate is kept and only the bundle is updated.
async fn ensure_leaf(scope: &Scope<'_>, leaf: Leaf) -> Result {
    let cas = scope.memory(|memory| memory.authorities.clone());
    let cas = cas.ok_or(Error::Stale { context: "get CA" })?;
    let (now, lifetimes, cluster) = (clock::now(), scope.ctx.lifetimes, scope.cluster);
    let (names, needed) = match leaf {
        Leaf::Client => {
            let extra = scope.observed.cluster_domain.extra_names(cluster);
            let mut needed = certificates::needed_names(cluster);
            needed.extend(extra.clone());
            (
                [certificates::client_names(cluster), extra].concat(),
                needed,
            )
        }
        Leaf::Member(member) => {
            let name = names::member_tls_name(&scope.cluster_id, member);
            // A Secret that a backup tool has restored names the lost store.
            (vec![name.clone()], [name].into())
        }
    };
    let found = read(scope, &leaf.secret(cluster)).await?;
    let owner = found.as_ref().map(|found| scope.owner(found)).transpose()?;
    let good = found.as_ref().and_then(|found| leaf.read(found));
    let good = good.filter(|(pair, expires)| {
        let (certificate, key) = (pair.certificate_pem.as_bytes(), pair.key_pem.as_bytes());
        *expires - lifetimes.renew_before > now
            && needed.is_subset(&certificates::names_of(certificate))
            && certificates::check_pair(certificate, key).is_ok()
    });
    // A Secret without an owner would outlive the cluster, so it is written again.
    let bundle = found.as_ref().and_then(|it| entry(it, CA_CERTIFICATE));
    let is_current = owner == Some(Owner::Ours) && bundle == Some(cas.bundle_pem());
    let (pair, expires) = match good {
        Some(good) if is_current => good,
        good => {
            recheck_authority(scope, &cas).await?;
            let (pair, expires) = match good.filter(|_| cas.keeps_certificates()) {
                Some(kept) => kept,
                None => (
                    certificates::leaf(&cas.signer, names, now, lifetimes.leaf)?,
                    now.checked_add(lifetimes.leaf).unwrap_or(now),
                ),
            };
            let wanted = leaf.build(cluster, &cas.bundle_pem(), &pair);
            write(scope, found.as_ref(), wanted).await?;
            (pair, expires)
        }
    };
    scope.memory(|memory| leaf.record(&mut memory.credentials, &pair, expires));
    Ok(())
}

/// Verifies that the stored CA is still the one in memory, right before a bundle is written. Another operator may have
/// advanced the rotation so far that members no longer trust it. The next reconcile then reloads it.
async fn recheck_authority(scope: &Scope<'_>, cas: &Authorities) -> Result {
    if stored(scope).await?.is_some_and(|(_, it)| it == *cas) {
        return Ok(());
    }
    scope.memory(|known| known.credentials.authority = None);
    Err(CA_CHANGED)
}

async fn read(scope: &Scope<'_>, name: &str) -> Result<Option<Secret>> {
    scope.namespace.get("get Secret", name).await
}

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
