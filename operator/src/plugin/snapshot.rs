//! Builds the operator's `Observed` from one round of reads instead of watches and streams. What exists only in the
//! operator's memory is missing: its default image (taken from the running pods instead), certificate lifetimes, the
//! cluster domain, running backup requests and rejected PVC expansions. So are nodes, which the caller may not be
//! allowed to read.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Context as _, Result};
use crds::names::{self, label};
use crds::{MemberId, TaskStoreBackup, TaskStoreRestore};
use jiff::Timestamp;
use k8s_openapi::api::core::v1::Secret;
use kube::ResourceExt;
use kube::api::ListParams;

use super::Session;
use super::admin::AdminConnector;
use crate::clients::objects::{Namespace, Namespaced};
use crate::clients::streams;
use crate::observe::objects::owner;
use crate::observe::{Cache, Caches, ClusterObject, Packed, observe};
use crate::resources::secret::{self, Leaf, entry};
use crate::world::{
    Credentials, Link, Member, Observed, PodPhase, Report, VolumeState, identity, recorded, uid,
};

pub async fn snapshot(session: &Session) -> Result<Observed> {
    let cluster = &session.cluster;
    let caches = caches(session).await?;
    let seen = async |known| {
        let seen = observe(&session.client, &caches, cluster, known).await;
        seen.context("read the cluster's objects")
    };
    let mut known = seen(Observed::default()).await?;
    known.credentials = credentials(session, &known).await?;
    if identity(cluster).is_some() {
        known.members = members(session, &known).await?;
    }
    if let Some(template) = &recorded(cluster).template {
        known.default_image.clone_from(&template.image);
    }
    let mut observed = seen(known).await?;
    observed.credentials.is_stale = false;
    // Zones decide which members a scale-in removes, and the operator may have read them from the nodes.
    for member in &recorded(cluster).members {
        if let Some(pod) = observed.pods.get_mut(&member.pod) {
            pod.zone = pod.zone.take().or_else(|| member.zone.clone());
        }
    }
    Ok(observed)
}

async fn caches(session: &Session) -> Result<Caches> {
    Ok(Caches {
        pods: ours(session).await?,
        claims: ours(session).await?,
        services: ours(session).await?,
        accounts: ours(session).await?,
        budgets: ours(session).await?,
        backups: all::<TaskStoreBackup, _>(session).await?,
        restores: all::<TaskStoreRestore, _>(session).await?,
        // Do not require permission to list ConfigMaps and nodes.
        ..Caches::default()
    })
}

async fn ours<K: Namespaced + ClusterObject>(session: &Session) -> Result<Cache<Packed<K>>> {
    let namespace = Namespace::of(&session.client, &session.cluster);
    let found = namespace.listed::<K>(session.name()).await;
    Ok(Cache::filled(found.with_context(listing::<K>)?))
}

async fn all<K: Namespaced + ClusterObject + Into<V>, V: Clone>(
    session: &Session,
) -> Result<Cache<V>> {
    let found = session.api::<K>().list(&ListParams::default()).await;
    Ok(Cache::filled(found.with_context(listing::<K>)?))
}

fn listing<K: Namespaced>() -> String {
    format!("list {}", K::plural(&()))
}

/// Queries every running member, and keeps only the reports that the operator would watch.
async fn members(session: &Session, objects: &Observed) -> Result<BTreeMap<MemberId, Member>> {
    let admin = AdminConnector::open(session).await?;
    let running = objects.pods.values();
    let running = running.filter(|pod| pod.phase != PodPhase::Ended && pod.ip.is_some());
    let statuses = admin.statuses(running.map(|pod| pod.member)).await;
    let members = statuses.into_iter().map(|(member, status)| {
        let report = status.ok().map(|status| Box::new(Report::read(&status)));
        let link = match report {
            Some(_) => Link::Connected,
            None => Link::Silent,
        };
        (
            member,
            Member {
                link,
                report,
                slow_entry: None,
            },
        )
    });
    let mut all = objects.clone();
    all.members = members.collect();
    let watched = streams::wanted(&all, &session.cluster);
    for (member, known) in &mut all.members {
        if !watched.contains_key(member) {
            known.link = Link::Unwatched;
        }
    }
    Ok(all.members)
}

/// Rebuilds the operator's in-memory credentials from the Secrets.
async fn credentials(session: &Session, objects: &Observed) -> Result<Credentials> {
    let mut known = Credentials::default();
    let authority = read(session, &names::ca_secret(session.name())).await?;
    let stored = authority.and_then(|it| Some((secret::authorities(&it)?, it)));
    let Some((stored, authority)) = stored else {
        return Ok(known);
    };
    let cluster = &session.cluster;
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
        if let Some(found) = read(session, &leaf.secret(cluster)).await?
            && entry(&found, secret::CA_CERTIFICATE) == Some(stored.bundle_pem())
            && let Some((pair, expires)) = leaf.read(&found)
        {
            leaf.record(&mut known, &pair, expires);
        }
    }
    Ok(known)
}

async fn read(session: &Session, name: &str) -> Result<Option<Secret>> {
    let found = session.api::<Secret>().get_opt(name).await;
    found.with_context(|| format!("get Secret {name}"))
}
