//! Discovers the ServiceAccount token issuer and its keys (OIDC discovery and JWKS). All stores share the result.

use std::collections::BTreeMap;
use std::time::Duration;

use axum::http::Request;
use crds::MemberId;
use kube::Client;
use serde::Deserialize;
use tokio::sync::Mutex;
use tokio::time::timeout;
use tracing::warn;

use crate::clock;
use crate::error::{Error, kubernetes};
use crate::world::{Issuer, IssuerState, Member, unknown_keys};

const ISSUER: &str = "/.well-known/openid-configuration";
const KEYS: &str = "/openid/v1/jwks";
/// The default binding that lets every ServiceAccount read both paths.
const BINDING: &str = "system:service-account-issuer-discovery";
/// For both requests together. Short, because a reconcile is waiting.
const DISCOVERY_TIMEOUT: Duration = Duration::from_secs(5);

#[derive(Default)]
pub struct IssuerClient(Mutex<IssuerState>);

#[derive(Deserialize)]
struct Configuration {
    issuer: String,
}

impl IssuerClient {
    /// Returns the cached result, refreshing it if it is due. Unknown keys reported by `members` shorten the interval.
    pub async fn known(
        &self,
        client: &Client,
        members: &BTreeMap<MemberId, Member>,
        is_due: bool,
    ) -> IssuerState {
        let mut known = self.0.lock().await;
        let now = clock::now();
        let next = known.next(unknown_keys(members));
        if is_due || next.is_none_or(|next| next <= now) {
            let response = timeout(DISCOVERY_TIMEOUT, discover(client)).await;
            *known = match response.unwrap_or(Err(Error::TimedOut { context: KEYS })) {
                Ok(issuer) => IssuerState::Known {
                    issuer,
                    fetched: now,
                },
                Err(error) => {
                    warn!(%error, "failed to discover the ServiceAccount token issuer");
                    let why = match error.is_rejection() {
                        true => {
                            format!(
                                "{error}; the ClusterRoleBinding {BINDING} grants this permission"
                            )
                        }
                        false => error.to_string(),
                    };
                    IssuerState::Failed { why, fetched: now }
                }
            };
        }
        known.clone()
    }

    /// Drops the cached result, because another operator may have sent stores a newer one.
    pub async fn forget(&self) {
        *self.0.lock().await = IssuerState::default();
    }
}

async fn discover(client: &Client) -> Result<Issuer, Error> {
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
    async fn the_issuer_is_cached_until_a_refresh_fails() {
        let forbids = Arc::new(AtomicBool::new(false));
        let response = |text: &'static str| {
            let forbids = forbids.clone();
            get(async move || match forbids.load(Ordering::Relaxed) {
                true => Err(StatusCode::FORBIDDEN),
                false => Ok(text),
            })
        };
        let api_server = Router::new()
            .route(ISSUER, response(r#"{"issuer": "https://issuer"}"#))
            .route(KEYS, response(r#"{"keys": []}"#));
        let client = Client::new(api_server, "default");
        let signer = IssuerClient::default();
        let known = async |is_due| signer.known(&client, &BTreeMap::new(), is_due).await;
        let issuer = Issuer {
            url: "https://issuer".into(),
            keys: r#"{"keys": []}"#.into(),
        };
        assert_eq!(known(false).await.issuer(), Some(&issuer));
        forbids.store(true, Ordering::Relaxed);
        assert_eq!(known(false).await.issuer(), Some(&issuer));
        match known(true).await {
            IssuerState::Failed { why, .. } => assert!(why.contains(BINDING), "{why}"),
            other => panic!("{other:?}"),
        }
    }
}
