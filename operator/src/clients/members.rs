//! Holds the status streams to members, and makes admin calls over the same connections.
//!
//! ```text
//!  watched ──dial──▶ stream ──report changes──▶ reconcile its cluster
//!     ▲                │
//!     └── backoff ◀────┘ closed, or silent for IDLE_TIMEOUT
//! ```
//!
//! Each reconcile decides which members to watch (`streams.rs`). A member's last report is kept after its stream is
//! closed.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use crds::MemberId;
use taskstore_wire::admin::{self, ClientTls};
use taskstore_wire::v1;
use tokio::time::Instant;
use tokio_util::task::AbortOnDropHandle;
use tonic::Status;
use tracing::debug;

use super::calls::{DIAL_TIMEOUT, dial, with_timeout};
use super::capacity::Throttle;
use super::slow_entry::slow_entry;
use super::streams::Target;
use crate::backoff::backoff;
use crate::by_cluster::ByCluster;
use crate::world::{Key, Link, Member, Report};

/// A member sends its status at least every 5 s, so this tolerates two missed messages.
const IDLE_TIMEOUT: Duration = Duration::from_secs(12);
/// Short, because the operator is usually waiting for a new pod to start listening.
const BACKOFF_MIN: Duration = Duration::from_millis(50);
const BACKOFF_MAX: Duration = Duration::from_secs(2);
/// Rate limit for reports of unknown signing keys. Unauthenticated callers choose these key IDs and must not be able to
/// keep the operator busy.
const UNKNOWN_KEY_INTERVAL: Duration = Duration::from_mins(1);

pub type Members = ByCluster<Cluster>;

#[derive(Default)]
pub struct Cluster {
    tls: Option<ClientTls>,
    /// The box saves memory: a map has room for eleven entries at once, and few clusters have more than three.
    watched: BTreeMap<MemberId, Box<Watched>>,
    known: BTreeMap<MemberId, Member>,
    /// Members with a slow call in flight: a format or a snapshot.
    busy: BTreeSet<MemberId>,
}

struct Watched {
    target: Target,
    _stream: AbortOnDropHandle<()>,
    client: Option<admin::Client>,
    /// The member has reported or failed at least once. Until then its silence means nothing.
    is_tried: bool,
}

impl Members {
    pub fn known(&self, key: &Key) -> BTreeMap<MemberId, Member> {
        self.with(key, |cluster| cluster.known.clone())
    }

    /// Whether some watched member has neither reported nor failed yet. Either will trigger a reconcile.
    pub fn is_opening(&self, key: &Key) -> bool {
        self.with(key, |cluster| {
            let mut watched = cluster.watched.values();
            watched.any(|watched| !watched.is_tried)
        })
    }

    /// Returns a client over the connection of the member's status stream, if that is open.
    pub fn client(&self, key: &Key, member: MemberId) -> Option<admin::Client> {
        let client = |cluster: &mut Cluster| cluster.watched.get(&member)?.client.clone();
        self.with(key, client)
    }

    /// Opens and closes streams until exactly `targets` are watched. Members that are not in `present` are
    /// forgotten. The others keep their last report.
    pub fn watch(
        self: &Arc<Self>,
        key: &Key,
        tls: &ClientTls,
        targets: BTreeMap<MemberId, Target>,
        present: &[MemberId],
    ) {
        self.with(key, |cluster| {
            // Open streams go on with the old certificates. The next connection uses the new ones.
            cluster.tls = Some(tls.clone());
            let watched = &mut cluster.watched;
            watched.retain(|member, watched| targets.get(member) == Some(&watched.target));
            cluster.known.retain(|member, _| present.contains(member));
            for (member, known) in &mut cluster.known {
                if !watched.contains_key(member) {
                    known.link = Link::Unwatched;
                }
            }
            for (member, target) in targets {
                if watched.contains_key(&member) {
                    continue;
                }
                let report = cluster.known.remove(&member).and_then(|known| known.report);
                let link = Link::Silent;
                cluster.known.insert(
                    member,
                    Member {
                        link,
                        report,
                        slow_entry: None,
                    },
                );
                let stream = follow(self.clone(), key.clone(), member, target.clone());
                let opened = Watched {
                    target,
                    _stream: AbortOnDropHandle::new(tokio::spawn(stream)),
                    client: None,
                    is_tried: false,
                };
                watched.insert(member, opened.into());
            }
        });
    }

    /// Runs a slow call in the background, unless the member already has one in flight. Its end triggers a reconcile.
    pub fn spawn_call(
        self: &Arc<Self>,
        key: &Key,
        member: MemberId,
        call: impl Future<Output = ()> + Send + 'static,
    ) {
        if !self.with(key, |cluster| cluster.busy.insert(member)) {
            return;
        }
        let (this, key) = (self.clone(), key.clone());
        tokio::spawn(async move {
            call.await;
            this.with(&key, |cluster| cluster.busy.remove(&member));
            // The next reconcile retries the call if it failed.
            this.notify(&key, |_| true).await;
        });
    }

    /// Stores a member's state, and triggers a reconcile if it changed.
    async fn update(&self, key: &Key, member: MemberId, now: Member) {
        let has_changed = |cluster: &mut Cluster| {
            let Some(watched) = cluster.watched.get_mut(&member) else {
                return false;
            };
            let is_first = !std::mem::replace(&mut watched.is_tried, true);
            let before = cluster.known.insert(member, now.clone());
            let has_changed = is_first || before.as_ref() != Some(&now);
            if has_changed {
                debug!(%member, ?before, ?now, "member status changed");
            }
            has_changed
        };
        self.notify(key, has_changed).await;
    }

    /// With `is_busy`, a slow entry that was known remains so.
    async fn disconnected(&self, key: &Key, member: MemberId, is_busy: bool) -> Member {
        let known = self.with(key, |cluster| {
            if let Some(watched) = cluster.watched.get_mut(&member) {
                watched.client = None;
            }
            cluster.known.get(&member).cloned()
        });
        let (report, slow_entry) = known.map_or_default(|it| (it.report, it.slow_entry));
        let silent = Member {
            link: Link::Silent,
            report,
            slow_entry: slow_entry.filter(|_| is_busy),
        };
        self.update(key, member, silent.clone()).await;
        silent
    }
}

/// Follows a member's status stream and reconnects, until the task is aborted.
async fn follow(members: Arc<Members>, key: Key, member: MemberId, target: Target) {
    let mut failures = 0_u32;
    while let Some(tls) = members.with(&key, |cluster| cluster.tls.clone()) {
        let began = Instant::now();
        // The box frees the memory of the handshake before the stream opens.
        let ended = match Box::pin(dial(&target, tls)).await {
            Ok(client) => read_stream(&members, &key, member, client, &mut failures).await,
            Err(error) => Err(error),
        };
        if let Err(error) = ended {
            debug!(address = %target.address, %error, "member status stream failed");
        }
        // A member that is down refuses the connection at once.
        let is_busy = began.elapsed() >= DIAL_TIMEOUT;
        let silent = members.disconnected(&key, member, is_busy).await;
        failures = failures.saturating_add(1);
        let retry_at = Instant::now() + backoff(failures, BACKOFF_MIN, BACKOFF_MAX);
        if is_busy {
            let slow_entry = Box::pin(slow_entry(&target)).await.map(Box::new);
            members
                .update(
                    &key,
                    member,
                    Member {
                        slow_entry,
                        ..silent
                    },
                )
                .await;
        }
        tokio::time::sleep_until(retry_at).await;
    }
}

/// Reads one stream to its end. Any message resets the backoff.
async fn read_stream(
    members: &Members,
    key: &Key,
    member: MemberId,
    mut client: admin::Client,
    failures: &mut u32,
) -> Result<(), Status> {
    let opened = Box::pin(client.watch_status(v1::WatchStatusRequest {}));
    let mut stream = with_timeout(DIAL_TIMEOUT, opened).await?.into_inner();
    members.with(key, |cluster| {
        if let Some(watched) = cluster.watched.get_mut(&member) {
            watched.client = Some(client);
        }
    });
    let (mut unknown_key, mut key_since) = (String::new(), None::<Instant>);
    let mut throttle = Throttle::default();
    while let Some(status) = with_timeout(IDLE_TIMEOUT, stream.message()).await? {
        *failures = 0;
        let mut report = Box::new(Report::read(&status));
        if report.unknown_key != unknown_key
            && key_since.is_none_or(|since| since.elapsed() >= UNKNOWN_KEY_INTERVAL)
        {
            unknown_key.clone_from(&report.unknown_key);
            key_since = Some(Instant::now());
        }
        report.unknown_key.clone_from(&unknown_key);
        if let Some(capacity) = &mut report.capacity {
            throttle.apply(capacity, Instant::now());
        }
        let (link, report) = (Link::Connected, Some(report));
        members
            .update(
                key,
                member,
                Member {
                    link,
                    report,
                    slow_entry: None,
                },
            )
            .await;
    }
    Ok(())
}
