//! Builds the operator's `Observed` from one round of reads instead of watches and streams. What exists only in the
//! operator's memory is missing: its default image (taken from the running pods instead), certificate lifetimes,
//! running backup requests and rejected PVC expansions. So are nodes, which the caller may not be allowed to read.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use anyhow::{Context as _, Result};
use crds::MemberId;
use crds::names::{self, label};
use jiff::Timestamp;
use k8s_openapi::api::core::v1::Secret;
use kube::ResourceExt;
use kube::api::ListParams;

use super::Place;
use super::admin::Reach;
use crate::clients::objects::{Namespace, Namespaced};
use crate::clients::streams;
use crate::observe::objects::owner;
use crate::observe::{Cache, Caches, OfCluster, Packed, observe};
use crate::resources::secret::{self, Leaf, entry};
use crate::world::{
    Credentials, Link, Member, Observed, PodPhase, Report, VolumeState, identity, recorded, uid,
};

pub async fn look(place: &Place) -> Result<Observed> {
    let cluster = &place.cluster;
    let caches = caches(place).await?;
    let seen = async |known| {
        let seen = observe(&place.client, &caches, cluster, known).await;
        seen.context("read the cluster's objects")
    };
    let mut known = seen(Observed::default()).await?;
    known.credentials = credentials(place, &known).await?;
    if identity(cluster).is_some() {
        known.members = members(place, &known).await?;
    }
    if let Some(template) = &recorded(cluster).template {
        known.default_image.clone_from(&template.image);
    }
    let mut observed = seen(known).await?;
    // The Secrets were read just now.
    observed.credentials.is_stale = false;
    Ok(observed)
}

/// Lists each kind once, as a watch does when it begins.
async fn caches(place: &Place) -> Result<Caches> {
    Ok(Caches {
        pods: ours(place).await?,
        claims: ours(place).await?,
        services: ours(place).await?,
        accounts: ours(place).await?,
        budgets: ours(place).await?,
        backups: all(place).await?,
        restores: all(place).await?,
        // Do not require permission to list ConfigMaps and nodes.
        ..Caches::default()
    })
}

async fn ours<K: Namespaced + OfCluster>(place: &Place) -> Result<Cache<Packed<K>>> {
    let namespace = Namespace::of(&place.client, &place.cluster);
    let found = namespace.listed::<K>(place.name()).await;
    Ok(Cache::filled(found.with_context(listing::<K>)?))
}

async fn all<K: Namespaced + OfCluster>(place: &Place) -> Result<Cache<Arc<K>>> {
    let found = place.api::<K>().list(&ListParams::default()).await;
    Ok(Cache::filled(found.with_context(listing::<K>)?))
}

fn listing<K: Namespaced>() -> String {
    format!("list {}", K::plural(&()))
}

/// Queries every running member, and keeps only the reports that the operator would watch.
async fn members(place: &Place, objects: &Observed) -> Result<BTreeMap<MemberId, Member>> {
    let reach = Reach::open(place).await?;
    let running = objects.pods.values();
    let running = running.filter(|pod| pod.phase != PodPhase::Ended && pod.ip.is_some());
    let told = reach.ask(running.map(|pod| pod.member)).await;
    let members = told.into_iter().map(|(member, told)| {
        let report = told.ok().map(|status| Box::new(Report::read(&status)));
        let link = match report {
            Some(_) => Link::Connected,
            None => Link::Silent,
        };
        (member, Member { link, report })
    });
    let mut all = objects.clone();
    all.members = members.collect();
    let heeded = streams::wanted(&all, &place.cluster);
    for (member, known) in &mut all.members {
        if !heeded.contains_key(member) {
            known.link = Link::Unwatched;
        }
    }
    Ok(all.members)
}

/// Rebuilds the operator's in-memory credentials from the Secrets.
async fn credentials(place: &Place, objects: &Observed) -> Result<Credentials> {
    let mut known = Credentials::default();
    let authority = read(place, &names::ca_secret(place.name())).await?;
    let stored = authority.and_then(|it| Some((secret::authorities(&it)?, it)));
    let Some((stored, authority)) = stored else {
        return Ok(known);
    };
    let cluster = &place.cluster;
    if let Some(cluster_id) = authority.labels().get(label::CLUSTER_ID) {
        let owner = owner(&authority.metadata, uid(cluster));
        // The operator's own certificate exists only in its memory, so treat it as never expiring.
        known.authority = Some(stored.facts(cluster, cluster_id, owner, Timestamp::MAX)?);
    }
    let volumes = objects.volumes.values();
    let pods = objects.pods.values().map(|pod| pod.member);
    let members: BTreeSet<MemberId> = volumes.clone().map(|it| it.member).chain(pods).collect();
    let retired = volumes.filter(|volume| volume.state == VolumeState::Retired);
    // Assume that retired members' certificates are deleted, unless one is found below.
    known.withdrawn = retired.map(|volume| volume.member).collect();
    for leaf in members.into_iter().map(Leaf::Member).chain([Leaf::Client]) {
        if let Some(found) = read(place, &leaf.secret(cluster)).await?
            && entry(&found, secret::CA_CERTIFICATE) == Some(stored.bundle_pem())
            && let Some((pair, expires)) = leaf.read(&found)
        {
            leaf.note(&mut known, &pair, expires);
        }
    }
    Ok(known)
}

async fn read(place: &Place, name: &str) -> Result<Option<Secret>> {
    let found = place.api::<Secret>().get_opt(name).await;
    found.with_context(|| format!("get Secret {name}"))
}
