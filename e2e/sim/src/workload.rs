//! Producers, workers and record users, which call a store through the real Rust client and record what it returns.

mod calls;
mod counters;
mod locks;
mod orders;
mod registers;
mod schedules;
mod transactions;
mod unique_tasks;
mod watches;
mod workflows;

use std::collections::BTreeMap;
use std::time::Duration;

use clap::ValueEnum;
use futures::future::{OptionFuture, join_all};
use sim_os::now;
use taskstore_api::{CallError, TaskStoreClient, v1};
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;

use crate::checks::Invariant;
use crate::checks::history::{Call, Response};
use crate::pick;
use crate::promises::errors::{self, DEFAULT_DEADLINE};
use crate::run::{fail, history};
use crate::timeline::{Milestone, reach};

pub const NAMESPACES: &[&str] = &["billing", "mail"];
pub const QUEUES: [&str; 2] = ["plain", "fifo"];
const LEASE_SECONDS: [u64; 3] = [2, 10, 60];
const PROGRESS_MS_MAX: u64 = 4_000;

/// What clients do besides plain tasks and records.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Workload {
    Counters,
    Locks,
    Schedules,
    Transactions,
    UniqueTasks,
    Watches,
    Workflows,
}

/// What a seed chooses about the load.
#[derive(Debug, Clone, Copy)]
pub struct Profile {
    /// The longest pause of a producer or record user between two calls.
    pause_ms_max: u64,
    payload_bytes_max: usize,
    /// Unlike creates, progress reports are not throttled when the log is nearly full.
    reports_progress: bool,
    has_idle_periods: bool,
    duplicates_requests: bool,
    /// More would slow a run down, and crowd each other out of a small budget.
    workloads: [Workload; 3],
}

impl Profile {
    pub fn random() -> Profile {
        let mut workloads = Workload::value_variants().to_vec();
        fastrand::shuffle(&mut workloads);
        Profile {
            workloads: std::array::from_fn(|at| workloads[at]),
            pause_ms_max: pick(&[600, 3_000, 3_000, 8_000]),
            payload_bytes_max: pick(&[64, 8 << 10]),
            reports_progress: fastrand::u8(..3) == 0,
            has_idle_periods: fastrand::u8(..4) == 0,
            duplicates_requests: fastrand::u8(..4) == 0,
        }
    }
}

/// The calls of one client process in one namespace.
#[derive(Clone)]
pub struct Client {
    pub client: TaskStoreClient,
    pub name: String,
    pub store: &'static str,
    pub namespace: &'static str,
    pub profile: Profile,
    /// Then nothing more is created, and workers complete their tasks at once.
    pub finishing: CancellationToken,
}

impl Client {
    pub async fn run(self) {
        let key = (self.store, self.namespace);
        while let Err(error) = self.configure_queues().await {
            // If a restore lost the settings, tasks of earlier clients can block them until a worker runs.
            let is_blocked = matches!(error.reason(), "WRONG_STATE" | "QUEUE_FULL");
            if is_blocked && history().configured_in.contains_key(&key) {
                break;
            }
            sleep(Duration::from_secs(1)).await;
        }
        let incarnation = self.client.incarnation();
        history().configured_in.entry(key).or_insert(incarnation);
        let workloads = self.profile.workloads;
        let others = join_all(workloads.map(|it| self.repeat(it)));
        let watch =
            OptionFuture::from(workloads.contains(&Workload::Watches).then(|| self.watch()));
        let new_work = async { tokio::join!(self.produce(), self.use_records(), others, watch) };
        tokio::join!(self.finishing.run_until_cancelled(new_work), self.work());
    }

    /// Each round has a name of its own, and may end at any error.
    async fn repeat(&self, workload: Workload) {
        for number in 0..i32::MAX {
            self.pause().await;
            let name = &format!("{}-{workload:?}-{number}", self.name);
            let _ = match workload {
                Workload::Counters => self.count(name).await,
                Workload::Locks => self.hold_lock(name).await,
                Workload::Schedules => self.follow_schedule().await,
                Workload::Transactions => self.process_order(name).await,
                Workload::UniqueTasks => self.create_unique(name).await,
                Workload::Watches => self.change_watched(name).await,
                Workload::Workflows if number % 2 == 1 => self.fulfil_order(name).await,
                Workload::Workflows => self.run_workflow(name).await,
            };
        }
    }

    /// No task may be dead-lettered, so that every one ends up completed.
    async fn configure_queues(&self) -> Result<(), CallError> {
        for queue in QUEUES {
            let rules = Some(v1::QueueSettings {
                max_attempts: 1_000,
                max_lease_expirations: 1_000,
                backoff_initial_ms: 100,
                backoff_max_ms: 1_000,
                ordered: queue == "fifo",
                ..Default::default()
            });
            let (namespace, queue) = (self.namespace.into(), queue.into());
            let request = v1::SetQueueRequest {
                namespace,
                queue,
                settings: rules,
            };
            self.client.call(request).await?;
        }
        Ok(())
    }

    async fn pause(&self) {
        let is_idle = self.profile.has_idle_periods && now().as_secs() % 120 >= 70;
        let idle = Duration::from_secs(u64::from(is_idle) * (120 - now().as_secs() % 120));
        sleep(idle + Duration::from_millis(fastrand::u64(..self.profile.pause_ms_max))).await
    }

    /// May send a copy of an idempotent request and abandon it, as a proxy does that hedges or retries.
    fn duplicate<F: Future + Send + 'static>(&self, send: impl FnOnce(TaskStoreClient) -> F) {
        if !self.profile.duplicates_requests || self.finishing.is_cancelled() || fastrand::bool() {
            return;
        }
        let some_time = || Duration::from_millis(fastrand::u64(..pick(&[5, 20, 500])));
        let (delay, limit, copy) = (some_time(), some_time(), send(self.client.clone()));
        tokio::spawn(async move {
            sleep(delay).await;
            let _ = timeout(limit, copy).await;
        });
    }

    fn record(&self, sent: Duration, revision: u64, result: Response) {
        sim_os::note(revision);
        history().calls.push(Call {
            store: self.store,
            namespace: self.namespace,
            sent,
            returned: now(),
            revision,
            result,
        });
    }

    async fn produce(&self) {
        for number in 0..i32::MAX {
            self.pause().await;
            let (id, is_ordered) = (format!("{}-{number}", self.name), fastrand::u8(..4) == 0);
            let group = if is_ordered {
                self.name.clone()
            } else {
                String::new()
            };
            let copies = 1 + fastrand::usize(..self.profile.payload_bytes_max) / id.len();
            let request = v1::CreateRequest {
                namespace: self.namespace.into(),
                queue: QUEUES[usize::from(is_ordered)].into(),
                task: Some(v1::NewTask {
                    id: id.clone(),
                    payload: id.repeat(copies).into(),
                    group: group.clone(),
                    ..Default::default()
                }),
            };
            let sent = now();
            match errors::create(&self.client, request, DEFAULT_DEADLINE).await {
                Ok(created) => self.record(sent, created.revision, Response::Created { id, group }),
                Err(error) if error.reason() == "QUEUE_FULL" => {
                    let is_quota = error.facts.contains(&("cause".into(), "quota".into()));
                    reach(match is_quota {
                        true => Milestone::RejectedByQuota,
                        false => Milestone::RejectedByBudget,
                    });
                }
                Err(_) => {}
            }
        }
    }

    async fn work(&self) {
        loop {
            let lease = Duration::from_secs(pick(&LEASE_SECONDS));
            let request = v1::ClaimRequest {
                namespace: self.namespace.into(),
                queues: QUEUES.map(String::from).into(),
                max_tasks: fastrand::u32(1..=4),
                wait_ms: pick(&[0, 1_000, 5_000, 60_000]),
                lease_ms: lease.as_millis() as u64,
                claim_id: format!("{:x}", fastrand::u128(..)),
                ..Default::default()
            };
            let (sent, copy) = (now(), request.clone());
            self.duplicate(|client| async move { client.claim(copy).await });
            let Ok(claimed) = self.client.claim(request).await else {
                sleep(Duration::from_secs(1)).await;
                continue;
            };
            for claimed in claimed.tasks {
                let (task, token) = (claimed.task.unwrap_or_default(), claimed.lease_token);
                let mut copies = task.payload.chunks(task.id.len());
                if task.payload.is_empty() || copies.any(|copy| copy != task.id.as_bytes()) {
                    fail(Invariant::Durability.broken(format!("{} has a wrong payload", task.id)));
                }
                let id = task.id.clone();
                (history().creation_times.entry(id.clone()).or_default()).insert(task.created_ms);
                self.record(sent, task.revision, Response::Claimed { id, token, lease });
                tokio::spawn(self.clone().handle(task.id, token, lease));
            }
            // Lets tasks accumulate, so that some claims find them without waiting.
            self.finishing.run_until_cancelled(self.pause()).await;
        }
    }

    /// Most handlers are quick. Some take most of their lease, and some outlast it.
    async fn handle(self, id: String, token: u64, lease: Duration) {
        let runs_for = match fastrand::u8(..4) {
            0 => lease.mul_f64(1.2 * fastrand::f64()),
            _ => Duration::from_millis(fastrand::u64(..200)),
        };
        let lease = Some(v1::Lease {
            namespace: self.namespace.into(),
            id: id.clone(),
            lease_token: token,
            key: String::new(),
        });
        let work = timeout(runs_for, self.report_progress(&lease));
        self.finishing.run_until_cancelled(work).await;
        let sent = now();
        history().settles_sent.insert((id.clone(), token), sent);
        let result = token.to_string().into();
        let request = v1::CompleteRequest { lease, result };
        let copy = request.clone();
        self.duplicate(|client| async move { client.call(copy).await });
        if let Ok(settled) = self.client.call(request).await {
            self.record(sent, settled.revision, Response::Completed { id, token });
        }
    }

    /// Never returns.
    async fn report_progress(&self, lease: &Option<v1::Lease>) {
        if !self.profile.reports_progress {
            return std::future::pending().await;
        }
        loop {
            sleep(Duration::from_millis(fastrand::u64(..PROGRESS_MS_MAX))).await;
            let request = v1::ExtendRequest {
                lease: lease.clone(),
                lease_ms: 0,
                progress: "p".repeat(fastrand::usize(..=limits::EXTEND_PROGRESS_BYTES_MAX)),
            };
            let _ = self.client.call(request).await;
        }
    }

    /// Returns whether the store has committed a write. This one needs no space, and is not throttled.
    pub async fn extend_unknown_lease(&self, progress_bytes: usize) -> bool {
        let request = v1::ExtendRequest {
            lease: Some(v1::Lease {
                namespace: self.namespace.into(),
                id: "unknown".into(),
                lease_token: 1,
                key: String::new(),
            }),
            lease_ms: 0,
            progress: "p".repeat(progress_bytes),
        };
        let result = self.client.call(request).await;
        result.is_err_and(|error| error.is_lease_lost())
    }

    /// Writes a log's worth of entries, or fewer if the store stops accepting them.
    pub async fn fill_log(&self) {
        // A single writer takes so long that a leader with stalled snapshots transfers its leadership first.
        const WRITERS: usize = 8;
        let bytes = limits::EXTEND_PROGRESS_BYTES_MAX;
        let write = async |_| {
            for _ in 0..limits::LOG_BUDGET_BYTES_MIN as usize / bytes / WRITERS {
                let written = timeout(Duration::from_secs(2), self.extend_unknown_lease(bytes));
                if written.await != Ok(true) {
                    return;
                }
            }
        };
        join_all((0..WRITERS).map(write)).await;
    }

    pub async fn tasks(&self) -> Result<BTreeMap<String, v1::Task>, CallError> {
        let mut tasks = BTreeMap::new();
        for queue in QUEUES {
            let request = v1::ListRequest {
                namespace: self.namespace.into(),
                queue: queue.into(),
                page_size: 1_000,
                view: v1::View::Full.into(),
                ..Default::default()
            };
            let by_id = |task: v1::Task| (task.id.clone(), task);
            let add = |page: v1::ListResponse| tasks.extend(page.tasks.into_iter().map(by_id));
            self.client.pages(request, add).await?;
        }
        Ok(tasks)
    }
}
