//! A store whose manifest says nothing about access serves no stranger, however it came to be.

use super::rbac::{claim, expect_rejection};
use crate::cluster::bucket;
use crate::cluster::store::{KUBECTL_TIMEOUT, READY_TIMEOUT, Store};
use crate::tests::TestContext;
use crate::tests::backup::restore::destination;
use crate::tests::backup::s3::take_backup;
use crate::tests::support::fixtures::small;
use crate::tests::support::load::Load;
use crate::tests::support::pods::{client_pod, run_to_end};
use crate::tests::support::poll::poll;
use anyhow::{Context, Result, bail, ensure};
use crds::names::{self, CLIENT_PORT};
use kube::Api;
use serde_json::json;
use std::time::Duration;
use taskstore_api::TaskStoreClient;

const STORE: &str = "store";
const ATTEMPT: Duration = Duration::from_millis(100);

/// Runs `during` while a client without a token keeps asking every member. Afterwards it must be told to get one.
async fn besieged(store: &Store, during: impl Future<Output = Result<()>>) -> Result<()> {
    let is_served = async || -> Result<bool> {
        let mut endpoints = store.endpoints().await?;
        for pod in store.pods().await? {
            let Some(ip) = pod.status.and_then(|it| it.pod_ip) else {
                continue;
            };
            endpoints.addresses = vec![format!("{ip}:{CLIENT_PORT}")];
            let client = TaskStoreClient::connect(&endpoints)?.with_deadline(ATTEMPT);
            if client.claim(claim(0)).await.is_ok() {
                return Ok(true);
            }
        }
        Ok(false)
    };
    // The Service and the CA do not exist at first.
    let siege = async {
        while !is_served().await.unwrap_or(false) {
            tokio::time::sleep(ATTEMPT).await;
        }
    };
    tokio::select! {
        () = siege => bail!("{} served a client without a token", store.name),
        done = during => done?,
    }
    expect_rejection(&store.stranger().await?, "TOKEN_MISSING").await
}

pub async fn created(test: TestContext) -> Result<()> {
    let store = test.store(STORE).await?;
    besieged(&store, async {
        test.apply(&small(STORE, 3)).await?;
        store.ready(3, READY_TIMEOUT).await?;
        Load::check_serves(&store, "load", 10).await?;
        for access in [json!({}), json!(null)] {
            store.patch(&json!({"access": access}).to_string()).await?;
            store.rolled_out(3, READY_TIMEOUT).await?;
        }
        let client = store.client().await?;
        let claims = || async { Ok(client.claim(claim(0)).await.map(drop)?) };
        poll("the default token works again", READY_TIMEOUT, claims).await
    })
    .await?;
    let elsewhere = test.sibling("other").await?;
    let told = tells_a_pod_where_to_get_a_token(&store, &elsewhere).await;
    told.and(elsewhere.delete_namespace().await)
}

async fn tells_a_pod_where_to_get_a_token(store: &Store, elsewhere: &TestContext) -> Result<()> {
    let ca = format!("--from-literal=ca.crt={}", store.ca_pem().await?);
    elsewhere
        .kubectl(&["create", "configmap", "ca", &ca])
        .await?;
    let account = [
        "wait",
        "serviceaccount/default",
        "--for=create",
        KUBECTL_TIMEOUT,
    ];
    elsewhere.kubectl(&account).await?;
    let host = names::client_host(&store.name, &store.namespace);
    let ca = "--ca-file=/var/run/secrets/taskstore/ca.crt";
    let arguments = ["task", "create", "mail", "--endpoint", &host, ca];
    let volume = json!({"name": "ca", "configMap": {"name": "ca"}});
    let pods = Api::namespaced(store.kube.clone(), &elsewhere.namespace);
    let (phase, said) =
        run_to_end(&pods, client_pod("stranger", &arguments, volume).await?).await?;
    ensure!(phase == "Failed", "a stranger created a task: {said}");

    let (_, command) = said.split_once("`kubectl ").context(said.clone())?;
    let (words, template) = command.split_once('\'').context("no template")?;
    let (template, _) = template.split_once('\'').context("no template")?;
    let words = format!("{}{}", words.replace(' ', "\n"), template);
    let token = store
        .cluster
        .kubectl(&Vec::from_iter(words.lines()))
        .await?;
    ensure!(Some(token) == store.credential("token").await?, "{said}");
    Ok(())
}

/// The data of an open store is restored, and its volumes are adopted, by manifests that omit `defaultAccess`.
pub async fn restored_and_adopted(test: TestContext) -> Result<()> {
    bucket::make().await?;
    bucket::secret(&test.cluster, &test.namespace).await?;
    let store = test.ready_store(STORE, 1).await?;
    let token = store.credential("token").await?;
    let backup = format!(r#"{{"destination": {}}}"#, destination(&test)?);
    store
        .patch(&format!(
            r#"{{"defaultAccess": "Open", "backup": {backup}}}"#
        ))
        .await?;
    store.rolled_out(1, READY_TIMEOUT).await?;
    let stranger = store.stranger().await?;
    let claims = || async { Ok(stranger.claim(claim(0)).await.map(drop)?) };
    poll("the store is open", READY_TIMEOUT, claims).await?;
    let load = Load::start(&store, "load").await?;
    let ledger = load.finish().await?;
    take_backup(&store, "open").await?;

    let copy = test.store("copy").await?;
    let spec: serde_json::Value = serde_norway::from_str(&small(&copy.name, 1))?;
    let restore = json!({
        "apiVersion": "taskstore.dev/v1alpha1", "kind": "TaskStoreRestore", "metadata": {"name": "copy"},
        "spec": {"source": {"backup": "open"}, "cluster": {"name": copy.name, "spec": spec["spec"]}},
    });
    besieged(&copy, async {
        test.apply(&restore.to_string()).await?;
        copy.ready(1, READY_TIMEOUT).await.map(drop)
    })
    .await?;
    ledger.check(&copy.client().await?).await?;
    ensure!(
        copy.credential("token").await? != token,
        "the copy has its source's token"
    );

    let delete = [
        "delete",
        "taskstorecluster",
        STORE,
        "--cascade=foreground",
        KUBECTL_TIMEOUT,
    ];
    test.kubectl(&delete).await?;
    besieged(&store, async { test.ready_store(STORE, 1).await.map(drop) }).await?;
    ensure!(
        store.credential("token").await? == token,
        "the token was not retained"
    );
    ledger.check(&store.client().await?).await
}

/// The store is not ours to break: a Secret of another owner keeps its contents, and grants nothing.
pub async fn foreign_secret(test: TestContext) -> Result<()> {
    let (secret, token) = (names::credentials_secret(STORE), "f".repeat(40));
    let literal = format!("--from-literal=token={token}");
    test.kubectl(&["create", "secret", "generic", &secret, &literal])
        .await?;
    let store = test.ready_store(STORE, 1).await?;
    expect_rejection(&store.client().await?, "NOT_ALLOWED").await?;
    ensure!(
        store.credential("endpoints").await?.is_none(),
        "the Secret was changed"
    );

    test.kubectl(&["delete", "secret", &secret]).await?;
    let claims = || async { Ok(store.client().await?.claim(claim(0)).await.map(drop)?) };
    poll("a generated token works", READY_TIMEOUT, claims).await?;
    ensure!(store.credential("token").await? != Some(token));
    Ok(())
}
