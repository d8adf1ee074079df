//! Marks a destination that the store has left, so that a manifest which still names it does not recover old data.

use std::time::Duration;

use tokio::time::{sleep, timeout};
use tokio_util::task::AbortOnDropHandle;

use super::at_stop::AtStop;
use backup::names;

const RETRY_PAUSE: Duration = Duration::from_secs(30);
/// The bucket may have been deleted.
const GIVE_UP_AFTER: Duration = Duration::from_hours(24);

/// Dropping it ends the attempts.
pub(super) struct Departure {
    pub from: String,
    _marking: AbortOnDropHandle<()>,
}

impl Departure {
    pub fn start(left: AtStop, to: String) -> Departure {
        let from = left.target.destination.location();
        let mark = async move {
            let mut has_warned = false;
            while let Err(error) =
                async { names::mark_moved(&left.archive().await?, &to).await }.await
            {
                if !std::mem::replace(&mut has_warned, true) {
                    tracing::warn!(%error, "cannot mark the previous destination as outdated; retrying");
                }
                sleep(RETRY_PAUSE).await;
            }
        };
        let marking = tokio::spawn(async { _ = timeout(GIVE_UP_AFTER, mark).await });
        Departure {
            from,
            _marking: AbortOnDropHandle::new(marking),
        }
    }
}
