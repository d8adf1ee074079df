//! Pods authenticate with ServiceAccount tokens and get exactly what the access rules allow. Rule changes restart no
//! member.

use super::ca_rotation::containers;
use crate::cluster::metrics;
use crate::cluster::store::{READY_TIMEOUT, Store, has_reason};
use crate::tests::TestContext;
use crate::tests::support::fixtures::small;
use crate::tests::support::pods::{client_pod, run_to_end};
use crate::tests::support::poll::poll;
use anyhow::{Context, Result, ensure};
use crds::names::{self, CLIENT_PORT};
use crds::{ConditionType, Reason, TaskStoreCluster};
use serde_json::{Value, json};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};
use taskstore_api::{TaskStoreClient, v1};
use tokio::time::timeout;

const QUEUE: &str = "mail";
/// Where clients look for their token.
pub const TOKEN_DIR: &str = "/var/run/secrets/taskstore";
const POLL_INTERVAL: Duration = Duration::from_millis(250);

pub async fn service_accounts(test: TestContext) -> Result<()> {
    for account in ["web", "mailer", "other"] {
        test.kubectl(&["create", "serviceaccount", account]).await?;
    }
    let store = test.store("store").await?;
    let (web, mailer) = (rule("web", "Create"), rule("mailer", "Work"));
    let access = json!({"rules": [web, mailer, rule("default", "Work")]});
    let yaml = format!("{}  access: {access}\n", small(&store.name, 3));
    test.apply(&yaml).await?;
    store.healed(3, READY_TIMEOUT).await?;
    let counts = |cluster: &TaskStoreCluster| {
        has_reason(cluster, ConditionType::AccessReady, Reason::RulesCount)
    };
    store
        .until("the rules are in effect", READY_TIMEOUT, counts)
        .await?;

    let (phase, reported) = create_from_pod(&store, "web").await?;
    ensure!(phase == "Succeeded", "web may create, and got: {reported}");
    let (phase, reported) = create_from_pod(&store, "other").await?;
    ensure!(
        phase == "Failed" && reported.contains("other"),
        "other may not create: {phase}, {reported}"
    );

    let dir = tempfile::tempdir()?;
    let own = audience(&store);
    let client = async |account, audience| {
        let file = token_file(&test, dir.path(), account, audience).await?;
        anyhow::Ok(store.client().await?.with_token_file(file))
    };
    expect_rejection(&client("web", "https://other").await?, "TOKEN_INVALID").await?;
    expect_rejection(&client("web", &own).await?, "NOT_ALLOWED").await?;
    expect_rejection(&store.stranger().await?, "TOKEN_MISSING").await?;
    expect_rejection(&store.client().await?, "NOT_ALLOWED").await?;
    // This token has the claims of an account that may work, and the signature of another account's token.
    let read = async |account| {
        let file = token_file(&test, dir.path(), account, &own).await?;
        let token = std::fs::read_to_string(file)?;
        let (signed, signature) = token.trim().rsplit_once('.').context("no signature")?;
        anyhow::Ok((signed.to_owned(), signature.to_owned()))
    };
    let ((signed, _), (_, signature)) = (read("mailer").await?, read("web").await?);
    let changed = dir.path().join("changed");
    std::fs::write(&changed, format!("{signed}.{signature}"))?;
    let changed = store.client().await?.with_token_file(changed);
    expect_rejection(&changed, "TOKEN_INVALID").await?;
    let mailer = client("mailer", &own).await?;
    let tasks = mailer.claim(claim(0)).await?.tasks;
    ensure!(tasks.len() == 1, "{} tasks instead of one", tasks.len());
    // Every namespace has a `default` account, and the rules mean the one in the cluster's namespace.
    client("default", &own).await?.claim(claim(0)).await?;
    let elsewhere = TestContext {
        namespace: "kube-public".to_owned(),
        ..test.clone()
    };
    let stranger = token_file(&elsewhere, dir.path(), "default", &own).await?;
    let stranger = store.client().await?.with_token_file(stranger);
    expect_rejection(&stranger, "NOT_ALLOWED").await?;

    let before = containers(&store).await?;
    let waiting = tokio::spawn(async move { mailer.claim(claim(60_000)).await });
    await_waiting_claim(&store).await?;
    let start = Instant::now();
    let alone = json!({"access": {"rules": [rule("web", "Create")]}});
    store.patch(&alone.to_string()).await?;
    let response = timeout(READY_TIMEOUT, waiting).await??;
    let rejection = response.err().context("mailer may still work")?;
    ensure!(rejection.reason() == "NOT_ALLOWED", "{rejection}");
    test.measure_since("access_taken_away_seconds", start);

    store.patch(r#"{"access": null}"#).await?;
    let default = store.client().await?;
    let claims = || async { Ok(default.claim(claim(0)).await.map(drop)?) };
    poll("the default token may work", READY_TIMEOUT, claims).await?;
    expect_rejection(&store.stranger().await?, "TOKEN_MISSING").await?;
    let after = containers(&store).await?;
    ensure!(after == before, "{before:?} became {after:?}");
    Ok(())
}

pub fn rule(account: &str, permission: &str) -> Value {
    json!({"to": [{"serviceAccount": account}], "may": [permission], "queues": [QUEUE]})
}

pub fn audience(store: &Store) -> String {
    let host = names::client_host(&store.name, &store.namespace);
    format!("https://{host}")
}

/// Creates a task from a pod of this account. Returns the pod's last phase, and what it has printed.
async fn create_from_pod(store: &Store, account: &str) -> Result<(String, String)> {
    let host = names::client_host(&store.name, &store.namespace);
    let token = json!({"audience": audience(store), "path": "token", "expirationSeconds": 600});
    let ca = json!({"name": names::ca_config_map(&store.name)});
    let sources = json!([{"serviceAccountToken": token}, {"configMap": ca}]);
    let volume = json!({"name": "taskstore", "projected": {"sources": sources}});
    let mut pod = client_pod(account, &["task", "create", QUEUE, "--id", account], volume).await?;
    pod["spec"]["serviceAccountName"] = json!(account);
    pod["spec"]["containers"][0]["env"] = json!([
        {"name": "TASKSTORE_ENDPOINTS", "value": format!("{host}:{CLIENT_PORT}")},
        {"name": "TASKSTORE_CA_FILE", "value": format!("{TOKEN_DIR}/ca.crt")},
    ]);
    run_to_end(&store.pods_api(), pod).await
}

/// Returns a file with a token of this account for this audience.
pub async fn token_file(
    test: &TestContext,
    dir: &Path,
    account: &str,
    audience: &str,
) -> Result<PathBuf> {
    let audience = format!("--audience={audience}");
    let token = ["create", "token", account, &audience, "--duration=20m"];
    let file = dir.join(account);
    std::fs::write(&file, test.kubectl(&token).await?)?;
    Ok(file)
}

pub async fn expect_rejection(client: &TaskStoreClient, reason: &str) -> Result<()> {
    let response = client.claim(claim(0)).await;
    let rejection = response.err().context("a claim was not rejected")?;
    ensure!(
        rejection.reason() == reason,
        "{rejection} instead of {reason}"
    );
    Ok(())
}

/// Waits until a claim is parked at the leader.
async fn await_waiting_claim(store: &Store) -> Result<()> {
    let leader = store.leader().await?;
    let parked = async {
        loop {
            let seen = metrics::of_member(store, &leader).await?;
            if seen.get("taskstore_waiters") == Some(&1.0) {
                return Ok(());
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    };
    timeout(READY_TIMEOUT, parked)
        .await
        .context("no claim waits")?
}

pub fn claim(wait_ms: u64) -> v1::ClaimRequest {
    v1::ClaimRequest {
        namespace: "default".to_owned(),
        queues: vec![QUEUE.to_owned()],
        max_tasks: 1,
        wait_ms,
        ..Default::default()
    }
}
