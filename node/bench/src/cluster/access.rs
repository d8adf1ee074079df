//! Access rules for the local cluster, and the clients' token.

use std::fs;

use serde_json::json;
use server::auth::signer::Signer;
use service::clock::now_ms;
use taskstore_api::v1;

use super::LocalCluster;
use crate::workload::NAMESPACE;

const ISSUER: &str = "https://issuer.example.com";
const AUDIENCE: &str = "https://bench.example.com";
const ACCOUNT: &str = "bench";
const TOKEN_TTL_SECONDS: u64 = 12 * 60 * 60;

impl LocalCluster {
    /// Writes the clients' token, and returns rules that grant it only what an application needs on its own queues.
    pub(super) fn create_access(&self) -> anyhow::Result<v1::Access> {
        let signer = Signer::new("bench");
        let now = now_ms() / 1_000;
        let token = signer.sign(&json!({
            "iss": ISSUER, "aud": [AUDIENCE], "iat": now, "exp": now + TOKEN_TTL_SECONDS,
            "sub": format!("system:serviceaccount:{ACCOUNT}:{ACCOUNT}"),
        }));
        fs::write(self.token_file(), token)?;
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
}
