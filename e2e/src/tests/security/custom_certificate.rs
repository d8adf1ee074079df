//! Under load, the client port switches to a custom certificate, reloads a renewed one without a restart, and then
//! requires client certificates.

use super::ca_rotation::containers;
use crate::cluster::store::{READY_TIMEOUT, Store, has_reason};
use crate::tests::TestContext;
use crate::tests::support::load::Load;
use anyhow::{Context, Result, ensure};
use crds::names::client_host;
use crds::{ConditionType, Reason, TaskStoreCluster};
use futures::future::try_join_all;
use std::time::{Duration, Instant};
use taskstore_api::{Identity, Pem, v1};

const SECRET: &str = "web";
const CLIENTS: &str = "apps";
/// Retry interval, and the deadline of each attempt. An untrusted certificate fails immediately.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// A self-signed certificate. A client that trusts it trusts no other.
struct Certificate {
    pem: String,
    key_pem: String,
}

pub async fn under_load(test: TestContext) -> Result<()> {
    let mut store = test.ready_store("store", 3).await?;
    let (first, second) = (certificate(&store)?, certificate(&store)?);
    let app = certificate(&store)?;
    store.identity = Some(Identity {
        certificate: Pem::Text(app.pem.clone()),
        key: Pem::Text(app.key_pem.clone()),
    });
    let trusted = tempfile::NamedTempFile::new()?;
    let all = [store.ca_pem().await?, first.pem.clone(), second.pem.clone()];
    std::fs::write(trusted.path(), all.concat())?;
    store.ca_file = Some(trusted.path().to_owned());
    let load = Load::start(&store, "load").await?;

    let spec = serde_json::json!({"tls": {"secretName": SECRET}});
    store.patch(&spec.to_string()).await?;
    let waits = |cluster: &TaskStoreCluster| {
        has_reason(cluster, ConditionType::TLSReady, Reason::SecretMissing)
    };
    store
        .until(
            "a condition reports the missing Secret",
            READY_TIMEOUT,
            waits,
        )
        .await?;
    apply(&test, SECRET, &first).await?;
    await_certificate(&store, &first).await?;
    store.healed(3, READY_TIMEOUT).await?;
    test.measure("own_certificate_write_gap_ms", load.take_gap_ms());

    let before = containers(&store).await?;
    let begun = Instant::now();
    apply(&test, SECRET, &second).await?;
    await_certificate(&store, &second).await?;
    let took = begun.elapsed().as_secs_f64();
    test.measure("own_certificate_renewed_seconds", took);
    let after = containers(&store).await?;
    ensure!(after == before, "{before:?} became {after:?}");

    apply(&test, CLIENTS, &app).await?;
    let spec = serde_json::json!({"tls": {"clientCaSecretName": CLIENTS}});
    store.patch(&spec.to_string()).await?;
    store.rolled_out(3, READY_TIMEOUT).await?;
    check_client_certificate_required(&store).await?;
    load.await_creates(50).await?;
    load.finish().await.map(drop)
}

async fn check_client_certificate_required(store: &Store) -> Result<()> {
    let mut stranger = store.clone();
    stranger.identity = None;
    let client = stranger.client().await?.with_deadline(POLL_INTERVAL);
    let asked = client.queue_stats(stats()).await;
    let reported = asked
        .err()
        .context("a client without a certificate was served")?
        .to_string();
    // Whether the client sees the member's TLS alert or the closed connection first is a matter of chance.
    let is_rejected =
        reported.contains("connection error") || reported.contains("connection closed");
    ensure!(is_rejected, "{reported}");
    Ok(())
}

fn certificate(store: &Store) -> Result<Certificate> {
    let names = vec![client_host(&store.name, &store.namespace)];
    let made = rcgen::generate_simple_self_signed(names)?;
    Ok(Certificate {
        pem: made.cert.pem(),
        key_pem: made.signing_key.serialize_pem(),
    })
}

async fn apply(test: &TestContext, name: &str, certificate: &Certificate) -> Result<()> {
    let secret = serde_json::json!({
        "apiVersion": "v1",
        "kind": "Secret",
        "metadata": {"name": name},
        "type": "kubernetes.io/tls",
        "stringData": {"tls.crt": certificate.pem, "tls.key": certificate.key_pem, "ca.crt": certificate.pem},
    });
    test.apply(&secret.to_string()).await.map(drop)
}

/// Waits until every member presents this certificate on new connections.
async fn await_certificate(store: &Store, certificate: &Certificate) -> Result<()> {
    let all = async {
        while !is_presented_by_all(store, certificate).await {
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    };
    let shown = tokio::time::timeout(READY_TIMEOUT, all).await;
    shown.context("a member never presented the certificate")
}

async fn is_presented_by_all(store: &Store, certificate: &Certificate) -> bool {
    let trusted = Pem::Text(certificate.pem.clone());
    // A pod that was just recreated has no address yet.
    let Ok(clients) = store.client_of_each(&trusted).await else {
        return false;
    };
    let asked = clients.into_iter().map(|client| async move {
        let client = client.with_deadline(POLL_INTERVAL);
        client.queue_stats(stats()).await
    });
    try_join_all(asked)
        .await
        .is_ok_and(|responses| responses.len() == 3)
}

fn stats() -> v1::QueueStatsRequest {
    v1::QueueStatsRequest {
        namespace: "load".to_owned(),
        queue: "load".to_owned(),
        ..Default::default()
    }
}
