//! Authentication survives losing the Secret with static tokens, a rotation of the API server's signing key, and losing
//! permission to read that key.

use super::rbac::{audience, claim, expect_rejection, rule, token_file};
use crate::cluster::local;
use crate::cluster::store::{READY_TIMEOUT, Store, has_reason};
use crate::tests::TestContext;
use crate::tests::operator::plugin::{follower, without_operator};
use crate::tests::support::fixtures::small;
use crate::tests::support::load::Load;
use anyhow::{Context, Result, ensure};
use crds::conditions::get;
use crds::{ConditionType, Reason};
use futures::future::try_join_all;
use serde_json::json;
use std::time::{Duration, Instant};
use taskstore_api::{Pem, TaskStoreClient};
use tokio::time::timeout;

const SECRET: &str = "callers";
const TOKEN: &str = "on-call=an-example-that-is-longer-than-32-characters";
/// Grants access to the token issuer and its keys.
const BINDING: &str = "system:service-account-issuer-discovery";
const POLL_INTERVAL: Duration = Duration::from_millis(500);

pub async fn rotation(test: TestContext) -> Result<()> {
    let secret = format!("--from-literal={TOKEN}");
    let create = ["create", "secret", "generic", SECRET, &secret];
    test.kubectl(&create).await?;
    test.kubectl(&["create", "serviceaccount", "web"]).await?;
    let mut store = test.store("store").await?;
    let loads = json!({
        "to": [{"serviceAccount": "web"}], "may": ["Create", "Work", "Read"], "namespaces": ["load"],
    });
    let reads = json!({"to": [{"token": "on-call"}], "may": ["Read"]});
    let rules = [loads, rule("web", "Work"), reads];
    let access = json!({"tokensSecretName": SECRET, "rules": rules});
    let yaml = format!("{}  access: {access}\n", small(&store.name, 3));
    test.apply(&yaml).await?;
    store.healed(3, READY_TIMEOUT).await?;
    await_access_reason(&store, Reason::RulesCount, "").await?;

    let (dir, later) = (tempfile::tempdir()?, tempfile::tempdir()?);
    let on_call = dir.path().join("on-call");
    std::fs::write(&on_call, TOKEN.split_once('=').context("it has a name")?.1)?;
    let known = store.client().await?.with_token_file(&on_call);
    expect_rejection(&known, "NOT_ALLOWED").await?;
    let own = audience(&store);
    let web = token_file(&test, dir.path(), "web", &own).await?;
    store.token_file = Some(web);
    let load = Load::start(&store, "load").await?;

    // A follower restarts without the Secret, and the other members stop accepting the Secret's tokens.
    test.kubectl(&["delete", "secret", SECRET]).await?;
    let leader = store.leader().await?;
    store.delete_pod(&follower(&store, &leader).await?).await?;
    store.healed(3, READY_TIMEOUT).await?;
    await_access_reason(&store, Reason::SecretMissing, SECRET).await?;

    let ca = Pem::Text(store.ca_pem().await?);
    let of_each = store.client_of_each(&ca).await?.into_iter();
    let on_call: Vec<_> = of_each.map(|it| it.with_token_file(&on_call)).collect();
    local::add_token_key().await?;
    let start = Instant::now();
    let web = token_file(&test, later.path(), "web", &own).await?;
    let web = store.client().await?.with_token_file(web);
    let accepted = async {
        await_claim_result(&web, None).await?;
        test.measure_since("new_token_key_known_seconds", start);
        Ok(())
    };
    let ended = on_call
        .iter()
        .map(|it| await_claim_result(it, Some("TOKEN_INVALID")));
    tokio::try_join!(accepted, try_join_all(ended))?;
    load.await_creates(50).await?;

    test.kubectl(&create).await?;
    let forbid = ["delete", "clusterrolebinding", BINDING];
    test.cluster.kubectl(&forbid).await?;
    // The new keys cannot be fetched, so callers with the old key must not be locked out.
    let forbidden = async {
        store.patch(r#"{"access": {"revoked": "leaked"}}"#).await?;
        await_access_reason(&store, Reason::KeysUnread, BINDING).await?;
        load.await_creates(50).await
    };
    let forbidden = forbidden.await;
    let finished = load.finish().await;
    // The API server makes the binding again when it starts.
    without_operator(&test, local::drop_earlier_token_keys()).await?;
    forbidden?;
    finished?;
    await_access_reason(&store, Reason::RulesCount, "").await?;
    await_claim_result(&store.client().await?, Some("TOKEN_INVALID")).await?;
    await_claim_result(&web, None).await
}

/// Waits until the condition has this reason, and checks that its message names `what`.
async fn await_access_reason(store: &Store, reason: Reason, what: &str) -> Result<()> {
    let kind = ConditionType::AccessReady;
    let found = store
        .until(reason.as_str(), READY_TIMEOUT, |it| {
            has_reason(it, kind, reason)
        })
        .await?;
    let conditions = found.status.unwrap_or_default().conditions;
    let message = get(&conditions, kind).map(|known| known.message.clone());
    let message = message.unwrap_or_default();
    ensure!(message.contains(what), "it does not name {what}: {message}");
    Ok(())
}

/// Waits until a claim succeeds, or is rejected with this reason.
async fn await_claim_result(client: &TaskStoreClient, rejection: Option<&str>) -> Result<()> {
    let mut last = None;
    let answered = async {
        loop {
            let response = client.claim(claim(0)).await.err();
            if response.as_ref().map(|error| error.reason()) == rejection {
                return;
            }
            last = response;
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    };
    let answered = timeout(READY_TIMEOUT, answered).await;
    answered.with_context(|| format!("expected {rejection:?}, got {last:?}"))
}
