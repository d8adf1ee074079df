//! cert-manager renews the certificates of the client port and of a client, under load.

use super::controllers::Controllers;
use super::manual::manifest;
use crate::build::ecosystem::CERT_MANAGER;
use crate::cluster::store::{KUBECTL_TIMEOUT, READY_TIMEOUT, Store};
use crate::host;
use crate::process::{feed, program};
use crate::tests::TestContext;
use crate::tests::namespaces::declared;
use crate::tests::security::ca_rotation::containers;
use crate::tests::support::fixtures::small;
use crate::tests::support::load::Load;
use crate::tests::support::poll::poll;
use anyhow::{Context, Result, ensure};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use crds::Reason;
use serde_json::{Value, json};
use std::path::Path;
use taskstore_api::{Identity, Pem};

pub async fn renews(test: TestContext) -> Result<()> {
    Controllers::with(&test, async |it| renew(&test, it).await).await
}

async fn renew(test: &TestContext, controllers: &mut Controllers) -> Result<()> {
    host::ensure_packages(&[("openssl", "openssl")]).await?;
    let binary = controllers
        .install(&CERT_MANAGER)
        .await?
        .join("cert-manager");
    controllers.start(binary, "", &[])?;
    let object = |kind: &str, name: &str, spec: Value| json!({"apiVersion": "cert-manager.io/v1", "kind": kind, "metadata": {"name": name}, "spec": spec});
    let mut server = manifest(test, "access.md", "kind: Certificate")?;
    let (issuer, secret) = (
        server["spec"]["issuerRef"].clone(),
        server["spec"]["secretName"].clone(),
    );
    let mut client = object(
        "Certificate",
        "app",
        json!({"secretName": "app", "commonName": "app", "usages": ["client auth"], "issuerRef": issuer}),
    );
    // Every 20 seconds.
    for certificate in [&mut server, &mut client] {
        certificate["spec"]["duration"] = json!("1h");
        certificate["spec"]["renewBefore"] = json!("59m40s");
    }
    test.apply_all(&[
        object("Issuer", "root", json!({"selfSigned": {}})),
        object("Certificate", "root", json!({"isCA": true, "commonName": "root", "secretName": "root", "issuerRef": {"name": "root"}})),
        object("Issuer", issuer["name"].as_str().context("no issuer")?, json!({"ca": {"secretName": "root"}})),
        server,
        client,
    ])
    .await?;
    let tls = json!({"secretName": secret, "clientCaSecretName": secret});
    test.apply(&format!("{}  tls: {tls}\n", small("demo", 3)))
        .await?;
    let mut store = test.store("demo").await?;
    store.healed(3, READY_TIMEOUT).await?;
    test.kubectl(&["wait", "secret/app", "--for=create", KUBECTL_TIMEOUT])
        .await?;

    let status =
        declared::apply(test, &json!({"cluster": {"name": "demo"}}), Reason::Applied).await?;
    let bundle = test
        .get(&format!(
            "configmap/{}",
            status.ca_config_map.context("no CA")?
        ))
        .await?;
    let (ca, pair) = (
        controllers.dir().join("ca.crt"),
        controllers.dir().join("app.pem"),
    );
    std::fs::write(&ca, bundle["data"]["ca.crt"].as_str().context("no CA")?)?;
    mount(test, &pair).await?;
    store.ca_file = Some(ca);
    store.identity = Some(Identity {
        certificate: Pem::File(pair.clone()),
        key: Pem::File(pair.clone()),
    });

    let (before, load) = (
        containers(&store).await?,
        Load::start(&store, "load").await?,
    );
    let (first, first_pair) = (presented(&store, &pair).await?, std::fs::read(&pair)?);
    poll(
        "every member presents a renewed certificate",
        READY_TIMEOUT,
        || async {
            mount(test, &pair).await?;
            let now = presented(&store, &pair).await?;
            ensure!(
                now.iter().all(|it| !first.contains(it)) && std::fs::read(&pair)? != first_pair
            );
            Ok(())
        },
    )
    .await?;
    Load::check_serves(&store, "new-connections", 10).await?;
    test.measure("cert_manager_write_gap_ms", load.take_gap_ms());
    ensure!(
        containers(&store).await? == before,
        "a member has restarted"
    );
    load.finish().await.map(drop)
}

/// Replaces a file with the client's certificate and key, as the kubelet does.
async fn mount(test: &TestContext, file: &Path) -> Result<()> {
    let secret = test.get("secret/app").await?;
    let entry = |key| STANDARD.decode(secret["data"][key].as_str().unwrap_or_default());
    std::fs::write(
        file.with_extension("new"),
        [entry("tls.crt")?, entry("tls.key")?].concat(),
    )?;
    Ok(std::fs::rename(file.with_extension("new"), file)?)
}

/// Returns the certificate of each member.
async fn presented(store: &Store, pair: &Path) -> Result<Vec<String>> {
    let mut certificates = Vec::new();
    for address in store.address_of_each().await? {
        let mut connect = program("openssl", ["s_client", "-connect", &address, "-cert"]);
        let shown = feed(connect.arg(pair), "").await?;
        certificates.push(
            shown
                .split("-----")
                .nth(2)
                .context("no certificate")?
                .to_owned(),
        );
    }
    ensure!(certificates.len() == 3);
    Ok(certificates)
}
