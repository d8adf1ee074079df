//! Reports how much data a restore or a standby has to hold, so that autoscaling can size this member for it.

use std::convert::Infallible;
use std::time::Duration;

use taskstore_proto::v1::DataUsage;
use tokio::time::{sleep, timeout};

use super::background::capacity::memory_limit;
use backup::error::Error;
use backup::layout::{Archive, lineage};
use backup::list::incarnations;
use backup::restore::{RestoreSource, choose};
use backup::usage::UsageHistory;
use limits::memory_budget_bytes;
use member::Member;
use member::config::RestoreRequest;

const POLL_INTERVAL: Duration = Duration::from_secs(10);
/// The restore itself reports a bucket that does not respond.
const FIRST_READ_TIMEOUT: Duration = Duration::from_secs(10);
/// Lets the operator connect before the data can get this member OOM-killed.
const RESIZE_GRACE: Duration = Duration::from_secs(15);

/// Runs `fill`, which restores the volume.
pub async fn report_during<T>(
    member: &Member,
    request: &RestoreRequest,
    fill: impl Future<Output = T>,
) -> T {
    let mut source = Source {
        member,
        request,
        base: None,
    };
    let usage = timeout(FIRST_READ_TIMEOUT, source.report())
        .await
        .ok()
        .flatten();
    let data_bytes = usage.map_or(0, |it| it.memory_bytes.saturating_add(it.history_bytes));
    let budget_bytes = memory_budget_bytes(memory_limit(&member.config)());
    if data_bytes > budget_bytes * 9 / 8 {
        tracing::warn!(
            data_bytes,
            budget_bytes,
            "the data to restore exceeds the budget of this memory limit"
        );
        sleep(RESIZE_GRACE).await;
    }
    tokio::select! {
        filled = fill => filled,
        never = source.keep_reporting() => match never {},
    }
}

struct Source<'a> {
    member: &'a Member,
    request: &'a RestoreRequest,
    /// The archive to restore from, and the log index that loading starts at.
    base: Option<(Archive, u64)>,
}

impl Source<'_> {
    async fn keep_reporting(&mut self) -> Infallible {
        loop {
            sleep(POLL_INTERVAL).await;
            self.report().await;
        }
    }

    async fn report(&mut self) -> Option<DataUsage> {
        let log = |error: &Error| tracing::debug!(%error, "cannot read the usage of the source");
        let usage = self.read().await.inspect_err(log).ok()?;
        self.member.restore.set_source_usage(usage);
        usage
    }

    /// A failure drops the connection, so that new credentials take effect.
    async fn read(&mut self) -> Result<Option<DataUsage>, Error> {
        let (mut archive, mut index) = match self.base.take() {
            Some(base) => base,
            None => self.find_base().await?,
        };
        let standby = self
            .member
            .restore
            .status()
            .and_then(|it| it.standby)
            .unwrap_or_default();
        if let Some((applied, incarnation)) =
            standby.log_id.zip(u16::try_from(standby.incarnation).ok())
        {
            archive.lineage = lineage(&archive.lineage.cluster_id, incarnation)?;
            index = applied.index;
        }
        let usage = UsageHistory::read(&archive).await?.peak_since(index);
        self.base = Some((archive, index));
        Ok(usage)
    }

    async fn find_base(&self) -> Result<(Archive, u64), Error> {
        let RestoreRequest {
            from,
            credentials,
            wanted,
            follows,
            ..
        } = self.request;
        let bucket = from.connect(credentials).await?;
        // A standby follows the latest incarnation that has a backup.
        let latest = match follows {
            true => incarnations(&bucket, &wanted.lineage.cluster_id).await?,
            false => Vec::new(),
        };
        for archive in latest {
            let source = RestoreSource {
                lineage: archive.lineage.clone(),
                ..wanted.clone()
            };
            if let Ok(backup) = choose(&archive, &source).await {
                return Ok((archive, backup.log_id.index));
            }
        }
        let archive = Archive {
            bucket,
            lineage: wanted.lineage.clone(),
        };
        let backup = choose(&archive, wanted).await?;
        Ok((archive, backup.log_id.index))
    }
}
