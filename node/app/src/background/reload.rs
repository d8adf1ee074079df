//! Reloads certificates and tokens without a restart. The old set stays in use while a new one is half written.

use std::sync::Arc;
use std::time::Duration;

use member::Member;
use raft::transport::tls::Reloaded;
use server::auth::Authenticator;
use server::net::tls::ClientTls;

/// The kubelet renews mounted Secrets about once a minute.
const POLL_INTERVAL: Duration = Duration::from_secs(10);

pub async fn run(
    member: Arc<Member>,
    client_tls: Option<Arc<ClientTls>>,
    authenticator: Arc<Authenticator>,
) {
    loop {
        tokio::time::sleep(POLL_INTERVAL).await;
        match member.tls.reload(&member.config.tls_dir) {
            Ok(Reloaded::Changed) => tracing::info!("reloaded certificates"),
            Ok(Reloaded::Unchanged) => {}
            Err(error) => tracing::warn!(%error, "cannot reload certificates yet"),
        }
        authenticator.reload();
        if let Some(Err(error)) = client_tls.as_ref().map(|tls| tls.reload()) {
            tracing::warn!(%error, "cannot reload the client port's certificate yet");
        }
    }
}
