//! Under load, the client port switches to a custom certificate, reloads a renewed one without a restart, and then
//! requires client certificates.

use super::ca_rotation::containers;
use crate::cluster::store::{READY_LIMIT, Store, says};
use crate::tests::Story;
use crate::tests::support::fixtures::small;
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
const ASK_AGAIN: Duration = Duration::from_secs(1);

/// A self-signed certificate. A client that trusts it trusts no other.
struct Certificate {
    pem: String,
    key_pem: String,
}

pub async fn of_the_user(story: Story) -> Result<()> {
    let mut store = Store::open(&story.cluster, &story.namespace, "store").await?;
    story.apply(&small(&store.name, 3)).await?;
    store.ready(3, READY_LIMIT).await?;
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
    let waits =
        |cluster: &TaskStoreCluster| says(cluster, ConditionType::TLSReady, Reason::SecretMissing);
    store
        .until("a condition reports the missing Secret", READY_LIMIT, waits)
        .await?;
    apply(&story, SECRET, &first).await?;
    shown_by_all(&store, &first).await?;
    store.healed(3, READY_LIMIT).await?;
    let gap = load.take_gap_ms();
    story.figures.add("own_certificate_write_gap_ms", gap);

    let before = containers(&store).await?;
    let begun = Instant::now();
    apply(&story, SECRET, &second).await?;
    shown_by_all(&store, &second).await?;
    let took = begun.elapsed().as_secs_f64();
    story.figures.add("own_certificate_renewed_seconds", took);
    let after = containers(&store).await?;
    ensure!(after == before, "{before:?} became {after:?}");

    apply(&story, CLIENTS, &app).await?;
    let spec = serde_json::json!({"tls": {"clientCaSecretName": CLIENTS}});
    store.patch(&spec.to_string()).await?;
    store.healed(3, READY_LIMIT).await?;
    refuses_strangers(&store).await?;
    load.goes_on(50).await?;
    load.finish().await.map(drop)
}

async fn refuses_strangers(store: &Store) -> Result<()> {
    let mut stranger = store.clone();
    stranger.identity = None;
    let client = stranger.client().await?.with_deadline(ASK_AGAIN);
    let asked = client.queue_stats(stats()).await;
    let said = asked
        .err()
        .context("a client without a certificate was served")?
        .to_string();
    // Whether the client sees the member's TLS alert or the closed connection first is a matter of chance.
    let is_refused = said.contains("connection error") || said.contains("connection closed");
    ensure!(is_refused, "{said}");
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

async fn apply(story: &Story, name: &str, certificate: &Certificate) -> Result<()> {
    let secret = serde_json::json!({
        "apiVersion": "v1",
        "kind": "Secret",
        "metadata": {"name": name},
        "type": "kubernetes.io/tls",
        "stringData": {"tls.crt": certificate.pem, "tls.key": certificate.key_pem, "ca.crt": certificate.pem},
    });
    story.apply(&secret.to_string()).await.map(drop)
}

/// Waits until every member presents this certificate on new connections.
async fn shown_by_all(store: &Store, certificate: &Certificate) -> Result<()> {
    let all = async {
        while !is_shown_by_all(store, certificate).await {
            tokio::time::sleep(ASK_AGAIN).await;
        }
    };
    let shown = tokio::time::timeout(READY_LIMIT, all).await;
    shown.context("a member never presented the certificate")
}

async fn is_shown_by_all(store: &Store, certificate: &Certificate) -> bool {
    let trusted = Pem::Text(certificate.pem.clone());
    // A pod that was just recreated has no address yet.
    let Ok(clients) = store.client_of_each(&trusted).await else {
        return false;
    };
    let asked = clients.into_iter().map(async |client| {
        let client = client.with_deadline(ASK_AGAIN);
        client.queue_stats(stats()).await
    });
    try_join_all(asked)
        .await
        .is_ok_and(|answers| answers.len() == 3)
}

fn stats() -> v1::QueueStatsRequest {
    v1::QueueStatsRequest {
        namespace: "load".to_owned(),
        queue: "load".to_owned(),
        ..Default::default()
    }
}
