//! Hands leadership over if this member cannot use it. A member votes while it still applies its log, so it may also
//! be elected. It serves only once it has applied its own first entry, and on a full disk that may take for ever.

use std::sync::Arc;
use std::time::Duration;

use super::fence::HAND_OVER_PATIENCE;
use member::running::Running;

/// How long a new leader may take to apply its log before another voter is asked to lead.
const PATIENCE: Duration = Duration::from_secs(2);

/// Runs until it is aborted.
pub async fn run(running: Arc<Running>) {
    while running.consensus.leads_without_serving(PATIENCE).await {
        match running.hand_over(None, HAND_OVER_PATIENCE).await {
            Ok(successor) => tracing::info!(
                successor,
                "leadership handed over: this member still applies its log"
            ),
            Err(error) => tracing::warn!(
                %error,
                "this member leads but still applies its log, and no other member has taken over"
            ),
        }
    }
}
