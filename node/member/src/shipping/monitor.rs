//! Keeps checking that the store could be recovered from its bucket, and asks the shipper for a new backup if not.

use std::time::Duration;

use taskstore_proto::v1::LogShipped;
use tokio::sync::{Notify, watch};
use tokio::time::{Instant, sleep};

use crate::running::Running;
use crate::shared_client::SharedClient;
use crate::target::Target;
use backup::error::{Access, Error};
use backup::log::ship::End;
use backup::recoverable::Check;

const CHECK_INTERVAL: Duration = Duration::from_mins(2);
/// How soon a change of the keys is noticed, and a failed check is repeated.
pub(super) const POLL_INTERVAL: Duration = Duration::from_secs(10);
/// While new backups do not help, the pause between them doubles up to this.
const REPAIR_PAUSE_MAX: Duration = Duration::from_hours(24);

#[derive(Default)]
pub(super) struct Monitor {
    /// The end of the shipped log. `None` while a chain is being started.
    end: watch::Sender<Option<End>>,
    repair: Notify,
}

impl Monitor {
    pub fn set_end(&self, end: Option<End>) {
        self.end.send_replace(end);
    }

    pub async fn repair_wanted(&self) {
        self.repair.notified().await;
    }

    pub async fn run(
        &self,
        client: &SharedClient,
        running: &Running,
        target: &Target,
        shipped: &watch::Sender<LogShipped>,
    ) {
        let changes = async || {
            let keys = target.destination.keys().held().await.ok();
            (keys, shipped.borrow().chains_started)
        };
        let (mut check, mut known, mut has_failed) = (Check::default(), changes().await, false);
        let (mut check_at, mut repair_at, mut repair_pause) = (
            Instant::now() + CHECK_INTERVAL,
            Instant::now(),
            CHECK_INTERVAL,
        );
        loop {
            sleep(POLL_INTERVAL).await;
            let current = changes().await;
            let end = self
                .end
                .borrow()
                .filter(|_| current != known || Instant::now() >= check_at);
            let Some(end) = end else { continue };
            let problem = match run_check(&mut check, client, running, target, &end)
                .await
                .inspect_err(|_| client.reset())
            {
                Ok(()) => None,
                // Shipping reports an outage itself.
                Err(Error::Unavailable { .. } | Error::Local(_)) => continue,
                // Retention, a new backup or the update of a Secret may have been in progress.
                Err(_) if !std::mem::replace(&mut has_failed, true) => continue,
                Err(error) => Some(error),
            };
            (known, check_at, has_failed) =
                (current, Instant::now() + CHECK_INTERVAL, problem.is_some());
            let text = problem
                .as_ref()
                .map(ToString::to_string)
                .unwrap_or_default();
            let is_news = shipped.send_if_modified(|it| {
                std::mem::replace(&mut it.unrecoverable, text) != it.unrecoverable
            });
            let Some(error) = problem else {
                (repair_at, repair_pause) = (Instant::now(), CHECK_INTERVAL);
                continue;
            };
            if is_news {
                tracing::warn!(%error, "the store cannot be recovered from its bucket");
            }
            if is_repairable(&error) && Instant::now() >= repair_at {
                self.repair.notify_one();
                (repair_at, repair_pause) = (
                    Instant::now() + repair_pause,
                    REPAIR_PAUSE_MAX.min(2 * repair_pause),
                );
            }
        }
    }
}

async fn run_check(
    check: &mut Check,
    client: &SharedClient,
    running: &Running,
    target: &Target,
    shipped: &End,
) -> Result<(), Error> {
    let archive = client
        .archive(target, &running.store_dir.stamp().identity)
        .await?;
    match check.run(&archive, shipped).await? {
        Some(end) => running.check_history(&archive, end).await.map(drop),
        None => Ok(()),
    }
}

/// An object in an archive tier is forbidden. A bucket with another store's log must not be written to.
fn is_repairable(error: &Error) -> bool {
    error.is_unreadable()
        || matches!(
            error,
            Error::Missing { .. }
                | Error::Forbidden {
                    access: Access::Read,
                    ..
                }
        )
}
