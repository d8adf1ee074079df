//! How much a backlog in one queue slows another.

use std::time::Duration;

use load::backlog::{self, BACKLOG_TASKS, BATCH, CLIENTS, PAYLOAD_BYTES};

use super::Runner;
use crate::report::Report;
use crate::workload::Kind;

impl Runner {
    pub(super) async fn backlog(&self) -> anyhow::Result<()> {
        let mut busy = self.load(Kind::Cycle, CLIENTS, BATCH).await?;
        let mut idle = self.load(Kind::Create, 1, 1).await?;
        (busy.payload_bytes, idle.payload_bytes) = (PAYLOAD_BYTES, PAYLOAD_BYTES);
        let fill = async { idle.fill(BACKLOG_TASKS).await.map(drop) };
        let time = Duration::from_secs(self.options.seconds);
        let result =
            backlog::compare(async || busy.bench_clients(), fill, time, &busy.processes).await?;
        let mut report = Report::new("backlog", self.print);
        report.add("without_backlog", result.without_backlog);
        report.add("with_backlog", result.with_backlog);
        report.print_metrics(self.options.json);
        Ok(())
    }
}
