//! Sends long-running backup requests to members. Each runs in the background on its own connection, and its progress
//! triggers a reconcile.
//!
//! A cluster has at most one request of each kind. A new one cancels the previous one, which stops the member's work.
//! Only log shipping continues after the operator disconnects.

use std::any::TypeId;
use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use crds::TaskStoreBackupStatus;
use futures::future::join_all;
use jiff::Timestamp;
use taskstore_api::admin::{self, ClientTls};
use taskstore_api::v1;
use tokio::time::Instant;
use tokio_util::task::AbortOnDropHandle;
use tonic::{Code, Status};

use super::calls::{DIAL_TIMEOUT, dial, within};
use super::report::moment;
use super::streams::Target;
use crate::by_cluster::ByCluster;
use crate::world::Key;
use crate::world::backups::{
    Ask, Failure, Heard, Order, Orders as Known, Pruned, Shipped, Verdict, Writing,
};

/// A member tries each operation on the bucket for up to 30 s.
const CHECK_TIMEOUT: Duration = Duration::from_mins(4);
const PRUNE_TIMEOUT: Duration = Duration::from_mins(30);
/// Time limit for opening a stream. A member sends the first message of a stream at once.
const OPEN_TIMEOUT: Duration = Duration::from_secs(20);
/// Minimum time between two updates of `Shipped::to`.
const SHIPPED_EVERY: Duration = Duration::from_mins(1);

/// A request that is ready to be sent.
pub struct Asked {
    pub orders: Arc<Orders>,
    pub key: Key,
    pub ask: Ask,
    pub target: Target,
    pub tls: ClientTls,
}

pub type Orders = ByCluster<Desk>;

#[derive(Default)]
pub struct Desk {
    known: Known,
    /// Running requests, by the type of their result. Dropping the task cancels the request.
    tasks: HashMap<TypeId, AbortOnDropHandle<()>>,
    /// Since when the log should have been shipped but, according to the members' reports, was not.
    unshipped_since: Option<Instant>,
}

impl Desk {
    fn note_shipping(&mut self, now: Instant) {
        let order = self.known.shipping.as_ref();
        let behind = order.map_or(Some(Duration::ZERO), |order| match &order.heard {
            Heard::News(news) if news.problem.is_empty() && !news.is_starting => Some(news.behind),
            Heard::News(_) | Heard::Nothing | Heard::Failed(_) => None,
        });
        match behind {
            Some(Duration::ZERO) => self.unshipped_since = None,
            Some(behind) => self.unshipped_since = now.checked_sub(behind),
            None => _ = self.unshipped_since.get_or_insert(now),
        }
    }
}

/// Selects the slot for one kind of request.
type Kind<T> = fn(&mut Known) -> &mut Option<Order<T>>;

impl Orders {
    pub fn known(&self, key: &Key) -> Known {
        self.with(key, |desk| desk.known.clone())
    }

    /// Returns for how long the log of a cluster should have been shipped but was not.
    pub fn unshipped(&self, key: &Key, now: Instant) -> Option<Duration> {
        Some(now.duration_since(self.all().get(key)?.unshipped_since?))
    }
}

impl Asked {
    /// Checks that a member can write, read, list and delete at a destination.
    pub fn check(self, destination: v1::BackupDestination) {
        let kind: Kind<Verdict> = |known| &mut known.check;
        self.give(kind, move |mut client, _| async move {
            let request = v1::CheckDestinationRequest {
                destination: Some(destination),
            };
            let answer = within(CHECK_TIMEOUT, client.check_destination(request)).await?;
            let answer = answer.into_inner();
            let lacks = Some((answer.missing, answer.reason));
            Ok(Verdict {
                lacks: lacks.filter(|(missing, _)| !missing.is_empty()),
                incarnation_max: u16::try_from(answer.incarnation_max).unwrap_or(u16::MAX),
                at: Timestamp::now(),
            })
        });
    }

    /// If an earlier TaskStoreBackup with this name created the backup, reports [`BackupProgress::Found`].
    pub fn back_up(self, request: v1::BackupRequest) {
        let kind: Kind<Writing> = |known| &mut known.backup;
        self.give(kind, move |mut client, told| async move {
            let is_taken = |status: &Status| status.code() == Code::AlreadyExists;
            let mut ended = written(&mut client, request.clone(), &told).await;
            let is_found = ended.as_ref().is_err_and(is_taken);
            if is_found {
                // A request without a UID accepts any backup of this store that has the name.
                let uid = String::new();
                let any = v1::BackupRequest { uid, ..request };
                ended = written(&mut client, any, &told).await;
            }
            match ended {
                Ok(facts) if is_found => Ok(Writing::Found(facts)),
                Ok(facts) => Ok(Writing::Done(facts)),
                Err(status) if is_taken(&status) => Ok(Writing::Taken(status.message().to_owned())),
                Err(status) => Err(status),
            }
        });
    }

    pub fn prune(self, request: v1::PruneBackupsRequest) {
        let kind: Kind<Pruned> = |known| &mut known.prune;
        self.give(kind, move |mut client, _| async move {
            let answer = within(PRUNE_TIMEOUT, client.prune_backups(request)).await?;
            let answer = answer.into_inner();
            Ok(Pruned {
                deleted: answer.deleted.into_iter().collect(),
                kept: answer.kept.into_iter().collect(),
                is_put_off: answer.put_off,
            })
        });
    }

    /// Starts log shipping on this member, and stops it on all others that are reachable.
    pub fn ship(self, request: v1::ShipLogRequest, others: Vec<Target>) {
        let kind: Kind<Shipped> = |known| &mut known.shipping;
        let tls = self.tls.clone();
        self.give(kind, move |mut client, told| async move {
            end_shipping(&others, &tls).await;
            let stream = within(OPEN_TIMEOUT, client.ship_log(request)).await?;
            follow(stream.into_inner(), &told).await?;
            let words = "the member stopped shipping the log";
            Err(Status::unavailable(words))
        });
    }

    pub fn stop_shipping(self, others: Vec<Target>) {
        let kind: Kind<Shipped> = |known| &mut known.shipping;
        let tls = self.tls.clone();
        self.give(kind, move |mut client, _| async move {
            end_shipping(&others, &tls).await;
            let nowhere = v1::ShipLogRequest::default();
            within(OPEN_TIMEOUT, client.ship_log(nowhere)).await?;
            Ok(Shipped::default())
        });
    }

    /// Replaces the previous request of this kind. `work` returns the final outcome.
    fn give<T, F>(
        self,
        kind: Kind<T>,
        work: impl FnOnce(admin::Client, Told<T>) -> F + Send + 'static,
    ) where
        T: Clone + PartialEq + Send + 'static,
        F: Future<Output = Result<T, Status>> + Send,
    {
        let told = Told {
            orders: self.orders.clone(),
            key: self.key.clone(),
            given: Timestamp::now(),
            kind,
        };
        self.orders.with(&self.key, |desk| {
            *kind(&mut desk.known) = Some(Order {
                ask: self.ask,
                given: told.given,
                heard: Heard::Nothing,
            });
            let task = tokio::spawn(async move {
                let ended = match dial(&self.target, self.tls).await {
                    Ok(client) => work(client, told.clone()).await,
                    Err(status) => Err(status),
                };
                let failed = |status: Status| Heard::Failed(failure(&status));
                told.heard(ended.map_or_else(failed, Heard::News)).await;
            });
            let task = AbortOnDropHandle::new(task);
            desk.tasks.insert(TypeId::of::<T>(), task);
            desk.note_shipping(Instant::now());
        });
    }
}

fn failure(status: &Status) -> Failure {
    use Code::{DataLoss, InvalidArgument, PermissionDenied};
    Failure {
        words: status.message().to_owned(),
        // Retrying cannot fix an invalid request, a missing permission or corrupt data.
        is_final: matches!(status.code(), InvalidArgument | PermissionDenied | DataLoss),
        at: Timestamp::now(),
    }
}

/// Records the progress of one request.
#[derive(Clone)]
struct Told<T> {
    orders: Arc<Orders>,
    key: Key,
    given: Timestamp,
    kind: Kind<T>,
}

impl<T: PartialEq> Told<T> {
    async fn news(&self, news: T) {
        self.heard(Heard::News(news)).await;
    }

    /// Stores the outcome and triggers a reconcile if it changed. Does nothing if the request was superseded.
    async fn heard(&self, heard: Heard<T>) {
        let is_news = |desk: &mut Desk| {
            let order = (self.kind)(&mut desk.known).as_mut();
            let Some(order) = order.filter(|order| order.given == self.given) else {
                return false;
            };
            let is_news = order.heard != heard;
            order.heard = heard;
            desk.note_shipping(Instant::now());
            is_news
        };
        self.orders.tell(&self.key, is_news).await;
    }
}

/// Follows a backup to completion and returns the contents of its manifest.
async fn written(
    client: &mut admin::Client,
    request: v1::BackupRequest,
    told: &Told<Writing>,
) -> Result<Box<TaskStoreBackupStatus>, Status> {
    let stream = within(OPEN_TIMEOUT, client.backup(request)).await?;
    let mut stream = stream.into_inner();
    while let Some(progress) = stream.message().await? {
        match Writing::read(&progress) {
            Writing::Done(facts) => return Ok(facts),
            under_way => told.news(under_way).await,
        }
    }
    let words = "the member stopped writing the backup";
    Err(Status::unavailable(words))
}

/// Best effort: two members that ship at once double the cost but do no harm.
async fn end_shipping(members: &[Target], tls: &ClientTls) {
    let told = members.iter().map(|member| async {
        let mut client = dial(member, tls.clone()).await?;
        let nowhere = v1::ShipLogRequest::default();
        within(DIAL_TIMEOUT, client.ship_log(nowhere)).await
    });
    join_all(told).await;
}

/// Reports problems immediately, and progress once a minute.
async fn follow(
    mut stream: tonic::Streaming<v1::LogShipped>,
    told: &Told<Shipped>,
) -> Result<(), Status> {
    let mut shown = Shipped {
        since: Timestamp::now(),
        ..Shipped::default()
    };
    let mut to = None;
    let mut next = Instant::now();
    loop {
        tokio::select! {
            message = stream.message() => {
                let Some(message) = message? else { return Ok(()) };
                let is_there = message.shipped_to.is_some();
                to = Some(message.wall_time_ms).filter(|_| is_there).and_then(moment).or(to);
                shown = shown.then(message, Timestamp::now());
            }
            () = tokio::time::sleep_until(next), if shown.to != to => {}
        }
        if Instant::now() >= next && shown.to != to {
            shown.to = to;
            next = Instant::now() + SHIPPED_EVERY;
        }
        told.news(shown.clone()).await;
    }
}

#[cfg(test)]
mod tests {
    use crds::MemberId;

    use super::*;
    use crate::world::backups::About;

    #[test]
    fn the_unshipped_time_resets_when_a_member_reports_success() {
        let order = |heard| {
            Some(Order {
                ask: Ask::first(About::Rights("bucket".into()), MemberId(1)),
                given: Timestamp::UNIX_EPOCH,
                heard,
            })
        };
        let problem = |words: &str| {
            Heard::News(Shipped {
                problem: words.into(),
                ..Shipped::default()
            })
        };
        let starting = Heard::News(Shipped {
            is_starting: true,
            ..Shipped::default()
        });
        let late = Heard::News(Shipped {
            behind: Duration::from_mins(2),
            ..Shipped::default()
        });
        let (wake, _news) = tokio::sync::mpsc::channel(1);
        let orders = Orders::new(wake);
        let rows = [
            (order(Heard::Nothing), Some(60)),
            (order(problem("AccessDenied")), Some(120)),
            (order(starting), Some(180)),
            (order(problem("")), None),
            (order(late), Some(60 + 120)),
            (order(problem("")), None),
            (order(problem("AccessDenied")), Some(60)),
            (None, None),
        ];
        let (mut now, key) = (Instant::now(), ("shop".into(), "demo".into()));
        for (shipping, seconds) in rows {
            orders.with(&key, |desk| {
                desk.known.shipping = shipping;
                desk.note_shipping(now);
            });
            now += Duration::from_mins(1);
            let unshipped = orders.unshipped(&key, now);
            assert_eq!(unshipped, seconds.map(Duration::from_secs));
        }
    }
}
