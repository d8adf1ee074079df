//! Reads every member's state hashes once a minute, and triggers a reconcile if the verdict changes.
//!
//! A member without a status stream is dialled for each read, because a connection to every member of a thousand
//! stores would cost more memory than everything else.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use crds::MemberId;
use futures::future::join_all;
use jiff::Timestamp;
use taskstore_wire::admin::ClientTls;
use taskstore_wire::v1;
use tokio_util::task::AbortOnDropHandle;
use tonic::Status;
use tracing::debug;

use super::calls::{dial, with_timeout};
use super::members::Members;
use super::streams::Target;
use crate::by_cluster::ByCluster;
use crate::clock;
use crate::world::Key;
use crate::world::comparison::{Comparison, Hashes, Verdict};

const INTERVAL: Duration = Duration::from_mins(1);
const READ_TIMEOUT: Duration = Duration::from_secs(10);

pub type Comparisons = ByCluster<Cluster>;

#[derive(Default)]
pub struct Cluster {
    subject: Option<Arc<Subject>>,
    task: Option<AbortOnDropHandle<()>>,
    comparison: Comparison,
    /// When every voter was last compared.
    completed_at: Option<Timestamp>,
}

/// The members to compare.
pub struct Subject {
    pub tls: ClientTls,
    pub targets: BTreeMap<MemberId, Target>,
    pub voters: BTreeSet<MemberId>,
}

impl Comparisons {
    pub fn verdict(&self, key: &Key) -> Verdict {
        self.with(key, |cluster| cluster.comparison.verdict.clone())
    }

    /// Returns when the voters of each store with several were last compared, if they were.
    pub fn completed(&self) -> Vec<(Option<Timestamp>, Key)> {
        let has_several = |it: &Cluster| it.subject.as_ref().is_some_and(|it| it.voters.len() > 1);
        let all = self.all();
        let all = all.iter().filter(|(_, cluster)| has_several(cluster));
        all.map(|(key, it)| (it.completed_at, key.clone()))
            .collect()
    }

    /// Compares these members from now on.
    pub fn compare(self: &Arc<Self>, key: &Key, members: &Arc<Members>, subject: Option<Subject>) {
        self.with(key, |cluster| {
            let Some(subject) = subject else {
                return *cluster = Cluster::default();
            };
            cluster.subject = Some(Arc::new(subject));
            cluster.task.get_or_insert_with(|| {
                let task = run(self.clone(), members.clone(), key.clone());
                AbortOnDropHandle::new(tokio::spawn(task))
            });
        });
    }
}

async fn run(all: Arc<Comparisons>, members: Arc<Members>, key: Key) {
    // Spreads the stores over the interval.
    tokio::time::sleep(INTERVAL.mul_f64(fastrand::f64())).await;
    while let Some(subject) = all.with(&key, |cluster| cluster.subject.clone()) {
        let reads = subject.targets.iter().map(async |(member, target)| {
            let read = read(&members, &key, *member, target, &subject.tls);
            let hashes = with_timeout(READ_TIMEOUT, read).await;
            let failed = |error: &Status| debug!(%member, %error, "cannot read state hashes");
            (*member, hashes.inspect_err(failed).unwrap_or_default())
        });
        let hashes = BTreeMap::from_iter(join_all(reads).await);
        let has_changed = move |cluster: &mut Cluster| {
            let before = cluster.comparison.verdict.clone();
            if cluster.comparison.add(&hashes).is_superset(&subject.voters) {
                cluster.completed_at = Some(clock::now());
            }
            cluster.comparison.verdict != before
        };
        all.notify(&key, has_changed).await;
        tokio::time::sleep(INTERVAL).await;
    }
}

async fn read(
    members: &Members,
    key: &Key,
    member: MemberId,
    target: &Target,
    tls: &ClientTls,
) -> Result<Hashes, Status> {
    let mut client = match members.client(key, member) {
        Some(client) => client,
        None => dial(target, tls.clone()).await?,
    };
    let stream = client.watch_status(v1::WatchStatusRequest {}).await?;
    let status = stream.into_inner().message().await?;
    Ok(status
        .and_then(|it| it.raft)
        .map(hashes)
        .unwrap_or_default())
}

fn hashes(raft: v1::RaftStatus) -> Hashes {
    let recent = raft.recent_hashes.into_iter().map(|it| (it.index, it.hash));
    // Versions before feature level 7 read the hash after the index, so it may be that of a later entry in their log.
    let is_exact = raft.last_log_index <= raft.applied_index;
    let current = is_exact.then_some((raft.applied_index, raft.state_hash));
    let all = recent.chain(current);
    all.filter(|(index, hash)| *index > 0 && !hash.is_empty())
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_current_hash_counts_only_at_the_end_of_the_log() {
        let rows: [(u64, u64, &str, &[u64]); 4] = [
            (9, 9, "b", &[5, 9]),
            (9, 10, "b", &[5]),
            (9, 9, "", &[5]),
            (0, 0, "b", &[5]),
        ];
        for (applied_index, last_log_index, hash, expected) in rows {
            let (index, earlier) = (5, "a".into());
            let read = hashes(v1::RaftStatus {
                applied_index,
                last_log_index,
                state_hash: hash.into(),
                recent_hashes: vec![v1::StateHash {
                    index,
                    hash: earlier,
                }],
                ..v1::RaftStatus::default()
            });
            assert_eq!(Vec::from_iter(read.into_keys()), expected);
        }
    }
}
