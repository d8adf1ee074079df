//! Create latency at a fixed rate, while the store writes, removes and copies large files.

use std::time::Duration;

use anyhow::Result;
use cluster::{Bucket, Cluster, member_id};
use load::arrivals::{self, PRODUCERS, Phases, Server};
use load::backlog::{BATCH, CLIENTS, PAYLOAD_BYTES};
use load::clients::Client;

use super::Runner;
use crate::report::Report;
use crate::workload::{Kind, Workload};

impl Runner {
    pub(super) async fn arrivals(&mut self, phases: Phases) -> Result<()> {
        let mut creates = self.load(Kind::Create, PRODUCERS, 1).await?;
        creates.payload_bytes = PAYLOAD_BYTES;
        let dir = self.dir().to_owned();
        let bucket = Bucket::new_in(self.options.bucket_dir.as_deref().unwrap_or(&dir))?;
        let Some(store) = &mut self.store else {
            return Ok(());
        };
        let mut server = Members {
            store,
            creates,
            bucket,
        };
        let time = Duration::from_secs(self.options.seconds);
        let phases = arrivals::measure(&mut server, phases, time, &dir).await?;
        let mut report = Report::new("arrivals", self.print);
        report.add("phases", phases);
        report.print_metrics(self.options.json);
        Ok(())
    }
}

struct Members<'a> {
    store: &'a mut Cluster,
    creates: Workload,
    bucket: Bucket,
}

impl<'a> Server for Members<'a> {
    async fn producers(&self) -> Result<Vec<impl Client + use<'a>>> {
        self.creates.bench_clients()
    }

    async fn workers(&self) -> Result<Vec<impl Client + use<'a>>> {
        let claims = Workload {
            kind: Kind::Claim,
            clients: CLIENTS,
            batch: BATCH,
            ..self.creates.clone()
        };
        claims.bench_clients()
    }

    async fn back_up(&mut self) -> Result<()> {
        let leader = self.store.leader().await?;
        let backup = self.bucket.backup("arrivals");
        self.store.back_up(leader, backup).await.map(drop)
    }

    async fn add_follower(&mut self) -> Result<()> {
        let store = &mut *self.store;
        let leader = store.leader().await?;
        let learner = store.add(member_id(1, 4))?;
        store.format(learner).await?;
        store.add_learners(leader, &[learner]).await?;
        store.until_ready(learner).await.map(drop)
    }
}
