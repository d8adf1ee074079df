//! Asks the API server who signs the tokens of ServiceAccounts. All stores share the answer.

use std::collections::BTreeMap;
use std::time::Duration;

use axum::http::Request;
use crds::MemberId;
use jiff::Timestamp;
use kube::Client;
use serde::Deserialize;
use tokio::sync::Mutex;
use tokio::time::timeout;
use tracing::warn;

use crate::error::{Error, kubernetes};
use crate::world::{Issuer, Member, Signer, unknown_keys};

const ISSUER: &str = "/.well-known/openid-configuration";
const KEYS: &str = "/openid/v1/jwks";
/// Lets all ServiceAccounts read both. Kubernetes makes it.
const BINDING: &str = "system:service-account-issuer-discovery";
/// Time limit of both requests. The pass that waits for them has other things to do.
const PATIENCE: Duration = Duration::from_secs(5);

#[derive(Default)]
pub struct SignerClient(Mutex<Signer>);

#[derive(Deserialize)]
struct Configuration {
    issuer: String,
}

impl SignerClient {
    /// Returns the last answer, or a new one if that is due. `members` may have met keys that are missing in it.
    pub async fn known(
        &self,
        client: &Client,
        members: &BTreeMap<MemberId, Member>,
        is_due: bool,
    ) -> Signer {
        let mut known = self.0.lock().await;
        let now = Timestamp::now();
        let next = known.next(unknown_keys(members));
        if is_due || next.is_none_or(|next| next <= now) {
            let answer = timeout(PATIENCE, ask(client)).await;
            *known = match answer.unwrap_or(Err(Error::TimedOut { doing: KEYS })) {
                Ok(issuer) => Signer::Known { issuer, asked: now },
                Err(error) => {
                    warn!(%error, "failed to discover the ServiceAccount token issuer");
                    let why = match error.is_refusal() {
                        true => {
                            format!(
                                "{error}; the ClusterRoleBinding {BINDING} grants this permission"
                            )
                        }
                        false => error.to_string(),
                    };
                    Signer::Unread { why, asked: now }
                }
            };
        }
        known.clone()
    }

    /// Forgets the last answer, because another process may have told stores a newer one.
    pub async fn forget(&self) {
        *self.0.lock().await = Signer::default();
    }
}

async fn ask(client: &Client) -> Result<Issuer, Error> {
    let get = |path| Request::get(path).body(Vec::new()).expect("a valid path");
    let about = client.request::<Configuration>(get(ISSUER)).await;
    let keys = client.request_text(get(KEYS)).await;
    Ok(Issuer {
        url: about.map_err(kubernetes(ISSUER))?.issuer,
        keys: keys.map_err(kubernetes(KEYS))?,
    })
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::sync::atomic::{AtomicBool, Ordering};

    use axum::Router;
    use axum::http::StatusCode;
    use axum::routing::get;

    use super::*;

    #[tokio::test]
    async fn an_answer_counts_until_the_api_server_refuses_another() {
        let forbids = Arc::new(AtomicBool::new(false));
        let answer = |text: &'static str| {
            let forbids = forbids.clone();
            get(async move || match forbids.load(Ordering::Relaxed) {
                true => Err(StatusCode::FORBIDDEN),
                false => Ok(text),
            })
        };
        let api_server = Router::new()
            .route(ISSUER, answer(r#"{"issuer": "https://issuer"}"#))
            .route(KEYS, answer(r#"{"keys": []}"#));
        let client = Client::new(api_server, "default");
        let signer = SignerClient::default();
        let known = async |is_due| signer.known(&client, &BTreeMap::new(), is_due).await;
        let issuer = Issuer {
            url: "https://issuer".into(),
            keys: r#"{"keys": []}"#.into(),
        };
        assert_eq!(known(false).await.issuer(), Some(&issuer));
        forbids.store(true, Ordering::Relaxed);
        assert_eq!(known(false).await.issuer(), Some(&issuer));
        match known(true).await {
            Signer::Unread { why, .. } => assert!(why.contains(BINDING), "{why}"),
            other => panic!("{other:?}"),
        }
    }
}
