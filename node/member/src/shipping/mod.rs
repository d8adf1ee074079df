//! Ships the log to a bucket: a new segment every few seconds, or as soon as one is full. Any member can ship, even
//! several at once. The request does not survive a restart.

mod at_stop;
mod departure;
mod gaps;
mod heartbeat;
mod monitor;
mod shipper;
mod source;

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use futures::future::{FutureExt, OptionFuture};
use taskstore_proto::v1::LogShipped;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use tokio_util::task::AbortOnDropHandle;

use self::at_stop::AtStop;
use self::departure::Departure;
use self::shipper::Shipper;
use super::backups::Backups;
use super::running::Running;
use super::shared_client::SharedClient;
use super::target::Target;
use storage::identity::Identity;

#[derive(Debug, Clone)]
pub struct ShippingSpec {
    pub target: Target,
    /// Upload rate limit for the backup that starts a chain; 0 for none. Segments are never limited.
    pub bytes_per_second_max: u64,
    pub has_heartbeat: bool,
    /// How long shipping has been failing on other members.
    pub failing_for: Duration,
}

impl ShippingSpec {
    pub fn unthrottled(target: Target) -> ShippingSpec {
        ShippingSpec {
            target,
            bytes_per_second_max: 0,
            has_heartbeat: false,
            failing_for: Duration::ZERO,
        }
    }

    /// A request that differs in these replaces the job.
    fn settings(&self) -> (&Target, u64, bool) {
        (&self.target, self.bytes_per_second_max, self.has_heartbeat)
    }
}

#[derive(Default)]
pub struct Shipping {
    job: Mutex<Option<Job>>,
    at_stop: Mutex<Option<AtStop>>,
    departures: Mutex<Vec<Departure>>,
    pub client: SharedClient,
}

struct Job {
    spec: ShippingSpec,
    shipped: watch::Receiver<LogShipped>,
    /// The job ends when this is dropped.
    _work: AbortOnDropHandle<()>,
}

impl Shipping {
    /// Starts shipping, or stops it for `None`. Repeating the current request only returns its progress.
    pub fn configure(
        &self,
        running: Arc<Running>,
        backups: &Backups,
        spec: Option<ShippingSpec>,
    ) -> Option<watch::Receiver<LogShipped>> {
        let mut job = self.job();
        if let (Some(job), Some(spec)) = (&*job, &spec)
            && job.spec.settings() == spec.settings()
        {
            return Some(job.shipped.clone());
        }
        *job = None;
        let spec = spec?;
        let (sender, shipped) = watch::channel(LogShipped {
            starting: true,
            ..LogShipped::default()
        });
        let heartbeat = spec.has_heartbeat.then(|| {
            heartbeat::run(
                self.client.clone(),
                running.store_dir.stamp().identity,
                spec.target.clone(),
                sender.clone(),
            )
        });
        let shipper = Shipper::new(running, backups.clone(), spec.clone(), sender);
        let client = self.client.clone();
        let work = async {
            tokio::join!(shipper.run(client), OptionFuture::from(heartbeat));
        };
        *job = Some(Job {
            spec,
            shipped: shipped.clone(),
            _work: AbortOnDropHandle::new(tokio::spawn(work)),
        });
        Some(shipped)
    }

    /// The progress, or `None` if this member is not shipping.
    pub fn shipped(&self) -> Option<LogShipped> {
        self.job().as_ref().map(|job| job.shipped.borrow().clone())
    }

    /// The last index that the bucket is known to have, or 0.
    pub fn shipped_index(&self) -> u64 {
        let last = self.shipped().and_then(|it| it.shipped_to);
        last.map_or(0, |last| last.index)
    }

    pub fn stop(&self) {
        *self.job() = None;
    }

    /// Leaves the destination for `finish`, unless it is at this location.
    pub fn move_to(&self, location: &str) {
        let mut departures = lock(&self.departures);
        departures.retain(|it| it.from != location);
        let left = lock(&self.at_stop).take_if(|it| it.target.destination.location() != location);
        departures.extend(left.map(|left| Departure::start(left, location.into())));
    }

    /// Sets or unsets the destination for `finish`.
    pub fn set_stop_target(&self, target: Option<Target>, identity: &Identity) {
        if let Some(target) = &target {
            self.move_to(&target.destination.location());
        }
        let mut at_stop = lock(&self.at_stop);
        if at_stop.as_ref().map(|it| &it.target) != target.as_ref() {
            *at_stop =
                target.map(|target| AtStop::new(self.client.clone(), target, identity.clone()));
        }
    }

    /// Replaces the job with one that ships until Raft has `ended`. Its deadline starts when the client port is `closed`.
    pub fn finish(
        &self,
        running: Arc<Running>,
        closed: CancellationToken,
        ended: CancellationToken,
    ) -> impl Future<Output = ()> + use<> {
        let (job, identity) = (self.job().take(), running.store_dir.stamp().identity);
        let of_job = || job.map(|job| AtStop::new(self.client.clone(), job.spec.target, identity));
        let at_stop = lock(&self.at_stop).take().or_else(of_job);
        OptionFuture::from(at_stop.map(|it| it.ship(running, closed, ended))).map(drop)
    }

    fn job(&self) -> MutexGuard<'_, Option<Job>> {
        lock(&self.job)
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
