//! Starts the members that a benchmark runs against, with or without authorization.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::Context;
use cluster::Cluster;
use host::unix_ms;
use serde_json::json;
use server::auth::signer::Signer;
use taskstore_api::v1;
use tempfile::TempDir;
use uuid::Uuid;

use crate::workload::NAMESPACE;

pub const MEMBERS_DEFAULT: u64 = 3;
/// A member with a large backlog takes long to become ready.
const TIMEOUT: Duration = Duration::from_secs(300);
const ISSUER: &str = "https://issuer.example.com";
const AUDIENCE: &str = "https://bench.example.com";
const ACCOUNT: &str = "bench";
const TOKEN_TTL_SECONDS: u64 = 12 * 60 * 60;

/// Starts members of this `taskstore` binary, in a new directory in `parent`.
pub async fn start(
    binary: &Path,
    parent: &Path,
    members: u64,
    has_rbac: bool,
) -> anyhow::Result<Cluster> {
    start_founders(without_members(binary, parent)?, members, has_rbac).await
}

pub(crate) async fn start_founders(
    mut cluster: Cluster,
    members: u64,
    has_rbac: bool,
) -> anyhow::Result<Cluster> {
    cluster.add_founders(members)?;
    // Set the rules first: once two members elect a leader, the third no longer accepts initial rules.
    if has_rbac {
        let access = create_access(&token_file(&cluster))?;
        for index in 0..cluster.members.len() {
            cluster.set_access(index, Some(access.clone())).await?;
        }
    }
    cluster.bootstrap().await?;
    cluster.timeout = TIMEOUT;
    Ok(cluster)
}

/// Starts a standby in the primary's directory, and waits until it has caught up.
pub async fn start_standby(
    primary: &Cluster,
    follow: String,
    log_budget_bytes: u64,
) -> anyhow::Result<Cluster> {
    let mut standby = without_members(&primary.binary, primary.dir.path())?;
    standby.timeout = TIMEOUT;
    standby.arguments = vec![format!("--log-budget-bytes={log_budget_bytes}")];
    let incarnation = u64::from(primary.members[0].incarnation()) + 1;
    standby.start_restore(incarnation, vec![follow])?;
    let written = primary.raft(primary.leader().await?).await?.committed_index;
    let has_caught_up =
        |it: &v1::StandbyStatus| it.log_id.is_some_and(|last| last.index >= written);
    standby.until_standby(has_caught_up).await?;
    Ok(standby)
}

pub(crate) fn without_members(binary: &Path, parent: &Path) -> anyhow::Result<Cluster> {
    let dir = fs::create_dir_all(parent)
        .and_then(|()| TempDir::with_prefix_in("taskstore-bench-", parent));
    let dir = dir.with_context(|| format!("cannot create a directory in {}", parent.display()))?;
    Cluster::new(binary, dir, &Uuid::new_v4().to_string())
}

/// The clients' token, if authorization is enabled.
pub fn token_file(cluster: &Cluster) -> PathBuf {
    cluster.dir.path().join("token")
}

/// Writes the clients' token, and returns rules that grant it only what an application needs on its own queues.
fn create_access(token_file: &Path) -> anyhow::Result<v1::Access> {
    let signer = Signer::new("bench");
    let now = unix_ms() / 1_000;
    let token = signer.sign(&json!({
        "iss": ISSUER, "aud": [AUDIENCE], "iat": now, "exp": now + TOKEN_TTL_SECONDS,
        "sub": format!("system:serviceaccount:{ACCOUNT}:{ACCOUNT}"),
    }));
    fs::write(token_file, token)?;
    let account = v1::AccessCaller {
        service_account: ACCOUNT.into(),
        namespace: ACCOUNT.into(),
        ..v1::AccessCaller::default()
    };
    let rule = v1::AccessRule {
        to: vec![account],
        may: ["Create", "Work", "Read"].map(String::from).into(),
        queues: vec!["q-*".into(), "held-*".into()],
        namespaces: vec![NAMESPACE.into()],
        ..v1::AccessRule::default()
    };
    Ok(v1::Access {
        rules: vec![rule],
        audiences: vec![AUDIENCE.into()],
        issuer: Some(v1::Issuer {
            url: ISSUER.into(),
            keys: signer.keys(),
        }),
        ..v1::Access::default()
    })
}
