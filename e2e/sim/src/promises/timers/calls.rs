//! The calls that start each kind of timer, and those that see it end.

use std::ops::Range;
use std::time::Duration;

use clap::ValueEnum;
use sim_os::now;
use taskstore_api::v1::{self, TaskState, effect::Effect};
use taskstore_api::{CallError, Records, TaskStoreClient};
use tokio::time::sleep;

use crate::workload::NAMESPACES;

const NAMESPACE: &str = NAMESPACES[0];
const READ_INTERVAL: Duration = Duration::from_millis(400);
/// Longer than any timer but retention.
const LONG_MS: u64 = 60_000;

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum Timer {
    Delay,
    Expiration,
    Backoff,
    RetryAfter,
    Snooze,
    RateLimit,
    GroupPause,
    Lease,
    ExtendedLease,
    Timeout,
    Lock,
    Ttl,
    Retention,
}

impl Timer {
    pub fn is_lease(self) -> bool {
        matches!(self, Timer::Lease | Timer::ExtendedLease | Timer::Lock)
    }

    pub fn is_retry(self) -> bool {
        matches!(self, Timer::Backoff | Timer::RetryAfter)
    }
}

/// The task or record that one timer runs on.
pub struct Subject<'a> {
    client: &'a TaskStoreClient,
    pub timer: Timer,
    /// Also that of the task's queue and group.
    name: String,
}

/// When the call was sent, and when it returned.
async fn span<T>(
    call: impl Future<Output = Result<T, CallError>>,
) -> Result<Range<Duration>, CallError> {
    let sent = now();
    call.await?;
    Ok(sent..now())
}

impl<'a> Subject<'a> {
    pub fn new(client: &'a TaskStoreClient, timer: Timer) -> Subject<'a> {
        let name = format!("{timer:?}-{}", now().as_millis());
        Subject {
            client,
            timer,
            name,
        }
    }

    /// Returns between which times the timer has started.
    pub async fn start(&self, length: Duration) -> Result<Range<Duration>, CallError> {
        let ms = length.as_millis() as u64;
        match self.timer {
            Timer::Delay => span(self.create(|it| it.not_before_ms = host::unix_ms() + ms)).await,
            Timer::Expiration => span(self.create(|it| it.expires_ms = host::unix_ms() + ms)).await,
            Timer::Backoff => {
                // The third failure reaches the maximum, and the fourth would exceed it.
                self.configure(|it| {
                    (it.backoff_initial_ms, it.backoff_max_ms) = (ms.div_ceil(4), ms)
                })
                .await?;
                let mut lease = self.create_and_claim().await?;
                for _ in 0..fastrand::u8(2..=3) {
                    self.fail(lease, Some(0)).await?;
                    lease = self.claim(LONG_MS).await?;
                }
                span(self.fail(lease, None)).await
            }
            Timer::RetryAfter => span(self.fail(self.create_and_claim().await?, Some(ms))).await,
            Timer::Snooze => {
                let release = v1::ReleaseRequest {
                    lease: Some(self.create_and_claim().await?),
                    delay_ms: ms,
                    ..Default::default()
                };
                span(self.client.release(release)).await
            }
            Timer::RateLimit => {
                self.configure(|it| (it.rate_limit, it.rate_period_ms) = (1, ms))
                    .await?;
                let sent = now();
                let lease = self.create_and_claim().await?;
                let started = sent..now();
                self.fail(lease, Some(0)).await.map(|()| started)
            }
            Timer::GroupPause => {
                self.create(|it| it.group.clone_from(&self.name)).await?;
                let pause = v1::PauseGroupRequest {
                    namespace: NAMESPACE.into(),
                    queue: self.name.clone(),
                    group: self.name.clone(),
                    duration_ms: ms,
                };
                span(self.client.pause_group(pause)).await
            }
            Timer::Lease => {
                self.create(|_| ()).await?;
                span(self.claim(ms)).await
            }
            Timer::ExtendedLease => span(self.extend(self.create_and_claim().await?, ms)).await,
            Timer::Timeout => {
                self.create(|it| it.timeout_ms = ms).await?;
                let sent = now();
                let lease = self.claim(LONG_MS).await?;
                let started = sent..now();
                self.extend(lease, LONG_MS).await.map(|()| started)
            }
            Timer::Lock => span(self.lock(ms)).await,
            Timer::Ttl => {
                span(
                    self.records()
                        .write()
                        .put_for(&self.name, &0, length)
                        .try_send(),
                )
                .await
            }
            Timer::Retention => {
                self.configure(|it| it.retention_ms = ms).await?;
                let complete = v1::CompleteRequest {
                    lease: Some(self.create_and_claim().await?),
                    ..Default::default()
                };
                span(self.client.complete(complete)).await
            }
        }
    }

    /// Returns once the timer has ended. It writes nothing before that.
    pub async fn wait(&self) -> Result<(), CallError> {
        let has_left = async |state| Ok(self.state().await? != Some(state));
        match self.timer {
            Timer::Delay
            | Timer::Backoff
            | Timer::RetryAfter
            | Timer::Snooze
            | Timer::RateLimit
            | Timer::GroupPause => self.claim(LONG_MS).await.map(drop),
            Timer::Expiration => poll(|| has_left(TaskState::Available)).await,
            Timer::Lease | Timer::ExtendedLease | Timer::Timeout => {
                poll(|| has_left(TaskState::Running)).await
            }
            Timer::Retention => poll(|| has_left(TaskState::Completed)).await,
            Timer::Lock => self.lock(100).await,
            Timer::Ttl => {
                poll(|| async { Ok(self.records().get::<u8>(&self.name).await?.is_none()) }).await
            }
        }
    }

    /// The task's next timer would wake the store.
    pub async fn clean_up(&self) -> Result<(), CallError> {
        let delete = v1::ActRequest {
            namespace: NAMESPACE.into(),
            ids: vec![self.name.clone()],
            action: v1::Action::Delete.into(),
            ..Default::default()
        };
        self.client.act(delete).await.map(drop)
    }

    async fn configure(
        &self,
        change: impl FnOnce(&mut v1::QueueSettings),
    ) -> Result<(), CallError> {
        let mut request = v1::SetQueueRequest {
            namespace: NAMESPACE.into(),
            queue: self.name.clone(),
            settings: None,
        };
        change(request.settings.get_or_insert_default());
        self.client.call(request).await.map(drop)
    }

    async fn create(&self, change: impl FnOnce(&mut v1::NewTask)) -> Result<(), CallError> {
        let mut task = v1::NewTask {
            id: self.name.clone(),
            ..Default::default()
        };
        change(&mut task);
        let request = v1::CreateRequest {
            namespace: NAMESPACE.into(),
            queue: self.name.clone(),
            task: Some(task),
        };
        self.client.create(request).await.map(drop)
    }

    async fn create_and_claim(&self) -> Result<v1::Lease, CallError> {
        self.create(|_| ()).await?;
        self.claim(LONG_MS).await
    }

    /// Waits until the task is available.
    async fn claim(&self, lease_ms: u64) -> Result<v1::Lease, CallError> {
        let request = v1::ClaimRequest {
            namespace: NAMESPACE.into(),
            queues: vec![self.name.clone()],
            wait_ms: LONG_MS,
            lease_ms,
            ..Default::default()
        };
        loop {
            if let Some(claimed) = self.client.claim(request.clone()).await?.tasks.pop() {
                return Ok(v1::Lease {
                    namespace: NAMESPACE.into(),
                    id: self.name.clone(),
                    lease_token: claimed.lease_token,
                    ..Default::default()
                });
            }
        }
    }

    async fn fail(&self, lease: v1::Lease, retry_after_ms: Option<u64>) -> Result<(), CallError> {
        let request = v1::FailRequest {
            lease: Some(lease),
            retry_after_ms,
            ..Default::default()
        };
        self.client.fail(request).await.map(drop)
    }

    async fn extend(&self, lease: v1::Lease, lease_ms: u64) -> Result<(), CallError> {
        let request = v1::ExtendRequest {
            lease: Some(lease),
            lease_ms,
            ..Default::default()
        };
        self.client.extend(request).await.map(drop)
    }

    /// `None` if the task is gone.
    async fn state(&self) -> Result<Option<TaskState>, CallError> {
        let request = v1::GetRequest {
            namespace: NAMESPACE.into(),
            id: self.name.clone(),
            ..Default::default()
        };
        match self.client.call(request).await {
            Err(error) if error.reason() == "TASK_NOT_FOUND" => Ok(None),
            found => Ok(Some(found?.state())),
        }
    }

    fn records(&self) -> Records {
        Records::new(self.client.clone(), NAMESPACE)
    }

    /// Waits until the lock is free.
    async fn lock(&self, lease_ms: u64) -> Result<(), CallError> {
        let acquire = || {
            let write = self.records().write().effect(Effect::Acquire(v1::Acquire {
                key: self.name.clone(),
                lease_ms,
                ..Default::default()
            }));
            write.wait(Duration::from_millis(LONG_MS)).try_send()
        };
        while !acquire().await?.done {}
        Ok(())
    }
}

async fn poll<F: Future<Output = Result<bool, CallError>>>(
    has_ended: impl Fn() -> F,
) -> Result<(), CallError> {
    while !has_ended().await? {
        sleep(READ_INTERVAL).await;
    }
    Ok(())
}
