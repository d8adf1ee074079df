//! Access rules. The workload has a static token with all permissions, and a guest's permission comes and goes.

use std::fs;
use std::path::PathBuf;

use anyhow::{Result, bail};
use taskstore_api::v1;

use crate::flood;
use crate::members::Cluster;
use crate::store::{NAMESPACE, Store, unique_id};
use crate::wait::eventually;

const WORKLOAD: &str = "workload";
const GUEST: &str = "guest";

pub struct Access {
    pub tokens_dir: PathBuf,
}

impl Access {
    pub fn create(tokens_dir: PathBuf) -> Result<Access> {
        fs::create_dir(&tokens_dir)?;
        for name in [WORKLOAD, GUEST] {
            fs::write(tokens_dir.join(name), unique_id())?;
        }
        Ok(Access { tokens_dir })
    }

    pub fn workload_token_file(&self) -> PathBuf {
        self.tokens_dir.join(WORKLOAD)
    }

    /// Sets the rules, and waits until they take effect for the guest.
    pub async fn set(&self, cluster: &Cluster, store: &Store, guest_may_read: bool) -> Result<()> {
        let all = ["Create", "Work", "Read", "Write", "Manage"];
        let mut access = v1::Access::default();
        access.rules.push(rule(WORKLOAD, &all));
        if guest_may_read {
            access.rules.push(rule(GUEST, &["Read"]));
        }
        let set = async || {
            let leader = cluster.local.leader().await?;
            cluster.local.set_access(leader, Some(access.clone())).await
        };
        eventually("the access rules to be set", set).await?;

        let guest = store.client().with_token_file(self.tokens_dir.join(GUEST));
        let read = async || {
            let request = v1::GetRecordsRequest {
                namespace: NAMESPACE.into(),
                keys: vec!["any".into()],
                min_revision: None,
            };
            match guest.get_records(request).await {
                Ok(_) if guest_may_read => Ok(()),
                Err(error) if !guest_may_read && error.reason() == "NOT_ALLOWED" => Ok(()),
                other => bail!("the guest's read returned {other:?}"),
            }
        };
        eventually("the access rules to take effect", read).await
    }
}

fn rule(token: &str, permissions: &[&str]) -> v1::AccessRule {
    v1::AccessRule {
        to: vec![v1::AccessCaller {
            token: token.into(),
            ..Default::default()
        }],
        may: permissions.iter().map(|&name| name.into()).collect(),
        namespaces: flood::namespaces().chain([NAMESPACE.into()]).collect(),
        ..Default::default()
    }
}
