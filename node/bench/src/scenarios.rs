//! Runs the selected scenarios in order.

use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Context, ensure};
use cluster::Cluster;
use hdrhistogram::Histogram;
use load::arrivals::Phases;
use load::clients::Measured;
use taskstore_api::Endpoints;
use uuid::Uuid;

use crate::report::{Report, print_header};
use crate::workload::{Kind, Workload};
use crate::{ExistingStore, Options, PrintLine, Protocol, Scenario, disk, store, usage};

mod arrivals;
mod backlog;
mod backup;
mod depth;
mod standby;
mod steady;
mod volume;

/// Clients that create tasks during a snapshot or a failover.
const BACKGROUND_CLIENTS: usize = 16;
/// Tasks in each snapshot, in addition to those of the running creates.
const SNAPSHOT_TASKS: usize = 50_000;
const SNAPSHOT_PAYLOAD_BYTES: usize = 1 << 10;
/// Lets the clients connect before an event.
const WARM_UP: Duration = Duration::from_secs(1);

struct Runner {
    options: Options,
    /// `None` for an existing store.
    store: Option<Cluster>,
    existing: Option<ExistingStore>,
    print: PrintLine,
    protocol: Protocol,
}

pub async fn run(
    options: Options,
    existing: Option<ExistingStore>,
    print: PrintLine,
) -> anyhow::Result<()> {
    ensure!(
        options.batch > 0 && options.seconds > 0,
        "--batch and --seconds must be greater than 0"
    );
    ensure!(
        !options.clients.contains(&0),
        "--clients must be greater than 0"
    );
    let store = match existing {
        Some(_) => None,
        None => Some(start_store(&options).await?),
    };
    let scenarios = options.scenarios.clone();
    if !options.json && !scenarios.iter().all(|it| it.needs_fresh_store()) {
        print_header(print);
    }
    let mut runner = Runner {
        options,
        store,
        existing,
        print,
        protocol: Protocol::Grpc,
    };
    let mut last = None;
    for scenario in scenarios {
        if runner.existing.is_some() && scenario.needs_local_cluster() {
            eprintln!("skipping {scenario:?}: it cannot run against an existing store");
            continue;
        }
        for protocol in runner.options.protocols.clone() {
            if last.is_some_and(|last: Scenario| {
                last.needs_fresh_store() || scenario.needs_fresh_store()
            }) {
                runner.replace_store().await?;
            }
            last = Some(scenario);
            runner.protocol = protocol;
            runner.scenario(scenario).await?;
        }
    }
    Ok(())
}

async fn start_store(options: &Options) -> anyhow::Result<Cluster> {
    let binary = std::env::current_exe().context("cannot find the current executable")?;
    let mut store = store::without_members(&binary, &options.dir)?;
    let log = options.log_budget_bytes;
    store.arguments = Vec::from_iter(log.map(|bytes| format!("--log-budget-bytes={bytes}")));
    let mut store = store::start_founders(store, options.members, options.rbac).await?;
    if options.keep {
        store.dir.disable_cleanup(true);
        eprintln!("keeping {}", store.dir.path().display());
    }
    Ok(store)
}

impl Runner {
    /// A directory on the members' disk.
    fn dir(&self) -> &Path {
        let store = self.store.as_ref();
        store.map_or(&self.options.dir, |it| it.dir.path())
    }

    async fn scenario(&mut self, scenario: Scenario) -> anyhow::Result<()> {
        match scenario {
            Scenario::Create => self.creates().await,
            Scenario::Cycle => self.cycles("cycle", 1).await,
            Scenario::Batch => self.cycles("cycle-batch", self.options.batch).await,
            Scenario::Snapshot => self.snapshot().await,
            Scenario::LeaderKill => self.leader_kill().await,
            Scenario::Volume => self.volume().await,
            Scenario::Backlog => self.backlog().await,
            Scenario::Depth => self.depth().await,
            Scenario::Steady => self.steady().await,
            Scenario::Backup => self.backup().await,
            Scenario::Standby => self.standby().await,
            Scenario::Split => self.split().await,
            Scenario::Arrivals => self.arrivals(Phases::All).await,
            Scenario::Growth => self.arrivals(Phases::GrowthOnly).await,
        }
    }

    async fn replace_store(&mut self) -> anyhow::Result<()> {
        if self.store.take().is_some() {
            self.store = Some(start_store(&self.options).await?);
        }
        Ok(())
    }

    /// Returns one rotation of the endpoints per member, to spread clients as a Service does.
    async fn rotated_endpoints(&self) -> anyhow::Result<Vec<Endpoints>> {
        let endpoints = match &self.existing {
            Some(existing) => existing.endpoints.clone(),
            None => {
                self.store
                    .as_ref()
                    .context("no store")?
                    .leader_first()
                    .await?
            }
        };
        let rotated = |by: usize| {
            let mut rotated = endpoints.clone();
            rotated.addresses.rotate_left(by);
            rotated
        };
        Ok((0..endpoints.addresses.len()).map(rotated).collect())
    }

    async fn load(&self, kind: Kind, clients: usize, batch: usize) -> anyhow::Result<Workload> {
        let store = self.store.as_ref();
        Ok(Workload {
            kind,
            protocol: self.protocol,
            queue: format!("q-{}", Uuid::new_v4().simple()),
            clients,
            batch,
            payload_bytes: self.options.payload_bytes,
            endpoints: self.rotated_endpoints().await?,
            token_file: match store {
                Some(store) => self.options.rbac.then(|| store::token_file(store)),
                None => self.existing.as_ref().and_then(|it| it.token_file.clone()),
            },
            is_shared: self.options.shared_client,
            processes: store.map_or(Vec::new(), Cluster::pids),
        })
    }

    /// Resets peak memory and returns the disk's current fdatasync rate.
    fn begin_scenario(&self) -> anyhow::Result<f64> {
        if let Some(store) = &self.store {
            usage::reset_peak_memory(store);
        }
        let bytes = self.options.payload_bytes;
        Ok(disk::fdatasync_per_second(self.dir(), bytes)?)
    }

    async fn creates(&self) -> anyhow::Result<()> {
        let whole = self.load(Kind::Create, 1, 1).await?;
        let targets: &[(&str, usize)] = match &self.store {
            Some(_) => &[("create@leader", 0), ("create@follower", 1)],
            None => &[("create", 0)],
        };
        for (workload, index) in targets.iter().take(whole.endpoints.len()) {
            let mut load = whole.clone();
            load.endpoints = vec![load.endpoints.swap_remove(*index)];
            self.measure(workload, load).await?;
        }
        Ok(())
    }

    async fn cycles(&self, workload: &str, batch: usize) -> anyhow::Result<()> {
        let kind = match self.options.pipeline {
            true => Kind::PipelinedCycle,
            false => Kind::Cycle,
        };
        for clients in &self.options.clients {
            self.measure(workload, self.load(kind, *clients, batch).await?)
                .await?;
        }
        Ok(())
    }

    async fn measure(&self, workload: &str, load: Workload) -> anyhow::Result<()> {
        let fdatasync = self.begin_scenario()?;
        let measured = load
            .run_for(Duration::from_secs(self.options.seconds))
            .await?;
        let report = self.report(workload, &load, &measured, fdatasync);
        report.print_row(self.options.json, &measured)
    }

    /// Measures creates while the leader takes back-to-back snapshots of a large backlog.
    async fn snapshot(&self) -> anyhow::Result<()> {
        let Some(store) = &self.store else {
            return Ok(());
        };
        let fdatasync = self.begin_scenario()?;
        let load = self.load(Kind::Create, BACKGROUND_CLIENTS, 1).await?;
        let backlog = Workload {
            queue: format!("held-{}", Uuid::new_v4().simple()),
            payload_bytes: SNAPSHOT_PAYLOAD_BYTES,
            ..load.clone()
        };
        backlog.fill(SNAPSHOT_TASKS).await?;
        let (mut measured, spans) = self.creates_during_snapshots(store, &load).await?;
        // Only creates during a snapshot count here.
        measured.latency_us = during(&measured, &spans)?;
        let mut report = self.report("snapshot", &load, &measured, fdatasync);
        report.add("snapshots", spans.len());
        report.print_row(self.options.json, &measured)
    }

    /// Creates tasks during back-to-back snapshots. Also returns the time span of each snapshot.
    async fn creates_during_snapshots(
        &self,
        store: &Cluster,
        load: &Workload,
    ) -> anyhow::Result<(Measured, Vec<Span>)> {
        let until = Instant::now() + WARM_UP + Duration::from_secs(self.options.seconds);
        let snapshots = async {
            let mut spans = Vec::new();
            while Instant::now() < until {
                let from = Instant::now();
                store.snapshot(store.leader().await?).await?;
                spans.push((from, Instant::now()));
            }
            Ok(spans)
        };
        let (measured, spans, _) = load.run_around(WARM_UP, snapshots).await?;
        Ok((measured, spans))
    }

    async fn leader_kill(&mut self) -> anyhow::Result<()> {
        let fdatasync = self.begin_scenario()?;
        let load = self.load(Kind::Create, BACKGROUND_CLIENTS, 1).await?;
        let Some(store) = &mut self.store else {
            return Ok(());
        };
        let (before, after) = (Duration::from_secs(2), Duration::from_secs(5));
        let kill = async {
            let killed = store.leader().await?;
            store.kill(killed);
            tokio::time::sleep(after).await;
            Ok(killed)
        };
        let (measured, killed, from) = load.run_around(before, kill).await?;
        store.start(killed)?;
        store.until_ready(killed).await?;
        let mut report = self.report("leader-kill", &load, &measured, fdatasync);
        // The longest time without an acknowledged create.
        let gap = measured.longest_gap(from);
        report.add("write_gap_ms", gap.as_secs_f64() * 1_000.0);
        report.print_row(self.options.json, &measured)
    }

    fn report(
        &self,
        workload: &str,
        load: &Workload,
        measured: &Measured,
        fdatasync: f64,
    ) -> Report {
        let (options, store) = (&self.options, self.store.as_ref());
        let members = store.map_or(load.endpoints[0].addresses.len(), |it| it.members.len());
        let resident_bytes_max = store.map_or(0, usage::resident_bytes_max);
        let mut report = Report::new(workload, self.print);
        report.add("protocol", self.protocol);
        report.add("members", members);
        report.add("clients", load.clients);
        report.add("batch", load.batch);
        report.add("payload_bytes", options.payload_bytes);
        report.add("cycles_per_second", measured.per_second());
        report.add("create_p50_ms", ms(&measured.latency_us, 50.0));
        report.add("create_p99_ms", ms(&measured.latency_us, 99.0));
        report.add("errors", measured.errors);
        // Total for all members; 0 for an existing store.
        report.add("processor_ms_per_1000", measured.cpu_ms_per_1000());
        report.add("fdatasync_per_second", fdatasync);
        // Peak of any member; 0 for an existing store.
        report.add("resident_bytes_max", resident_bytes_max);
        report
    }
}

type Span = (Instant, Instant);

/// Returns the latencies of the creates that overlap one of these spans, in microseconds.
fn during(measured: &Measured, spans: &[Span]) -> anyhow::Result<Histogram<u64>> {
    let mut during = Histogram::<u64>::new(3)?;
    for (at, took) in &measured.steps {
        let overlaps = |(from, to): &Span| *at >= *from && *at - *took <= *to;
        if spans.iter().any(overlaps) {
            during.record(took.as_micros() as u64)?;
        }
    }
    Ok(during)
}

fn ms(us: &Histogram<u64>, percentile: f64) -> f64 {
    us.value_at_percentile(percentile) as f64 / 1_000.0
}
