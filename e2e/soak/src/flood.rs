//! The overload fault: runs the overload workloads in turn, each in a namespace with a quota, and deletes their data.

use std::path::PathBuf;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use futures::future::{LocalBoxFuture, try_join_all};
use overload::tenant::{DEADLINE, Tenant};
use overload::{connections, workloads};
use taskstore_api::v1;
use tokio::time::timeout;

use crate::journal::{Counter, Journal};
use crate::members::Cluster;
use crate::wait::eventually;

const MEMORY_QUOTA_BYTES: u64 = 4 << 20;
const STORAGE_QUOTA_BYTES: u64 = 32 << 20;
const CONCURRENT_DELETES: u32 = 100;

type Load = fn(&Tenant) -> LocalBoxFuture<'_, ()>;

/// The quickest come first, because a short run gets only that far.
#[rustfmt::skip]
const LOADS: [(&str, Load); 14] = [
    ("long-texts",       |it| Box::pin(workloads::longest_texts(it))),
    ("cancelled-calls",  |it| Box::pin(connections::expired_calls(it))),
    ("schedules",        |it| Box::pin(workloads::schedules(it))),
    ("small-tasks",      |it| Box::pin(workloads::small_tasks(it))),
    ("records",          |it| Box::pin(workloads::records(it))),
    ("queues",           |it| Box::pin(workloads::queues(it))),
    ("celery-results",   |it| Box::pin(workloads::celery_results(it))),
    ("payloads",         |it| Box::pin(workloads::producers(it, 16))),
    ("unread-responses", |it| Box::pin(connections::unread_responses(it, it))),
    ("single-leases",    |it| Box::pin(workloads::single_leases(it))),
    ("failures",         |it| Box::pin(workloads::failures(it))),
    ("progress",         |it| Box::pin(workloads::progress(it))),
    ("large-json",       |it| Box::pin(workloads::large_json(it))),
    ("stalled-streams",  |it| Box::pin(connections::stalled_streams(it, it))),
];

/// Each workload has the namespace of its name.
pub fn namespaces() -> impl Iterator<Item = String> {
    LOADS.into_iter().map(|(name, _)| name.into())
}

pub struct Flood<'a> {
    pub token_file: PathBuf,
    pub journal: &'a Journal,
}

impl Flood<'_> {
    /// Starts workloads until the time is up or each has run. The next call continues with the one that follows.
    pub async fn run(&self, cluster: &Cluster, time: Duration) -> Result<()> {
        set_quotas(cluster).await?;
        let began = Instant::now();
        let done = self.journal.history.borrow().count(Counter::Floods) as usize;
        let next = LOADS.iter().cycle().skip(done).take(LOADS.len());
        for (name, load) in next.take_while(|_| began.elapsed() < time) {
            self.journal.say(&format!("  {name}"));
            let tenant = Tenant::new(name, cluster.endpoints());
            let mut tenant = tenant.with_token_file(self.token_file.clone());
            // The load may cause an election.
            tenant.is_disturbed = true;
            let flood = async {
                load(&tenant).await;
                delete_all(&tenant).await
            };
            let ended = timeout(2 * DEADLINE, flood).await;
            ended.context(*name)?.context(*name)?;
            self.journal.count(Counter::Floods, 1);
            if let Some(message) = tenant.ledger.take().rejection {
                let is_quota = message.contains(" quota of ");
                ensure!(is_quota, "the quota was ignored: {message}");
                self.journal.count(Counter::QuotasReached, 1);
            }
        }
        Ok(())
    }
}

async fn set_quotas(cluster: &Cluster) -> Result<()> {
    let set = async || {
        let quotas = vec![v1::Quota {
            namespaces: namespaces().collect(),
            memory_bytes: MEMORY_QUOTA_BYTES,
            storage_bytes: STORAGE_QUOTA_BYTES,
        }];
        let mut leader = cluster.local.admin(cluster.local.leader().await?).await?;
        leader.set_quotas(v1::SetQuotasRequest { quotas }).await?;
        Ok(())
    };
    eventually("the quotas to be set", set).await
}

/// Includes finished tasks, whose retention would look like a leak.
async fn delete_all(tenant: &Tenant) -> Result<()> {
    let client = &tenant.client;
    let schedules = tenant.ledger.borrow().schedules.clone();
    let delete = |name| {
        let namespace = tenant.namespace.clone();
        client.call(v1::DeleteScheduleRequest { namespace, name })
    };
    try_join_all(schedules.into_iter().map(delete)).await?;
    loop {
        let list = v1::ListQueuesRequest {
            namespace: tenant.namespace.clone(),
            page_size: CONCURRENT_DELETES,
            ..Default::default()
        };
        let queues = client.call(list).await?.queues;
        if queues.is_empty() {
            break;
        }
        let delete = |listed: v1::ListedQueue| {
            client.call(v1::DeleteQueueRequest {
                namespace: listed.namespace,
                queue: listed.queue,
                with_tasks: true,
                force: true,
            })
        };
        try_join_all(queues.into_iter().map(delete)).await?;
    }
    tenant.delete_records(&tenant.keys("")).await;
    Ok(())
}
