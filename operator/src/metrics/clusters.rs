//! Per-cluster metrics, computed at each scrape. To limit cardinality, clusters are aggregated by condition and only
//! the worst hundred get their own series.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use crds::{ConditionType, Reason, TaskStoreCluster};
use jiff::Timestamp;
use kube::runtime::reflector::Store;
use prometheus_client::collector::Collector;
use prometheus_client::encoding::{
    DescriptorEncoder, EncodeGaugeValue, EncodeLabelSet, EncodeMetric,
};
use prometheus_client::metrics::MetricType;
use prometheus_client::metrics::gauge::ConstGauge;
use prometheus_client::registry::Unit;
use tokio::time::Instant;

use super::Labels;
use crate::clients::backups::BackupClient;
use crate::clients::comparisons::Comparisons;
use crate::clock;
use crate::world::{Key, key, recorded};

const NAMED_MAX: usize = 100;

type ConditionKey = (ConditionType, &'static str, Reason);

pub struct Clusters {
    pub caches: Vec<Store<TaskStoreCluster>>,
    pub backups: Arc<BackupClient>,
    pub comparisons: Arc<Comparisons>,
}

impl fmt::Debug for Clusters {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Clusters")
    }
}

impl Collector for Clusters {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> fmt::Result {
        let clusters = Vec::from_iter(self.caches.iter().flat_map(Store::state));
        conditions(&mut encoder, &clusters)?;
        growing(&mut encoder, &clusters)?;
        compared(&mut encoder, self.comparisons.completed())?;
        let now = (clock::now(), Instant::now());
        let windows = clusters.iter().filter_map(|cluster| {
            let unshipped = self.backups.unshipped(&key(cluster), now.1);
            let known = backup_age(cluster, now.0).into_iter();
            let known = known.chain(unshipped.map(|age| (true, age)));
            let (is_shipped, window) = known.max_by_key(|(_, window)| *window)?;
            Some((Reverse(window), key(cluster), is_shipped))
        });
        loss_windows(&mut encoder, windows.collect())
    }
}

fn conditions(encoder: &mut DescriptorEncoder<'_>, all: &[Arc<TaskStoreCluster>]) -> fmt::Result {
    let mut counts = BTreeMap::<ConditionKey, i64>::new();
    // Condition types are ordered by severity, so the worst clusters come first.
    let mut unhealthy = BTreeSet::new();
    for cluster in all {
        condition_keys(cluster).for_each(|key| *counts.entry(key).or_default() += 1);
        let theirs = BTreeSet::from_iter(condition_keys(cluster).filter(needs_attention));
        if !theirs.is_empty() {
            unhealthy.insert((theirs, key(cluster)));
        }
    }
    let counts = counts.into_iter().map(|(it, count)| (labels(it), count));
    let help = "Clusters, by condition, status and reason";
    gauges(encoder, ("clusters", help, None), counts)?;

    let worst = unhealthy.iter().take(NAMED_MAX);
    let worst =
        worst.flat_map(|(all, key)| all.iter().map(|it| ((named(key), labels(*it)), 1_i64)));
    let help = "1 for each cluster condition that needs attention; limited to 100 clusters";
    gauges(encoder, ("cluster_trouble", help, None), worst)
}

fn growing(encoder: &mut DescriptorEncoder<'_>, all: &[Arc<TaskStoreCluster>]) -> fmt::Result {
    let growing = all
        .iter()
        .filter(|it| condition_keys(it).any(|(.., reason)| reason == Reason::Growing));
    let keys = BTreeSet::from_iter(growing.map(|it| key(it)));
    let help = "1 for each cluster whose memory or volumes are growing; limited to 100 clusters";
    gauges(
        encoder,
        ("cluster_growing", help, None),
        keys.iter().take(NAMED_MAX).map(|key| (named(key), 1_i64)),
    )
}

fn compared(
    encoder: &mut DescriptorEncoder<'_>,
    mut all: Vec<(Option<Timestamp>, Key)>,
) -> fmt::Result {
    all.sort_unstable();
    let oldest = all.iter().take(NAMED_MAX);
    let oldest = oldest.map(|(at, key)| (named(key), at.map_or(0, Timestamp::as_second)));
    let help = "When the states of all voters of a cluster were last compared, or 0 if this operator has not done so; \
        limited to the 100 oldest";
    gauges(
        encoder,
        (
            "cluster_last_comparison_timestamp",
            help,
            Some(&Unit::Seconds),
        ),
        oldest,
    )
}

/// The age of the newest state that a restore of a cluster could reach, and whether its log should be shipped.
type Window = (Reverse<Duration>, Key, bool);

fn loss_windows(encoder: &mut DescriptorEncoder<'_>, windows: BTreeSet<Window>) -> fmt::Result {
    let longest = [true, false].map(|is_shipped| {
        let first = windows.iter().find(|window| window.2 == is_shipped);
        let seconds = first.map_or(0.0, |(Reverse(age), ..)| age.as_secs_f64());
        (shipping(is_shipped), seconds)
    });
    let unit = Some(&Unit::Seconds);
    let help = "Largest data loss window (RPO) of any cluster, with and without log shipping: the age of its newest \
        restorable state";
    gauges(encoder, ("data_loss_window", help, unit), longest)?;

    let oldest = windows.iter().take(NAMED_MAX);
    let oldest = oldest
        .map(|(age, key, is_shipped)| ((named(key), shipping(*is_shipped)), age.0.as_secs_f64()));
    let help = "Data loss window (RPO) of a cluster: the age of its newest restorable state; limited to the 100 \
        largest";
    gauges(encoder, ("cluster_data_loss_window", help, unit), oldest)
}

fn gauges(
    encoder: &mut DescriptorEncoder<'_>,
    (name, help, unit): (&str, &str, Option<&Unit>),
    values: impl IntoIterator<Item = (impl EncodeLabelSet, impl EncodeGaugeValue)>,
) -> Result<(), fmt::Error> {
    let mut family = encoder.encode_descriptor(name, help, unit, MetricType::Gauge)?;
    for (labels, value) in values {
        ConstGauge::new(value).encode(family.encode_family(&labels)?)?;
    }
    Ok(())
}

/// Uses the same labels that the chart's PodMonitor adds to the members' metrics.
fn named((namespace, name): &Key) -> [(&str, &str); 2] {
    [
        ("namespace", namespace.as_str()),
        ("taskstore_dev_cluster", name.as_str()),
    ]
}

fn shipping(is_shipped: bool) -> Labels<1> {
    [("log_shipping", if is_shipped { "true" } else { "false" })]
}

fn labels((condition, status, reason): ConditionKey) -> Labels<3> {
    [
        ("condition", condition.as_str()),
        ("status", status),
        ("reason", reason.as_str()),
    ]
}

/// Returns only known conditions: those written by others must not create new series.
fn condition_keys(cluster: &TaskStoreCluster) -> impl Iterator<Item = ConditionKey> {
    recorded(cluster).conditions.iter().filter_map(|known| {
        let mut statuses = ["True", "False", "Unknown"].into_iter();
        let status = statuses.find(|word| *word == known.status)?;
        let condition = ConditionType::parse(&known.type_)?;
        Some((condition, status, Reason::parse(&known.reason)?))
    })
}

fn needs_attention((condition, status, reason): &ConditionKey) -> bool {
    use ConditionType::{FeatureLevelHeld, Progressing, Reconciling, Stalled};
    match condition {
        Progressing => *reason == Reason::InvalidSpec,
        Reconciling | Stalled | FeatureLevelHeld => false,
        _ if !condition.is_healthy_when_true() => *status == "True",
        _ => {
            let intended = [
                Reason::Hibernated,
                Reason::PausedBySpec,
                Reason::Standby,
                Reason::Sealed,
                // The store serves, and a failing backup has its own alert.
                Reason::WaitingForBackup,
            ];
            *status != "True" && !intended.contains(reason)
        }
    }
}

/// Returns how old a cluster's newest recoverable state is, and whether its log should be shipped. With log shipping,
/// `recoverableTo` in status lags behind the bucket, so the age counts from `unshippedSince`, and there is none while
/// shipping works. Returns none for a standby, and for a cluster that is hibernated or whose backups are suspended.
fn backup_age(cluster: &TaskStoreCluster, now: Timestamp) -> Option<(bool, Duration)> {
    let policy = cluster.spec.backup.as_ref()?;
    let status = recorded(cluster);
    if policy.suspend || cluster.spec.hibernated || status.standby.is_some() {
        return None;
    }
    // A promoted standby is older than its first write.
    let restored_to = status.restored.as_ref().map(|it| &it.restored_to);
    let first_write = cluster
        .metadata
        .creation_timestamp
        .as_ref()
        .max(restored_to);
    let backup = status.backup.as_ref();
    let newest = backup.and_then(|backup| backup.recoverable_to.as_ref());
    let since = match policy.log_shipping && newest.is_some() {
        true => backup?.unshipped_since.as_ref()?,
        false => newest.or(first_write)?,
    };
    let age = now.duration_since(since.0).try_into().ok()?;
    Some((policy.log_shipping, age))
}

#[cfg(test)]
mod tests {
    use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;

    use super::*;
    use crate::metrics::tests::text_of;

    #[test]
    fn without_log_shipping_the_loss_window_starts_at_the_newest_backup() {
        let at = |text: &str| text.parse::<Timestamp>().expect("a time");
        let now = at("2026-01-02T03:00:10Z");
        // Each row expects two ages: with a newest state that is 10 s old, and with nothing in the bucket
        // since the cluster was created.
        let never = 27 * 3600 + 10;
        let (unshipped, shipped) = ("\"logShipping\": false", "\"logShipping\": true");
        let rows = [
            (unshipped, "", Some((false, 10)), Some((false, never))),
            (shipped, "", None, Some((true, never))),
            (unshipped, ", \"suspend\": true", None, None),
        ];
        for (shipping, more, behind, empty) in rows {
            let backup = format!(r#"{{"destination": {{"url": "s3://b"}}, {shipping}{more}}}"#);
            let backup: serde_json::Value = serde_json::from_str(&backup).expect("a policy");
            let mut cluster: TaskStoreCluster = serde_json::from_value(serde_json::json!({
                "metadata": {"name": "a", "creationTimestamp": "2026-01-01T00:00:00Z"},
                "spec": {"backup": backup},
                "status": {"backup": {"recoverableTo": "2026-01-02T03:00:00Z"}},
            }))
            .expect("a cluster");
            let age = |cluster: &TaskStoreCluster| {
                backup_age(cluster, now).map(|(is_shipped, age)| (is_shipped, age.as_secs()))
            };
            assert_eq!(age(&cluster), behind, "{backup}");
            let status = cluster.status.as_mut().and_then(|it| it.backup.as_mut());
            status.expect("it is there").unshipped_since = Some(Time(at("2026-01-02T03:00:05Z")));
            let cannot = (shipping == shipped).then_some((true, 5));
            assert_eq!(age(&cluster), cannot.or(behind), "{backup}");
            cluster.status = None;
            assert_eq!(age(&cluster), empty, "{backup}");
            cluster.spec.hibernated = true;
            assert_eq!(age(&cluster), None, "{backup}");
        }
    }

    #[test]
    fn a_standby_has_no_loss_window_until_it_is_promoted() {
        let age = |status: serde_json::Value| {
            let cluster = serde_json::from_value(serde_json::json!({
                "metadata": {"name": "a", "creationTimestamp": "2026-01-01T00:00:00Z"},
                "spec": {"backup": {"destination": {"url": "s3://b"}}},
                "status": status,
            }));
            let now = "2026-01-09T00:00:10Z".parse().expect("a time");
            backup_age(&cluster.expect("a cluster"), now).map(|(_, age)| age.as_secs())
        };
        let follow = serde_json::json!({"destination": {"url": "s3://b"}, "clusterId": "primary"});
        assert_eq!(
            age(serde_json::json!({"standby": {"follow": follow}})),
            None
        );
        let promoted = serde_json::json!({"restored": {
            "parent": {"clusterId": "primary", "incarnation": 1}, "backup": "b", "logId": {"term": 1, "index": 9},
            "restoredTo": "2026-01-09T00:00:00Z", "stateHash": "5a", "tasks": 0,
        }});
        assert_eq!(age(promoted), Some(10));
    }

    #[test]
    fn clusters_are_aggregated_by_condition() {
        let text = text_of(&[
            ["a", "Quorate", "True", "QuorumAlive"],
            ["b", "Quorate", "False", "QuorumLost"],
            ["c", "Quorate", "False", "QuorumLost"],
            ["d", "Quorate", "False", "SomebodyElses"],
        ]);
        let lines = text.lines();
        let counted = lines.filter_map(|line| line.strip_prefix("taskstore_operator_clusters"));
        let expected = [
            r#"{condition="Quorate",status="False",reason="QuorumLost"} 2"#,
            r#"{condition="Quorate",status="True",reason="QuorumAlive"} 1"#,
        ];
        assert_eq!(counted.collect::<Vec<_>>(), expected);
    }

    #[test]
    fn only_unhealthy_clusters_get_their_own_series() {
        let text = text_of(&[
            ["fine", "Quorate", "True", "QuorumAlive"],
            ["dead", "Quorate", "False", "QuorumLost"],
            ["asleep", "Ready", "False", "Hibernated"],
            ["busy", "Progressing", "True", "ScalingOut"],
            ["wrong", "Progressing", "False", "InvalidSpec"],
            ["thin", "Degraded", "True", "MemberDown"],
            ["split", "Diverged", "True", "StatesDiffer"],
            ["held", "Paused", "True", "PausedBySpec"],
        ]);
        let named = text.lines().filter_map(|line| {
            let labels = line.strip_prefix("taskstore_operator_cluster_trouble{")?;
            labels.split('"').nth(3)
        });
        assert_eq!(
            named.collect::<Vec<_>>(),
            ["dead", "split", "wrong", "thin", "held"]
        );
    }
}
