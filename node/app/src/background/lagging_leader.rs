//! Transfers leadership away from a leader that cannot serve. A member can be elected while it is still applying its
//! log, but serves only after applying its own first entry. On a full disk, that may never happen.

use std::sync::Arc;
use std::time::Duration;

use super::fence::TRANSFER_TIMEOUT;
use member::running::Running;

const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(2);

pub async fn run(running: Arc<Running>) {
    while running
        .consensus
        .leads_without_serving(CATCH_UP_TIMEOUT)
        .await
    {
        match running.transfer_leadership(None, TRANSFER_TIMEOUT).await {
            Ok(successor) => {
                tracing::info!(
                    successor = successor.0,
                    "still applying the log; transferred leadership"
                )
            }
            Err(error) => tracing::warn!(
                %error,
                "still applying the log as leader, and leadership transfer failed"
            ),
        }
    }
}
