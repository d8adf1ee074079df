//! Takes renewed certificates and tokens into use without a restart. While a new set is half written, the old one stays
//! in use.

use std::sync::Arc;
use std::time::Duration;

use member::Member;
use raft::transport::tls::Reloaded;
use server::callers::Callers;
use server::client_tls::ClientTls;

/// The kubelet renews mounted Secrets about once a minute.
const LOOK_EVERY: Duration = Duration::from_secs(10);

/// Looks for renewed certificates until it is dropped.
pub async fn run(member: Arc<Member>, client_tls: Option<Arc<ClientTls>>, callers: Arc<Callers>) {
    loop {
        tokio::time::sleep(LOOK_EVERY).await;
        match member.tls.reload(&member.config.tls_dir) {
            Ok(Reloaded::Changed) => tracing::info!("renewed certificates are in use"),
            Ok(Reloaded::Unchanged) => {}
            Err(error) => tracing::warn!(%error, "renewed certificates are not usable yet"),
        }
        callers.reload();
        if let Some(Err(error)) = client_tls.as_ref().map(|tls| tls.reload()) {
            tracing::warn!(
                error,
                "the renewed certificate of the client port is not usable yet"
            );
        }
    }
}
