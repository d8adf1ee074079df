//! Certificates are renewed every minute while the CA is rotated under load. No container restarts, and no connection
//! fails.

use crate::cluster::install;
use crate::cluster::store::Store;
use crate::tests::TestContext;
use crate::tests::support::load::Load;
use anyhow::{Context, Result, ensure};
use crds::{TaskStoreCluster, names};
use k8s_openapi::api::core::v1::Secret;
use kube::api::Api;
use kube::runtime::wait::await_condition;
use rustls::ClientConnection;
use rustls::pki_types::ServerName;
use std::collections::BTreeMap;
use std::net::TcpStream;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::{Duration, Instant};
use taskstore_api::{Pem, v1};

/// The shortest times that are possible: a certificate is valid for five minutes and renewed after one.
const SHORT: &str =
    "certificates.life=5m,certificates.renewBefore=4m,certificates.authorityOverlap=2m";
const RENEWED_EVERY: Duration = Duration::from_secs(60);
/// The longest time that a kubelet with default settings takes to update a mounted ConfigMap.
const MOUNT_RENEWED_EVERY: Duration = Duration::from_secs(90);
/// A rotation has two steps of two minutes each. The rest is for a busy machine.
const ROTATION_TIMEOUT: Duration = Duration::from_secs(330);
/// Until this deadline, a client retries a member whose certificate it does not trust.
const NEW_CONNECTION_DEADLINE: Duration = Duration::from_secs(10);
const NEW_CONNECTION_EVERY: Duration = Duration::from_secs(1);

pub async fn rotate_under_load(test: TestContext) -> Result<()> {
    install::with_values(&test.cluster, SHORT, replaced(&test)).await
}

async fn replaced(test: &TestContext) -> Result<()> {
    let mut store = test.ready_store("store", 3).await?;
    let mount = tempfile::tempdir()?;
    let ca_file = mount.path().join("ca.crt");
    let first = store.ca_pem().await?;
    renew(&ca_file, &first)?;
    store.ca_file = Some(ca_file.clone());

    let before = containers(&store).await?;
    let load = Load::start(&store, "load").await?;
    load.await_creates(100).await?;
    load.take_gap_ms();
    let (begun, renewed) = (Instant::now(), AtomicU32::new(0));
    tokio::select! {
        rotated = rotate(&store) => rotated?,
        failed = keep_mounted(&store, &ca_file) => failed?,
        failed = keep_reconnecting(&store, &ca_file) => failed?,
        failed = count_renewals(&store, &renewed) => failed?,
    }
    let took = begun.elapsed();
    let gap = load.take_gap_ms();
    test.measure("ca_replaced_seconds", took.as_secs_f64());
    test.measure("ca_replaced_write_gap_ms", gap);

    let last = store.ca_pem().await?;
    ensure!(
        last.matches("BEGIN CERTIFICATE").count() == 1 && last != first,
        "clients are told to trust\n{last}where it was\n{first}"
    );
    let renewed = renewed.into_inner();
    ensure!(
        renewed >= u32::try_from(took.as_secs() / RENEWED_EVERY.as_secs())? - 1,
        "a member's certificate was renewed {renewed} times in {took:?}"
    );
    load.await_creates(50).await?;
    load.finish().await?;
    let after = containers(&store).await?;
    ensure!(after == before, "{before:?} became {after:?}");
    Ok(())
}

/// Requests a CA rotation, and waits until the old CA is no longer trusted.
async fn rotate(store: &Store) -> Result<()> {
    let reason = "requested by a test";
    let change = serde_json::json!({"tls": {"rotate": reason}});
    store.patch(&change.to_string()).await?;
    let is_done = |cluster: &TaskStoreCluster| {
        let tls = cluster.status.as_ref().and_then(|known| known.tls.as_ref());
        tls.is_some_and(|tls| tls.rotated.as_deref() == Some(reason) && tls.rotation.is_none())
    };
    let what = "the CA is replaced";
    store.until(what, ROTATION_TIMEOUT, is_done).await.map(drop)
}

/// Updates the CA file as the kubelet does for a pod that has mounted it.
async fn keep_mounted(store: &Store, ca_file: &Path) -> Result<()> {
    loop {
        tokio::time::sleep(MOUNT_RENEWED_EVERY).await;
        renew(ca_file, &store.ca_pem().await?)?;
    }
}

/// Replaces the file in one step, so that a reader never finds half of it.
fn renew(ca_file: &Path, ca_pem: &str) -> Result<()> {
    let fresh = ca_file.with_extension("new");
    std::fs::write(&fresh, ca_pem)?;
    std::fs::rename(&fresh, ca_file).context("renew the mounted CA")
}

/// Keeps calling each member on a new connection, because only a handshake exercises a new certificate.
async fn keep_reconnecting(store: &Store, ca_file: &Path) -> Result<()> {
    let ca = Pem::File(ca_file.to_owned());
    loop {
        handshake(store).await?;
        for client in store.client_of_each(&ca).await? {
            let request = v1::QueueStatsRequest {
                namespace: "load".to_owned(),
                queue: "load".to_owned(),
                ..Default::default()
            };
            let client = client.with_deadline(NEW_CONNECTION_DEADLINE);
            let response = client.queue_stats(request).await;
            response.context("a call on a new connection failed")?;
        }
        tokio::time::sleep(NEW_CONNECTION_EVERY).await;
    }
}

/// Does one raw TLS handshake with each member, because a client's retry would hide a failure.
async fn handshake(store: &Store) -> Result<()> {
    let config = store.endpoints().await?.trust.client_config()?;
    let config = Arc::new(config.context("members speak TLS")?);
    let name = ServerName::try_from(names::client_host(&store.name, &store.namespace))?;
    for address in store.address_of_each().await? {
        let mut tls = ClientConnection::new(config.clone(), name.clone())?;
        let shaken = move || {
            let mut socket = TcpStream::connect(&address)?;
            socket.set_read_timeout(Some(NEW_CONNECTION_DEADLINE))?;
            let done = tls.complete_io(&mut socket);
            done.with_context(|| format!("a handshake with {address}"))
        };
        tokio::task::spawn_blocking(shaken).await??;
    }
    Ok(())
}

async fn count_renewals(store: &Store, renewed: &AtomicU32) -> Result<()> {
    let secrets: Api<Secret> = Api::namespaced(store.kube.clone(), &store.namespace);
    let member = store.get().await?.status.and_then(|status| {
        let first = status.members.first()?;
        Some(first.id)
    });
    let name = names::member_secret(&store.name, member.context("there is no member")?);
    let mut known = secrets.get(&name).await?.data;
    loop {
        let is_other = |found: Option<&Secret>| found.is_some_and(|found| found.data != known);
        let found = await_condition(secrets.clone(), &name, is_other).await?;
        known = found.context("a member's Secret is gone")?.data;
        renewed.fetch_add(1, Ordering::Relaxed);
    }
}

/// Returns the container ids of each pod, by its name. A restarted container has another id.
pub async fn containers(store: &Store) -> Result<BTreeMap<Option<String>, Vec<Option<String>>>> {
    let pods = store.pods().await?.into_iter();
    Ok(pods
        .map(|pod| {
            let statuses = pod.status.and_then(|status| status.container_statuses);
            let ids = statuses.into_iter().flatten();
            let ids = ids.map(|container| container.container_id).collect();
            (pod.metadata.name, ids)
        })
        .collect())
}
