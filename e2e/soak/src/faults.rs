//! Injects one fault, holds it, and ends it.

use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail, ensure};
use cluster::{Bucket, Signal};
use taskstore_api::v1;
use tokio::time::{sleep, timeout};

use crate::flood::Flood;
use crate::members::Cluster;
use crate::schedule::{Fault, SLOTS, Step};
use crate::store::{NAMESPACE, Store, unique_id};
use crate::wait::{STALL_LIMIT, eventually};
use crate::workload::features::QUEUE_PREFIX;

/// After this long, a member abandons its graceful shutdown and exits with an error. A slow machine can cause that.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(9);

pub async fn inject(
    step: Step,
    cluster: &mut Cluster,
    bucket: &Bucket,
    store: &Store,
    flood: &Flood<'_>,
) -> Result<()> {
    let Step { target, hold, .. } = step;
    let members = cluster.members;
    let link = |distance: usize| (members[target], members[(target + distance) % SLOTS.len()]);
    match step.fault {
        Fault::Kill => {
            cluster.kill(target)?;
            sleep(hold).await;
            cluster.start(target)
        }
        Fault::Restart => {
            let began = Instant::now();
            cluster.local.signal(members[target], Signal::TERM)?;
            let exit = cluster.local.exit(members[target], STALL_LIMIT);
            let status = exit.await.context("the member ignored SIGTERM")?;
            let is_expected = status.success() || began.elapsed() >= SHUTDOWN_TIMEOUT;
            ensure!(is_expected, "the member did not exit cleanly ({status})");
            cluster.start(target)
        }
        Fault::Pause => {
            cluster.local.signal(members[target], Signal::STOP)?;
            sleep(hold).await;
            cluster.local.signal(members[target], Signal::CONT)
        }
        Fault::Partition | Fault::PartialPartition => {
            cluster.local.partition(match step.fault {
                Fault::Partition => vec![link(1), link(2)],
                _ => vec![link(1)],
            });
            sleep(hold).await;
            cluster.local.partition(Vec::new());
            Ok(())
        }
        Fault::Overload => flood.run(cluster, hold).await,
        Fault::FullDisk => fill_disk(step, cluster, store).await,
        Fault::BucketOutage => {
            bucket.toggle_outage()?;
            sleep(hold).await;
            bucket.toggle_outage()
        }
        Fault::Replace => {
            cluster.kill(target)?;
            sleep(hold).await;
            cluster.replace(target).await?;
            store.reconnect(&cluster.endpoints())
        }
    }
}

/// The store must reject creates, and the member must survive a snapshot that does not fit.
async fn fill_disk(step: Step, cluster: &Cluster, store: &Store) -> Result<()> {
    let volume = cluster.small_volume.as_ref().context("no small volume")?;
    let create = v1::CreateRequest {
        namespace: NAMESPACE.into(),
        // The scenarios delete this queue.
        queue: format!("{QUEUE_PREFIX}full-disk"),
        task: None,
    };
    let rejected = async || {
        // The member may free space, so fill it again.
        volume.fill()?;
        let mut create = create.clone();
        create.task.get_or_insert_default().id = unique_id();
        match store.client().create(create).await {
            Err(error) if error.reason() == "DISK_HIGH_WATER" => Ok(()),
            other => bail!("the response was {other:?}"),
        }
    };
    eventually("creates to be rejected", rejected).await?;
    let snapshot = cluster.local.snapshot(cluster.members[step.target]);
    // Whether it fits depends on what the member can delete.
    let _ = tokio::join!(timeout(step.hold, snapshot), sleep(step.hold));
    volume.expand()
}
