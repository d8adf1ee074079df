//! Ships the rest of the log when the member stops gracefully.
//!
//! No member knows that it is the last, so each ships all that it has applied. That includes every write that it has
//! acknowledged. The credentials and keys are kept in memory, because a namespace's Secrets can be deleted before its
//! pods. It starts at SIGTERM, because a sidecar may be killed two seconds later.

use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt;
use tokio::sync::watch;
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;
use tokio_util::task::AbortOnDropHandle;

use super::monitor::POLL_INTERVAL;
use crate::running::Running;
use crate::shared_client::SharedClient;
use crate::target::Target;
use backup::error::Error;
use backup::layout::Archive;
use backup::log::chain::{Tail, resume};
use backup::log::ship::{End, Step, round};
use storage::identity::Identity;

/// From when the member stops answering clients. It has 9 s to exit.
const DEADLINE: Duration = Duration::from_secs(7);
const RETRY_PAUSE: Duration = Duration::from_millis(200);
/// How soon new credentials are picked up.
const RECONNECT_INTERVAL: Duration = Duration::from_mins(5);

pub(super) struct AtStop {
    pub target: Target,
    identity: Identity,
    client: SharedClient,
    /// The last connection that could be made.
    held: watch::Receiver<Option<Archive>>,
    _reconnecting: AbortOnDropHandle<()>,
}

impl AtStop {
    pub fn new(client: SharedClient, target: Target, identity: Identity) -> AtStop {
        let (sender, held) = watch::channel(None);
        let reconnecting = tokio::spawn(reconnect(
            client.clone(),
            target.clone(),
            identity.clone(),
            sender,
        ));
        AtStop {
            target,
            identity,
            client,
            held,
            _reconnecting: AbortOnDropHandle::new(reconnecting),
        }
    }

    pub async fn archive(&self) -> Result<Archive, Error> {
        let connected = connect(&self.client, &self.target, &self.identity).await;
        connected.or_else(|error| self.held.borrow().clone().ok_or(error))
    }

    /// Ships until Raft has `ended` and the bucket has every applied entry.
    pub async fn ship(
        self,
        running: Arc<Running>,
        closed: CancellationToken,
        ended: CancellationToken,
    ) {
        let mut problem = String::from("the bucket did not respond");
        let ship = async {
            let archive = self.archive().await?;
            let mut end = None;
            loop {
                let is_last = ended.is_cancelled();
                match catch_up(&running, &archive, &mut end).await {
                    Ok(()) if is_last => return Ok(()),
                    Ok(()) => drop(ended.run_until_cancelled(sleep(RETRY_PAUSE)).await),
                    Err(error) if error.is_final_or_forbidden() => match closed.is_cancelled() {
                        true => return Err(error),
                        false => closed.cancelled().await,
                    },
                    Err(error) => {
                        problem = error.to_string();
                        sleep(RETRY_PAUSE).await;
                    }
                }
            }
        };
        let shipped = tokio::select! {
            shipped = ship => Some(shipped),
            () = closed.cancelled().then(|()| sleep(DEADLINE)) => None,
        };
        let problem = match shipped {
            Some(Ok(())) => {
                return tracing::info!(index = running.applied().0, "shipped the rest of the log");
            }
            Some(Err(error)) => error.to_string(),
            None => problem,
        };
        tracing::warn!(problem, "cannot ship the rest of the log");
    }
}

/// Continues the bucket's chain. There is no time for a backup that would start a new one.
async fn catch_up(
    running: &Running,
    archive: &Archive,
    end: &mut Option<End>,
) -> Result<(), Error> {
    let (applied, _) = running.applied();
    let after_backup = async |ended| {
        let missing = || Error::Missing {
            object: "a backup that the log continues".into(),
        };
        resume(archive, ended, running)
            .await?
            .map(|it| it.end)
            .ok_or_else(missing)
    };
    let mut at = match *end {
        Some(at) => at,
        None => {
            let found = match running.shipped_tail(archive, true).await? {
                Tail::Open(found) => found,
                Tail::Nothing => after_backup(None).await?,
                Tail::Unreadable(ended) => after_backup(Some(ended)).await?,
            };
            if found.last.index > applied {
                return Ok(());
            }
            running.check_history(archive, found).await?
        }
    };
    let step = loop {
        match round(archive, &mut at, applied, running, |_| {}).await? {
            Step::Skipped(found) => at = found,
            step => break step,
        }
    };
    *end = Some(at);
    if step == Step::Gap {
        *end = after_backup(Some(at)).await.ok();
        // Another member may still have the entry.
        return Err(Error::Behind(format!(
            "it no longer has entry {}",
            at.last.index + 1
        )));
    }
    Ok(())
}

async fn connect(
    client: &SharedClient,
    target: &Target,
    identity: &Identity,
) -> Result<Archive, Error> {
    let Archive { bucket, lineage } = client.archive(target, identity).await?;
    let bucket = bucket.with_keys(target.destination.keys().held().await?);
    Ok(Archive { bucket, lineage })
}

async fn reconnect(
    client: SharedClient,
    target: Target,
    identity: Identity,
    held: watch::Sender<Option<Archive>>,
) {
    let (mut known, mut due) = (None, Instant::now());
    loop {
        let keys = target.destination.keys().held().await.ok();
        if (keys != known || Instant::now() >= due)
            && let Ok(archive) = connect(&client, &target, &identity).await
        {
            held.send_replace(Some(archive));
            (known, due) = (keys, Instant::now() + RECONNECT_INTERVAL);
        }
        sleep(POLL_INTERVAL).await;
    }
}
