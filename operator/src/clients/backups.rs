//! Sends long-running backup requests to members. Each runs in the background on its own connection, and its progress
//! triggers a reconcile.
//!
//! A cluster has at most one request of each kind. A new one cancels the previous one, which stops the member's work.
//! Only log shipping continues after the operator disconnects.

use std::any::TypeId;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use crds::TaskStoreBackupStatus;
use crds::predecessor::PREDECESSORS_MAX;
use futures::future::join_all;
use jiff::Timestamp;
use taskstore_wire::admin::{self, ClientTls};
use taskstore_wire::v1;
use tokio::time::Instant;
use tokio_util::task::AbortOnDropHandle;
use tonic::{Code, Status};

use super::calls::{DIAL_TIMEOUT, dial, with_timeout};
use super::report::{predecessor, timestamp};
use super::streams::Target;
use crate::by_cluster::ByCluster;
use crate::clock;
use crate::world::Key;
use crate::world::backups::{
    BackupProgress, Call, DestinationCheck, Failure, Found, PruneResult, Reply, Request, Requests,
    Shipping,
};

/// A member tries each operation on the bucket for up to 30 s.
const CHECK_TIMEOUT: Duration = Duration::from_mins(4);
const LISTING_TIMEOUT: Duration = Duration::from_mins(30);
/// Time limit for opening a stream. A member sends the first message of a stream at once.
const OPEN_TIMEOUT: Duration = Duration::from_secs(20);
/// Minimum time between two updates of `Shipping::to`.
const SHIPPED_EVERY: Duration = Duration::from_mins(1);

pub struct PendingRequest {
    pub client: Arc<BackupClient>,
    pub key: Key,
    pub call: Call,
    pub target: Target,
    pub tls: ClientTls,
}

pub type BackupClient = ByCluster<Tracker>;

#[derive(Default)]
pub struct Tracker {
    known: Requests,
    /// Running requests, by the type of their result. Dropping the task cancels the request.
    tasks: BTreeMap<TypeId, AbortOnDropHandle<()>>,
    /// Since when the log should have been shipped but, according to the members' reports, was not.
    unshipped_since: Option<Instant>,
}

impl Tracker {
    fn track_shipping(&mut self, now: Instant) {
        let tracked = self.known.shipping.as_ref();
        let behind = tracked.map_or(Some(Duration::ZERO), |tracked| match &tracked.reply {
            Reply::Received(progress) if progress.problem.is_empty() && !progress.is_starting => {
                Some(progress.behind)
            }
            Reply::Received(_) | Reply::Pending | Reply::Failed(_) => None,
        });
        match behind {
            Some(Duration::ZERO) => self.unshipped_since = None,
            Some(behind) => self.unshipped_since = now.checked_sub(behind),
            None => _ = self.unshipped_since.get_or_insert(now),
        }
    }
}

type Slot<T> = fn(&mut Requests) -> &mut Option<Request<T>>;

impl BackupClient {
    pub fn known(&self, key: &Key) -> Requests {
        self.with(key, |tracker| tracker.known.clone())
    }

    pub fn unshipped(&self, key: &Key, now: Instant) -> Option<Duration> {
        Some(now.duration_since(self.all().get(key)?.unshipped_since?))
    }
}

impl PendingRequest {
    /// Checks that a member can write, read, list and delete at a destination.
    pub fn check(self, destination: v1::BackupDestination) {
        let slot: Slot<DestinationCheck> = |known| &mut known.check;
        self.send(slot, move |mut client, _| async move {
            let request = v1::CheckDestinationRequest {
                destination: Some(destination),
            };
            let response = with_timeout(CHECK_TIMEOUT, client.check_destination(request)).await?;
            let response = response.into_inner();
            let missing_permission = Some((response.missing, response.reason));
            Ok(DestinationCheck {
                missing_permission: missing_permission.filter(|(missing, _)| !missing.is_empty()),
                incarnation_max: u16::try_from(response.incarnation_max).unwrap_or(u16::MAX),
                at: clock::now(),
            })
        });
    }

    pub fn search(self, request: v1::FindPredecessorsRequest) {
        let slot: Slot<Found> = |known| &mut known.search;
        self.send(slot, move |mut client, _| async move {
            let response = with_timeout(LISTING_TIMEOUT, client.find_predecessors(request)).await;
            let response = response?.into_inner();
            let found = response.predecessors.into_iter().take(PREDECESSORS_MAX);
            Ok(Found {
                predecessors: found.map(predecessor).collect(),
                is_recorded: response.recorded,
            })
        });
    }

    /// If an earlier TaskStoreBackup with this name created the backup, reports [`BackupProgress::Found`].
    pub fn back_up(self, request: v1::BackupRequest) {
        let slot: Slot<BackupProgress> = |known| &mut known.backup;
        self.send(slot, move |mut client, reporter| async move {
            let is_taken = |status: &Status| status.code() == Code::AlreadyExists;
            let mut ended = follow_backup(&mut client, request.clone(), &reporter).await;
            let is_found = ended.as_ref().is_err_and(is_taken);
            if is_found {
                // A request without a UID accepts any backup of this store that has the name.
                let uid = String::new();
                let any = v1::BackupRequest { uid, ..request };
                ended = follow_backup(&mut client, any, &reporter).await;
            }
            match ended {
                Ok(facts) if is_found => Ok(BackupProgress::Found(facts)),
                Ok(facts) => Ok(BackupProgress::Done(facts)),
                Err(status) if is_taken(&status) => {
                    Ok(BackupProgress::NameTaken(status.message().to_owned()))
                }
                Err(status) => Err(status),
            }
        });
    }

    pub fn prune(self, request: v1::PruneBackupsRequest) {
        let slot: Slot<PruneResult> = |known| &mut known.prune;
        self.send(slot, move |mut client, _| async move {
            let response = with_timeout(LISTING_TIMEOUT, client.prune_backups(request)).await?;
            let response = response.into_inner();
            Ok(PruneResult {
                deleted: response.deleted.into_iter().collect(),
                kept: response.kept.into_iter().collect(),
                is_postponed: response.put_off,
            })
        });
    }

    /// Starts log shipping on this member, and stops it on all others that are reachable.
    pub fn ship(self, request: v1::ShipLogRequest, others: Vec<Target>) {
        let slot: Slot<Shipping> = |known| &mut known.shipping;
        let tls = self.tls.clone();
        self.send(slot, move |mut client, reporter| async move {
            end_shipping(&others, &tls, request.destination.clone()).await;
            let stream = with_timeout(OPEN_TIMEOUT, Box::pin(client.ship_log(request))).await?;
            follow_shipping(stream.into_inner(), &reporter).await?;
            let message = "the member stopped shipping the log";
            Err(Status::unavailable(message))
        });
    }

    /// Tells these members where to ship the rest of their log when they stop.
    pub fn ship_at_stop(self, destination: v1::BackupDestination, members: Vec<Target>) {
        let (slot, tls): (Slot<()>, _) = (|known| &mut known.at_stop, self.tls.clone());
        self.send(slot, move |_, _| async move {
            set_stop_destination(&members, &tls, Some(destination)).await
        });
    }

    pub fn stop_shipping(self, others: Vec<Target>) {
        let slot: Slot<Shipping> = |known| &mut known.shipping;
        let (tls, all) = (
            self.tls.clone(),
            [&others[..], std::slice::from_ref(&self.target)].concat(),
        );
        self.client
            .with(&self.key, |tracker| tracker.known.at_stop = None);
        self.send(slot, move |mut client, _| async move {
            end_shipping(&others, &tls, None).await;
            // A member that misses this ships once more.
            let _ = set_stop_destination(&all, &tls, None).await;
            let nowhere = v1::ShipLogRequest::default();
            with_timeout(OPEN_TIMEOUT, client.ship_log(nowhere)).await?;
            Ok(Shipping::default())
        });
    }

    /// Replaces the previous request of this kind. `run` returns the final outcome.
    fn send<T, F>(
        self,
        slot: Slot<T>,
        run: impl FnOnce(admin::Client, Reporter<T>) -> F + Send + 'static,
    ) where
        T: Clone + PartialEq + Send + 'static,
        F: Future<Output = Result<T, Status>> + Send,
    {
        let reporter = Reporter {
            client: self.client.clone(),
            key: self.key.clone(),
            sent_at: clock::now(),
            slot,
        };
        self.client.with(&self.key, |tracker| {
            *slot(&mut tracker.known) = Some(Request {
                call: self.call,
                sent_at: reporter.sent_at,
                reply: Reply::Pending,
            });
            let task = tokio::spawn(async move {
                // A task's memory is kept until the next request, so the large steps are boxed.
                let ended = match Box::pin(dial(&self.target, self.tls)).await {
                    Ok(client) => Box::pin(run(client, reporter.clone())).await,
                    Err(status) => Err(status),
                };
                let failed = |status: Status| Reply::Failed(failure(&status));
                reporter
                    .reply(ended.map_or_else(failed, Reply::Received))
                    .await;
            });
            let task = AbortOnDropHandle::new(task);
            tracker.tasks.insert(TypeId::of::<T>(), task);
            tracker.track_shipping(Instant::now());
        });
    }
}

fn failure(status: &Status) -> Failure {
    use Code::{DataLoss, InvalidArgument, PermissionDenied};
    Failure {
        message: status.message().to_owned(),
        // Retrying cannot fix an invalid request, a missing permission or corrupt data.
        is_final: matches!(status.code(), InvalidArgument | PermissionDenied | DataLoss),
        at: clock::now(),
    }
}

#[derive(Clone)]
struct Reporter<T> {
    client: Arc<BackupClient>,
    key: Key,
    sent_at: Timestamp,
    slot: Slot<T>,
}

impl<T: PartialEq> Reporter<T> {
    async fn reported(&self, progress: T) {
        self.reply(Reply::Received(progress)).await;
    }

    /// Stores the outcome and triggers a reconcile if it changed. Does nothing if the request was superseded.
    async fn reply(&self, reply: Reply<T>) {
        let has_changed = |tracker: &mut Tracker| {
            let tracked = (self.slot)(&mut tracker.known).as_mut();
            let Some(tracked) = tracked.filter(|tracked| tracked.sent_at == self.sent_at) else {
                return false;
            };
            let has_changed = tracked.reply != reply;
            tracked.reply = reply;
            tracker.track_shipping(Instant::now());
            has_changed
        };
        self.client.notify(&self.key, has_changed).await;
    }
}

/// Follows a backup to completion and returns the contents of its manifest.
async fn follow_backup(
    client: &mut admin::Client,
    request: v1::BackupRequest,
    reporter: &Reporter<BackupProgress>,
) -> Result<Box<TaskStoreBackupStatus>, Status> {
    let stream = with_timeout(OPEN_TIMEOUT, client.backup(request)).await?;
    let mut stream = stream.into_inner();
    while let Some(progress) = stream.message().await? {
        match BackupProgress::read(&progress) {
            BackupProgress::Done(facts) => return Ok(facts),
            under_way => reporter.reported(under_way).await,
        }
    }
    let message = "the member stopped writing the backup";
    Err(Status::unavailable(message))
}

/// Best effort: two members that ship at once double the cost but do no harm.
async fn end_shipping(
    members: &[Target],
    tls: &ClientTls,
    moved_to: Option<v1::BackupDestination>,
) {
    let stops = members.iter().map(|member| async {
        let mut client = dial(member, tls.clone()).await?;
        let nowhere = v1::ShipLogRequest {
            moved_to: moved_to.clone(),
            ..Default::default()
        };
        with_timeout(DIAL_TIMEOUT, client.ship_log(nowhere)).await
    });
    join_all(stops).await;
}

/// Tries every member, and returns the first error.
async fn set_stop_destination(
    members: &[Target],
    tls: &ClientTls,
    destination: Option<v1::BackupDestination>,
) -> Result<(), Status> {
    let request = v1::ShipLogAtStopRequest { destination };
    let calls = members.iter().map(|member| async {
        let mut client = dial(member, tls.clone()).await?;
        let response = with_timeout(DIAL_TIMEOUT, client.ship_log_at_stop(request.clone())).await;
        response.map(drop)
    });
    join_all(calls).await.into_iter().collect()
}

/// Reports problems immediately, and progress once a minute.
async fn follow_shipping(
    mut stream: tonic::Streaming<v1::LogShipped>,
    reporter: &Reporter<Shipping>,
) -> Result<(), Status> {
    let mut current = Shipping {
        since: clock::now(),
        ..Shipping::default()
    };
    let mut end = (None, 0);
    let mut next = Instant::now();
    loop {
        tokio::select! {
            message = stream.message() => {
                let Some(message) = message? else { return Ok(()) };
                if let Some(last) = message.shipped_to.filter(|_| !message.finding_gaps) {
                    end = (timestamp(message.wall_time_ms).or(end.0), last.index);
                }
                current = current.then(message, clock::now());
            }
            () = tokio::time::sleep_until(next), if (current.to, current.to_index) != end => {}
        }
        if Instant::now() >= next && (current.to, current.to_index) != end {
            (current.to, current.to_index) = end;
            next = Instant::now() + SHIPPED_EVERY;
        }
        reporter.reported(current.clone()).await;
    }
}

#[cfg(test)]
mod tests {
    use crds::MemberId;

    use super::*;
    use crate::world::backups::Subject;

    #[test]
    fn the_unshipped_time_resets_when_a_member_reports_success() {
        let tracked = |reply| {
            Some(Request {
                call: Call::first(Subject::Permissions("bucket".into()), MemberId(1)),
                sent_at: Timestamp::UNIX_EPOCH,
                reply,
            })
        };
        let problem = |message: &str| {
            Reply::Received(Shipping {
                problem: message.into(),
                ..Shipping::default()
            })
        };
        let starting = Reply::Received(Shipping {
            is_starting: true,
            ..Shipping::default()
        });
        let late = Reply::Received(Shipping {
            behind: Duration::from_mins(2),
            ..Shipping::default()
        });
        let (wake, _news) = tokio::sync::mpsc::channel(1);
        let client = BackupClient::new(wake);
        let rows = [
            (tracked(Reply::Pending), Some(60)),
            (tracked(problem("AccessDenied")), Some(120)),
            (tracked(starting), Some(180)),
            (tracked(problem("")), None),
            (tracked(late), Some(60 + 120)),
            (tracked(problem("")), None),
            (tracked(problem("AccessDenied")), Some(60)),
            (None, None),
        ];
        let (mut now, key) = (Instant::now(), ("shop".into(), "demo".into()));
        for (shipping, seconds) in rows {
            client.with(&key, |tracker| {
                tracker.known.shipping = shipping;
                tracker.track_shipping(now);
            });
            now += Duration::from_mins(1);
            let unshipped = client.unshipped(&key, now);
            assert_eq!(unshipped, seconds.map(Duration::from_secs));
        }
    }
}
