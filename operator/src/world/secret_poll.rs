//! Decides when to re-read a cluster's Secrets. They are not watched, so they are polled, and also read whenever a
//! related object changes.

use std::collections::BTreeSet;

use crds::TaskStoreCluster;
use jiff::{SignedDuration, Timestamp};

use super::format::digest;
use super::object::Lifecycle;
use super::pod::Pod;

const POLL_INTERVAL: SignedDuration = SignedDuration::from_mins(10);
/// Poll interval while a pod is not Ready, because it may be waiting for a Secret.
const UNREADY_POLL_INTERVAL: SignedDuration = SignedDuration::from_mins(1);
/// Poll interval right after a change, because whoever deleted one object may be deleting more.
const CHANGED_POLL_INTERVAL: SignedDuration = SignedDuration::from_secs(20);
/// A pod younger than this is just starting. Its Secrets were read before it was created.
const POD_START_TIME: SignedDuration = SignedDuration::from_secs(20);

/// One read of the Secrets, with the state of related objects at that time.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SecretPoll {
    at: Timestamp,
    /// Hash of the cluster's generation, labels and annotations.
    cluster: String,
    published: Option<Vec<String>>,
    /// UIDs of the pods that should be Ready by now and are not.
    unready: BTreeSet<String>,
    /// Something had changed since the previous read.
    had_change: bool,
    /// A later read failed part-way.
    is_invalidated: bool,
}

impl SecretPoll {
    pub fn of<'a>(
        cluster: &TaskStoreCluster,
        pods: impl IntoIterator<Item = &'a Pod>,
        published: Option<&Vec<String>>,
        now: Timestamp,
    ) -> Self {
        let meta = &cluster.metadata;
        let is_unready = |pod: &&Pod| {
            pod.lifecycle == Lifecycle::Present && !pod.ready && pod.created + POD_START_TIME <= now
        };
        let unready = pods.into_iter().filter(is_unready);
        Self {
            at: now,
            cluster: digest(&(&meta.generation, &meta.labels, &meta.annotations)),
            published: published.cloned(),
            unready: unready.map(|pod| pod.uid.clone()).collect(),
            had_change: false,
            is_invalidated: false,
        }
    }

    pub fn following(self, last: Option<&Self>) -> Self {
        let had_change =
            last.is_some_and(|last| last.is_invalidated || !last.has_same_inputs(&self));
        Self { had_change, ..self }
    }

    pub fn invalidate(&mut self) {
        self.is_invalidated = true;
    }

    /// Returns when the next read is due if nothing changes.
    pub fn next(&self) -> Timestamp {
        let wait = match (self.had_change, self.unready.is_empty()) {
            (true, _) => CHANGED_POLL_INTERVAL,
            (false, true) => POLL_INTERVAL,
            (false, false) => UNREADY_POLL_INTERVAL,
        };
        self.at + wait
    }

    pub fn is_outdated(&self, now: &Self) -> bool {
        self.is_invalidated || now.at >= self.next() || !self.has_same_inputs(now)
    }

    fn has_same_inputs(&self, other: &Self) -> bool {
        self.cluster == other.cluster
            && self.published == other.published
            && self.unready == other.unready
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::observe::objects;
    use crate::resources;
    use crate::world::StartMode;
    use crds::MemberId;
    use serde_json::json;

    fn pod(created: Timestamp, is_ready: bool) -> Pod {
        let cluster = TaskStoreCluster::new("demo", Default::default());
        let identity = resources::pod::Identity {
            cluster_id: "id",
            member: MemberId::new(1, 1),
            volume: "demo-1-1",
            volume_uid: "uid",
            restore: None,
            placement: Default::default(),
        };
        let pod = resources::pod::build(&cluster, &identity, "a:1", StartMode::Serve, true);
        let mut pod = json!(pod);
        pod["metadata"]["uid"] = json!("u");
        pod["metadata"]["resourceVersion"] = json!("1");
        let pod = objects::pod(&serde_json::from_value(pod).unwrap(), "uid").unwrap();
        Pod {
            created,
            ready: is_ready,
            ..pod
        }
    }

    #[test]
    fn secrets_are_reread_after_a_change_and_every_ten_minutes() {
        let start = Timestamp::from_second(1_795_000_000).unwrap();
        let cluster = TaskStoreCluster::new("demo", Default::default());
        let mut looked_at = cluster.clone();
        looked_at.metadata.annotations = Some([("look".into(), "again".into())].into());
        let mut with_status = cluster.clone();
        with_status.metadata.resource_version = Some("2".into());
        with_status.status = Some(Default::default());
        let (ca, none) = (vec!["ca".to_owned()], Vec::new());
        let (well, waits) = (pod(start, true), pod(start, false));
        let first = SecretPoll::of(&cluster, [&well], Some(&ca), start);
        let after = |seconds| start + SignedDuration::from_secs(seconds);
        for (cluster, pod, published, seconds, is_outdated) in [
            (&cluster, &well, &ca, 599, false),
            (&cluster, &well, &ca, 600, true),
            (&looked_at, &well, &ca, 1, true),
            (&with_status, &well, &ca, 1, false),
            (&cluster, &well, &none, 1, true),
            (&cluster, &waits, &ca, 19, false),
            (&cluster, &waits, &ca, 20, true),
        ] {
            let now = SecretPoll::of(cluster, [pod], Some(published), after(seconds));
            assert_eq!(first.is_outdated(&now), is_outdated, "{now:?}");
        }
        let waiting = SecretPoll::of(&cluster, [&waits], Some(&ca), after(20));
        assert_eq!(waiting.clone().following(None).next(), after(80));
        assert_eq!(waiting.clone().following(Some(&waiting)).next(), after(80));
        // More objects may be deleted right after this read.
        assert_eq!(waiting.following(Some(&first)).next(), after(40));
    }
}
