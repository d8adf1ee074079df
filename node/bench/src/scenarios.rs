//! Runs the rows of the bench one after another.

use std::path::PathBuf;
use std::time::{Duration, Instant};

use anyhow::ensure;
use hdrhistogram::Histogram;
use load::clients::Measured;
use taskstore_api::Endpoints;
use uuid::Uuid;

use super::load::{Kind, Load};
use super::report::{Figures, print_head};
use super::store::LocalStore;
use super::{BenchArgs, Protocol, Row, disk};

mod backup;
mod steady;
mod volume;

/// Clients that create tasks while a snapshot is cut or the leader is killed.
const BACKGROUND_CLIENTS: usize = 16;
/// Tasks in each snapshot, in addition to those of the running creates.
const SNAPSHOT_TASKS: usize = 50_000;
const SNAPSHOT_PAYLOAD_BYTES: usize = 1 << 10;
/// How long clients work before an event, so that they have connected by then.
const WARM: Duration = Duration::from_secs(1);

struct Suite {
    args: BenchArgs,
    store: Option<LocalStore>,
    dir: PathBuf,
    protocol: Protocol,
}

pub async fn run(args: BenchArgs) -> anyhow::Result<()> {
    ensure!(
        args.batch > 0 && args.seconds > 0,
        "--batch and --seconds must be above 0"
    );
    ensure!(!args.clients.contains(&0), "--clients must be above 0");
    let store = match args.existing {
        true => None,
        false => Some(LocalStore::start(&args).await?),
    };
    let dir = store
        .as_ref()
        .map_or(args.dir.clone(), |store| store.dir().to_owned());
    if !args.json && !args.rows.iter().all(|row| row.wants_own_store()) {
        print_head();
    }
    let rows = args.rows.clone();
    let mut suite = Suite {
        args,
        store,
        dir,
        protocol: Protocol::Grpc,
    };
    let mut last = None;
    for row in rows {
        for protocol in suite.args.protocols.clone() {
            if last.is_some_and(|last: Row| last.wants_own_store() || row.wants_own_store()) {
                suite.start_over().await?;
            }
            last = Some(row);
            suite.protocol = protocol;
            suite.row(row).await?;
        }
    }
    Ok(())
}

impl Suite {
    async fn row(&mut self, row: Row) -> anyhow::Result<()> {
        match row {
            Row::Create => self.creates().await,
            Row::Cycle => self.cycles("cycle", 1).await,
            Row::Batch => self.cycles("cycle-batch", self.args.batch).await,
            Row::Snapshot => self.snapshot().await,
            Row::LeaderKill => self.leader_kill().await,
            Row::Volume => self.volume().await,
            Row::Steady => self.steady().await,
            Row::Backup => self.backup().await,
        }
    }

    /// Replaces a store that a row has filled with a new one.
    async fn start_over(&mut self) -> anyhow::Result<()> {
        if self.store.take().is_some() {
            self.store = Some(LocalStore::start(&self.args).await?);
        }
        Ok(())
    }

    /// Returns lists of endpoints that spread the clients over the members, as a Service does.
    async fn spread(&self) -> anyhow::Result<Vec<Endpoints>> {
        let endpoints = match &self.store {
            Some(store) => store.endpoints().await?,
            None => self.args.store.endpoints()?,
        };
        let turned = |by: usize| {
            let mut turned = endpoints.clone();
            turned.addresses.rotate_left(by);
            turned
        };
        Ok((0..endpoints.addresses.len()).map(turned).collect())
    }

    async fn load(&self, kind: Kind, clients: usize, batch: usize) -> anyhow::Result<Load> {
        let store = self.store.as_ref();
        Ok(Load {
            kind,
            protocol: self.protocol,
            queue: format!("q-{}", Uuid::new_v4().simple()),
            clients,
            batch,
            payload_bytes: self.args.payload_bytes,
            endpoints: self.spread().await?,
            token_file: match store {
                Some(store) => store.has_rules.then(|| store.token_file()),
                None => self.args.store.token_file.clone(),
            },
            is_shared: self.args.shared_client,
            processes: store.map_or(Vec::new(), LocalStore::processes),
        })
    }

    /// Begins a row: measures memory anew, and returns how many fdatasyncs per second the disk can do now.
    fn begin_row(&self) -> anyhow::Result<f64> {
        if let Some(store) = &self.store {
            store.forget_resident_bytes();
        }
        let bytes = self.args.payload_bytes;
        Ok(disk::fdatasync_per_second(&self.dir, bytes)?)
    }

    async fn creates(&self) -> anyhow::Result<()> {
        let whole = self.load(Kind::Create, 1, 1).await?;
        let places: &[(&str, usize)] = match &self.store {
            Some(_) => &[("create@leader", 0), ("create@follower", 1)],
            None => &[("create", 0)],
        };
        for (workload, place) in places {
            let mut load = whole.clone();
            load.endpoints = vec![load.endpoints.swap_remove(*place)];
            self.measure(workload, load).await?;
        }
        Ok(())
    }

    async fn cycles(&self, workload: &str, batch: usize) -> anyhow::Result<()> {
        let kind = match self.args.together {
            true => Kind::CycleTogether,
            false => Kind::Cycle,
        };
        for clients in &self.args.clients {
            self.measure(workload, self.load(kind, *clients, batch).await?)
                .await?;
        }
        Ok(())
    }

    async fn measure(&self, workload: &str, load: Load) -> anyhow::Result<()> {
        let fdatasync = self.begin_row()?;
        let measured = load.run_for(Duration::from_secs(self.args.seconds)).await?;
        let figures = self.figures(workload, &load, &measured, fdatasync);
        figures.print_row(self.args.json, &measured);
        Ok(())
    }

    /// Measures creates while the leader cuts snapshots one after another. Each snapshot has the same large set of
    /// tasks.
    async fn snapshot(&self) -> anyhow::Result<()> {
        let Some(store) = &self.store else {
            return Ok(());
        };
        let fdatasync = self.begin_row()?;
        let load = self.load(Kind::Create, BACKGROUND_CLIENTS, 1).await?;
        let held = Load {
            queue: format!("held-{}", Uuid::new_v4().simple()),
            payload_bytes: SNAPSHOT_PAYLOAD_BYTES,
            ..load.clone()
        };
        held.fill(SNAPSHOT_TASKS).await?;
        let (mut measured, cuts) = self.creates_during_cuts(store, &load).await?;
        // Only creates during a snapshot count here.
        measured.latency_us = during(&measured, &cuts)?;
        let mut figures = self.figures("snapshot", &load, &measured, fdatasync);
        figures.add("snapshots", cuts.len());
        figures.print_row(self.args.json, &measured);
        Ok(())
    }

    /// Lets the leader cut snapshots one after another while tasks are created. Also returns when each cut began
    /// and ended.
    async fn creates_during_cuts(
        &self,
        store: &LocalStore,
        load: &Load,
    ) -> anyhow::Result<(Measured, Vec<Span>)> {
        let until = Instant::now() + WARM + Duration::from_secs(self.args.seconds);
        let cutting = async {
            let mut cuts = Vec::new();
            while Instant::now() < until {
                let from = Instant::now();
                store.snapshot_leader().await?;
                cuts.push((from, Instant::now()));
            }
            Ok(cuts)
        };
        let (measured, cuts, _) = load.run_around(WARM, cutting).await?;
        Ok((measured, cuts))
    }

    async fn leader_kill(&mut self) -> anyhow::Result<()> {
        let fdatasync = self.begin_row()?;
        let load = self.load(Kind::Create, BACKGROUND_CLIENTS, 1).await?;
        let Some(store) = &mut self.store else {
            return Ok(());
        };
        let (before, after) = (Duration::from_secs(2), Duration::from_secs(5));
        let kill = async {
            let killed = store.kill_leader().await?;
            tokio::time::sleep(after).await;
            Ok(killed)
        };
        let (measured, killed, from) = load.run_around(before, kill).await?;
        store.start_again(killed).await?;
        let mut figures = self.figures("leader-kill", &load, &measured, fdatasync);
        // The longest time without an acknowledged create.
        let gap = measured.longest_gap(from);
        figures.add("write_gap_ms", gap.as_secs_f64() * 1_000.0);
        figures.print_row(self.args.json, &measured);
        Ok(())
    }

    fn figures(&self, workload: &str, load: &Load, measured: &Measured, fdatasync: f64) -> Figures {
        let (args, store) = (&self.args, self.store.as_ref());
        let members = store.map_or(args.store.endpoints.len(), LocalStore::members);
        let resident_bytes_max = store.map_or(0, LocalStore::resident_bytes_max);
        let mut figures = Figures::of(workload);
        figures.add("protocol", self.protocol);
        figures.add("members", members);
        figures.add("clients", load.clients);
        figures.add("batch", load.batch);
        figures.add("payload_bytes", args.payload_bytes);
        figures.add("cycles_per_second", measured.per_second());
        figures.add("create_p50_ms", ms(&measured.latency_us, 50.0));
        figures.add("create_p99_ms", ms(&measured.latency_us, 99.0));
        figures.add("errors", measured.errors);
        // The processor time is that of all members together; 0 if the store was not started here.
        figures.add("processor_ms_per_1000", measured.processor_ms_per_1000());
        figures.add("fdatasync_per_second", fdatasync);
        // The most that one member held during the row; 0 if the store was not started here.
        figures.add("resident_bytes_max", resident_bytes_max);
        figures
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
