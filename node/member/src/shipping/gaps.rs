//! Reports the gaps in the shipped log. Finding them can take long, so shipping does not wait for it.

use taskstore_proto::v1::{LogGap, LogShipped};
use tokio::sync::watch;
use tokio::time::sleep;

use super::monitor::POLL_INTERVAL;
use backup::layout::Archive;
use backup::log::gaps::{Gaps, find};
use backup::log::ship::End;

pub(super) struct GapFinder {
    shipped: watch::Sender<LogShipped>,
    wanted: watch::Sender<Option<(Archive, End)>>,
}

impl GapFinder {
    pub fn new(shipped: watch::Sender<LogShipped>) -> GapFinder {
        GapFinder {
            shipped,
            wanted: watch::Sender::default(),
        }
    }

    /// Call it before reporting a position that does not continue the last one.
    pub fn request(&self, archive: &Archive, end: End) {
        self.shipped.send_modify(|it| it.finding_gaps = true);
        self.wanted.send_replace(Some((archive.clone(), end)));
    }

    /// Must run in the task that calls `request`.
    pub async fn run(&self) {
        let mut wanted = self.wanted.subscribe();
        wanted.mark_changed();
        while wanted.changed().await.is_ok() {
            let Some((archive, end)) = wanted.borrow_and_update().clone() else {
                continue;
            };
            match find(&archive, &end).await {
                Ok(_) if wanted.has_changed().unwrap_or(true) => {}
                Ok(gaps) => self.shipped.send_modify(|it| report(it, gaps)),
                Err(error) => {
                    tracing::warn!(%error, "cannot find the gaps in the shipped log; will retry");
                    sleep(POLL_INTERVAL).await;
                    wanted.mark_changed();
                }
            }
        }
    }
}

fn report(shipped: &mut LogShipped, gaps: Gaps) {
    shipped.gaps = Vec::from_iter(gaps.spans_ms.into_iter().map(|span| LogGap {
        from_ms: span.start,
        to_ms: span.end,
    }));
    shipped.oldest_backup_ms = gaps.oldest_backup_ms;
    shipped.finding_gaps = false;
}
