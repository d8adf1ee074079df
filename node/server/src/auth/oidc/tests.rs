//! Tests ID tokens, and when keys are fetched, on a paused clock. `cargo verify sign-in` has a real provider.

use std::future::ready;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering::Relaxed};

use serde_json::{Value, json};
use taskstore_proto::v1;
use tokio::sync::watch;
use tokio::time::sleep;

use super::discovery::FetchError;
use super::keys::{COOLDOWN, REFRESH_INTERVAL};
use crate::auth::signer::Signer;
use crate::auth::{Authenticator, Credentials, Token, jwks};
use service::clock::now_ms;
use state::model::{AccessRow, Caller, OidcProvider, parse_access};

const ISSUER: &str = "https://id.test";

#[derive(Default)]
struct Rig {
    authenticator: Authenticator,
    rules: watch::Sender<Option<Arc<AccessRow>>>,
    /// `None` while the provider is down.
    published: watch::Sender<Option<String>>,
    fetches: AtomicU32,
}

impl Rig {
    async fn start(signer: &Signer) -> Arc<Rig> {
        let rig = Arc::new(Rig::default());
        rig.published.send_replace(Some(signer.keys()));
        let own = rig.clone();
        tokio::spawn(async move {
            let fetch = |_| {
                own.fetches.fetch_add(1, Relaxed);
                ready(
                    own.published
                        .borrow()
                        .as_deref()
                        .map(jwks::read)
                        .ok_or(FetchError::NoKeys),
                )
            };
            own.authenticator
                .provider_keys
                .refresh_with(own.rules.subscribe(), fetch)
                .await;
        });
        rig.configure(|_| {}).await;
        rig
    }

    async fn configure(&self, change: fn(&mut OidcProvider)) {
        let access = v1::Access {
            rules: serde_json::from_value(json!([{"to": [{"group": "on-call"}], "may": ["Read"]}]))
                .unwrap(),
            audiences: vec!["for-pods".into()],
            oidc: serde_json::from_value(json!({"issuer": ISSUER, "audience": "taskstore"}))
                .unwrap(),
            ..Default::default()
        };
        let mut row = parse_access(&access).unwrap();
        change(row.oidc.as_mut().unwrap());
        self.rules.send_replace(Some(Arc::new(row)));
        sleep(COOLDOWN / 10).await;
    }

    fn identify(&self, token: &str) -> Result<Caller, String> {
        let credentials = Credentials {
            token: Some(Token::new(token)),
            certificate: None,
        };
        let found = self
            .authenticator
            .identify(self.rules.borrow().as_ref().unwrap(), &credentials);
        found.map_err(|problem| format!("{}: {}", problem.reason.as_str(), problem.detail))
    }

    #[track_caller]
    fn rejects(&self, token: &str, expected: &str) {
        let error = self.identify(token).expect_err(expected);
        assert!(error.contains(expected), "{error}");
    }
}

fn token(signer: &Signer, name: &str, value: Value) -> String {
    let now = now_ms() / 1_000;
    let mut claims = json!({
        "iss": ISSUER, "aud": "taskstore", "iat": now, "exp": now + 3_600, "sub": "system:serviceaccount:shop:web",
        "email": "a@example.com", "email_verified": true, "groups": ["staff", "on-call", "on-call"],
    });
    claims[name] = value;
    signer.sign(&claims)
}

fn user(name: &str, groups: &[&str]) -> Result<Caller, String> {
    Ok(Caller::User {
        name: name.into(),
        groups: groups.iter().map(ToString::to_string).collect(),
    })
}

#[tokio::test(start_paused = true)]
async fn every_claim_of_an_id_token_is_verified() {
    let (signer, now) = (Signer::new("k1"), now_ms() / 1_000);
    let rig = Rig::start(&signer).await;
    for (name, value, groups) in [
        ("email_verified", json!("true"), &["on-call"][..]),
        ("groups", json!("on-call"), &["on-call"]),
        ("groups", json!(["On-Call", 1]), &[]),
        ("groups", json!(null), &[]),
    ] {
        assert_eq!(
            rig.identify(&token(&signer, name, value)),
            user("a@example.com", groups)
        );
    }
    for (name, value, expected) in [
        ("iss", json!("https://id.test/"), "unknown OIDC provider"),
        ("aud", json!("for-pods"), "audience"),
        ("exp", json!(now - 61), "TOKEN_EXPIRED"),
        ("exp", json!(null), "never expires"),
        ("exp", json!(now + 90_000), "lifetime"),
        ("nbf", json!(now + 600), "not valid yet"),
        ("email_verified", json!(false), "not verified"),
        ("email_verified", json!("false"), "not verified"),
        ("email_verified", json!(null), "no email_verified claim"),
        ("email", json!(null), "username claim"),
        ("email", json!("a\nb"), "username claim"),
        ("email", json!("a".repeat(254)), "username claim"),
    ] {
        rig.rejects(&token(&signer, name, value), expected);
    }
    rig.rejects(&token(&Signer::new("k1"), "jti", json!(1)), "signature");
    rig.configure(|oidc| oidc.username_claim = "sub".into())
        .await;
    let unverified = token(&signer, "email_verified", json!(false));
    assert_eq!(
        rig.identify(&unverified),
        user("system:serviceaccount:shop:web", &["on-call"])
    );
}

#[tokio::test(start_paused = true)]
async fn keys_outlast_an_outage_but_not_their_withdrawal_or_their_issuer() {
    let signers = ["old", "new"].map(Signer::new);
    let [old, new] = signers
        .each_ref()
        .map(|signer| token(signer, "jti", json!(1)));
    let rig = Rig::start(&signers[0]).await;
    rig.published.send_replace(None);
    sleep(REFRESH_INTERVAL * 10).await;
    assert!(rig.identify(&old).is_ok());

    rig.published.send_replace(Some(signers[1].keys()));
    sleep(REFRESH_INTERVAL).await;
    assert!(rig.identify(&new).is_ok() && rig.identify(&old).is_err());

    rig.published.send_replace(None);
    rig.configure(|oidc| oidc.issuer = "https://other.test".into())
        .await;
    rig.rejects(
        &token(&signers[1], "iss", json!("https://other.test")),
        "NOT_READY",
    );
}

#[tokio::test(start_paused = true)]
async fn unknown_keys_cause_one_fetch_per_cooldown() {
    let rig = Rig::start(&Signer::new("k1")).await;
    for id in 0..300 {
        rig.identify(&token(&Signer::new(&id.to_string()), "jti", json!(1)))
            .unwrap_err();
        sleep(COOLDOWN / 100).await;
    }
    assert_eq!(rig.fetches.load(Relaxed), 4);
}
