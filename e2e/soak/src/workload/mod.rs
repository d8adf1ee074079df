//! The mixed workload. Each part is paced, checks its own results, and keeps a bounded amount of data in the store.

pub mod features;
mod queue;
pub mod records;
mod schedules;
mod streams;

use std::time::Duration;

use anyhow::{Context, Result};
use futures::FutureExt;
use futures::future::LocalBoxFuture;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

use crate::journal::Journal;
use crate::store::Store;

#[derive(Clone, Copy)]
pub struct Workload<'a> {
    pub store: &'a Store,
    pub journal: &'a Journal,
    pub stop: &'a CancellationToken,
}

impl<'a> Workload<'a> {
    /// Each part runs until the workload is stopped, and then finishes its checks.
    pub fn parts(self) -> Vec<LocalBoxFuture<'a, Result<()>>> {
        vec![
            named("small tasks", streams::run(self, &streams::SMALL)),
            named("FIFO tasks", streams::run(self, &streams::FIFO)),
            named("large tasks", streams::run(self, &streams::LARGE)),
            named("task features", features::run(self)),
            named("schedules", schedules::run(self)),
            named("transactions", records::transactions(self)),
            named("watch", records::watch(self)),
            named("locks", records::locks(self)),
        ]
    }

    /// Sleeps, and returns whether the workload goes on.
    pub async fn rest(self, time: Duration) -> bool {
        self.stop.run_until_cancelled(sleep(time)).await.is_some()
    }
}

fn named<'a>(
    name: &'static str,
    part: impl Future<Output = Result<()>> + 'a,
) -> LocalBoxFuture<'a, Result<()>> {
    part.map(move |ended| ended.context(name)).boxed_local()
}

fn now_ms() -> u64 {
    jiff::Timestamp::now().as_millisecond().unsigned_abs()
}
