//! One run: starts the cluster, and drives the workload, the sampler and the fault schedule side by side.

use std::fs::{self, File};
use std::panic::AssertUnwindSafe;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result, anyhow};
use futures::stream::FuturesUnordered;
use futures::{FutureExt, StreamExt};
use tempfile::TempDir;
use tokio::signal::unix::{SignalKind, signal};
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;

use crate::flood::Flood;
use crate::journal::{Counter, Injected, Journal};
use crate::maintenance::access::Access;
use crate::maintenance::backups::Backups;
use crate::members::Cluster;
use crate::plant::{self, Plant};
use crate::sampler::Sampler;
use crate::schedule::{self, Fault, LONG_LIVED, Step};
use crate::standby::Standby;
use crate::store::Store;
use crate::volume::SmallVolume;
use crate::workload::Workload;
use crate::{Options, faults};

const MAINTENANCE_INTERVAL: Duration = Duration::from_secs(60);
/// After a failure, the other checks get this long to finish, because the first failure may be only a symptom.
const GRACE_PERIOD: Duration = Duration::from_secs(30);

/// Returns the failures of the run, or an error if it cannot be set up.
pub async fn run(
    options: &Options,
    binary: &Path,
    seed: &str,
    journal: &Journal,
) -> Result<Vec<anyhow::Error>> {
    let mut interrupt = signal(SignalKind::interrupt())?;
    let mut terminate = signal(SignalKind::terminate())?;
    let parent = std::path::absolute(&options.dir)?;
    let dir = TempDir::with_prefix_in("taskstore-soak-", &parent)
        .with_context(|| format!("cannot use --dir {}", parent.display()))?;
    // A build during the run must not change what a restarted member runs.
    let copy = dir.path().join("taskstore");
    fs::copy(binary, &copy).context("copy the binary")?;
    let small_volume = SmallVolume::mount(dir.path().join("small"));
    if let Err(error) = &small_volume {
        let unavailable = &mut journal.history.borrow_mut().unavailable;
        unavailable.insert(Fault::FullDisk, format!("{error:#}"));
    }
    let access = Access::create(dir.path().join("tokens"))?;
    let backups = Backups::create(dir.path())?;
    let members = TempDir::with_prefix_in("members-", &dir)?;
    let mut driver = Driver {
        cluster: Cluster::new(copy, members, &access.tokens_dir, small_volume.ok())?,
        flood: Flood {
            token_file: access.workload_token_file(),
            journal,
        },
        backups,
        access,
        options,
        journal,
    };
    let mut failures = Vec::new();
    let ended = tokio::select! {
        ended = catch_panic(driver.soak(seed, &mut failures)) => ended,
        _ = interrupt.recv() => Err(anyhow!("interrupted")),
        _ = terminate.recv() => Err(anyhow!("terminated")),
    };
    failures.extend(ended.err());
    let (stalls, transfers) = driver.cluster.count_stalls();
    journal.count(Counter::DiskStalls, stalls);
    journal.count(Counter::StallTransfers, transfers);
    failures.extend(driver.cluster.save_output(&options.report_dir).err());
    Ok(failures)
}

/// The overload workloads fail by panicking, and the run must still end with a report.
async fn catch_panic(work: impl Future<Output = Result<()>>) -> Result<()> {
    let ended = AssertUnwindSafe(work).catch_unwind().await;
    ended.map_err(|panic| match panic.downcast::<String>() {
        Ok(message) => anyhow!(message),
        Err(_) => anyhow!("an assertion failed; see the output above"),
    })?
}

struct Driver<'a> {
    cluster: Cluster,
    flood: Flood<'a>,
    backups: Backups,
    access: Access,
    options: &'a Options,
    journal: &'a Journal,
}

impl Driver<'_> {
    async fn soak(&mut self, seed: &str, failures: &mut Vec<anyhow::Error>) -> Result<()> {
        let (options, journal) = (self.options, self.journal);
        self.cluster.bootstrap().await?;
        let token_file = self.access.workload_token_file();
        let store = &Store::connect(&self.cluster.endpoints(), token_file)?;
        self.access.set(&self.cluster, store, false).await?;
        let standby = &Standby::start(&self.cluster, &self.backups).await?;
        journal.say("three members and a standby are ready");

        let stop = &CancellationToken::new();
        let workload = Workload {
            store,
            journal,
            stop,
        };
        let sampler = Sampler {
            pid: self.cluster.local.process(LONG_LIVED)?.pid(),
            health_address: self.cluster.local.members[LONG_LIVED].address(|ports| ports.health),
            standby_pid: standby.pid()?,
            volumes: self.cluster.volumes.subscribe(),
            bucket: self.backups.bucket.path(),
            csv: File::create(options.report_dir.join("samples.csv"))?,
        };
        let mut parts: FuturesUnordered<_> = workload.parts().into_iter().collect();
        parts.push(sampler.run(journal, stop).boxed_local());
        if options.plant == Some(Plant::Leak) {
            parts.push(plant::leak(workload, options.duration()).boxed_local());
        }
        parts.push(self.follow_schedule(seed, workload, standby).boxed_local());

        while let Some(ended) = parts.next().await {
            let Err(failure) = ended else { continue };
            journal.say(&format!("FAILED: {failure:#}"));
            failures.push(failure);
            stop.cancel();
            let others = async {
                while let Some(ended) = parts.next().await {
                    failures.extend(ended.err());
                }
            };
            let _ = timeout(GRACE_PERIOD, others).await;
            return Ok(());
        }
        drop(parts);
        self.check_members().await?;
        standby.compare_hashes(&self.cluster).await
    }

    /// Stops the workload when the time is up.
    async fn follow_schedule(
        &mut self,
        seed: &str,
        workload: Workload<'_>,
        standby: &Standby,
    ) -> Result<()> {
        let (store, journal) = (workload.store, self.journal);
        if self.options.plant == Some(Plant::LostWrite) {
            plant::lose_writes(&mut self.cluster, journal).await?;
        }
        let end = journal.elapsed() + self.options.duration();
        let interval = MAINTENANCE_INTERVAL.min(self.options.duration() / 2);
        let mut maintained = journal.elapsed();
        for (number, step) in schedule::steps(seed, self.options.duration()).enumerate() {
            if journal
                .history
                .borrow()
                .unavailable
                .contains_key(&step.fault)
            {
                continue;
            }
            let quiet = sleep(step.quiet.min(end.saturating_sub(journal.elapsed())));
            if (maintained + interval..end).contains(&journal.elapsed()) {
                maintained = journal.elapsed();
                self.maintain(store).await?;
            }
            if workload.stop.run_until_cancelled(quiet).await.is_none() {
                return Ok(());
            }
            // Even a short run on a slow machine injects every fault once.
            if journal.elapsed() >= end && number >= Fault::ALL.len() {
                break;
            }
            if step.fault == Fault::BucketOutage {
                // An outage while the standby downloads a backup would suspend the bucket's retention for a day.
                standby.catch_up(&self.cluster).await?;
            }
            let injected = self.inject(step, store).await;
            injected.with_context(|| format!("during the fault \"{}\"", step.fault))?;
        }
        workload.stop.cancel();
        self.maintain(store).await
    }

    async fn inject(&mut self, step: Step, store: &Store) -> Result<()> {
        self.cluster.transfer_leadership(step.leader).await?;
        let (fault, from) = (step.fault, self.journal.elapsed());
        let (target, leader) = (step.target, step.leader);
        self.journal.say(&match fault {
            Fault::BucketOutage => fault.to_string(),
            _ if target == leader => format!("{fault}: {}, the leader", self.cluster.name(target)),
            _ => format!("{fault}: {}", self.cluster.name(target)),
        });
        let bucket = &self.backups.bucket;
        faults::inject(step, &mut self.cluster, bucket, store, &self.flood).await?;
        self.check_members().await?;
        let to = self.journal.elapsed();
        let injected = Injected { fault, from, to };
        self.journal.history.borrow_mut().faults.push(injected);
        self.backups.request_shipping(&self.cluster).await
    }

    async fn check_members(&mut self) -> Result<()> {
        self.cluster.until_ready().await?;
        self.cluster.compare_hashes().await?;
        self.journal.count(Counter::HashComparisons, 1);
        Ok(())
    }

    async fn maintain(&mut self, store: &Store) -> Result<()> {
        self.journal.say("backup, restore test and access rules");
        let (cluster, journal) = (&self.cluster, self.journal);
        self.backups.back_up_and_restore(cluster, journal).await?;
        for guest_may_read in [true, false] {
            self.access.set(cluster, store, guest_may_read).await?;
            journal.count(Counter::AccessChanges, 1);
        }
        cluster.rotate_output()
    }
}
