//! The operator's Prometheus metrics. No label contains a member name.

mod clusters;

use std::sync::{Arc, PoisonError, RwLock};
use std::time::Duration;

use crds::TaskStoreCluster;
use kube::runtime::reflector::Store;
use prometheus_client::encoding::text::encode;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::metrics::histogram::{Histogram, exponential_buckets};
use prometheus_client::registry::{Metric, Registry, Unit};

use self::clusters::Clusters;
use crate::clients::backups::BackupClient;
use crate::clients::comparisons::Comparisons;

type Labels<const N: usize> = [(&'static str, &'static str); N];

pub struct Metrics {
    registry: RwLock<Registry>,
    reconciles: Family<Labels<1>, Counter>,
    actions: Family<Labels<2>, Counter>,
    seconds: Histogram,
    pub leads: Gauge,
    pub status_writes: Counter,
}

impl Default for Metrics {
    fn default() -> Self {
        let mut all = Registry::with_prefix("taskstore_operator");
        // Buckets range from 0.5 ms to 16 s.
        let seconds = Histogram::new(exponential_buckets(0.0005, 2.0, 16));
        let (name, help) = ("reconcile_duration", "Duration of a reconcile");
        all.register_with_unit(name, help, Unit::Seconds, seconds.clone());
        let reconciles = "Cluster reconciles, by outcome";
        let leads = "1 if this operator is the elected leader, 0 if it is a standby";
        Self {
            reconciles: added(&mut all, "reconciles", reconciles),
            actions: added(&mut all, "actions", "Actions applied, by kind and outcome"),
            seconds,
            leads: added(&mut all, "leads", leads),
            status_writes: added(&mut all, "status_writes", "Status updates sent"),
            registry: RwLock::new(all),
        }
    }
}

fn added<M: Metric + Default + Clone>(registry: &mut Registry, name: &str, help: &str) -> M {
    let metric = M::default();
    registry.register(name, help, metric.clone());
    metric
}

impl Metrics {
    /// Registers a collector that reads these caches at each scrape.
    pub fn count(
        &self,
        caches: Vec<Store<TaskStoreCluster>>,
        backups: Arc<BackupClient>,
        comparisons: Arc<Comparisons>,
    ) {
        let registry = self.registry.write();
        let mut registry = registry.unwrap_or_else(PoisonError::into_inner);
        registry.register_collector(Box::new(Clusters {
            caches,
            backups,
            comparisons,
        }));
    }

    pub fn reconciled(&self, outcome: &'static str, took: Duration) {
        let labels = [("outcome", outcome)];
        self.reconciles.get_or_create(&labels).inc();
        self.seconds.observe(took.as_secs_f64());
    }

    pub fn action(&self, action: &'static str, is_ok: bool) {
        let outcome = if is_ok { "ok" } else { "failed" };
        let labels = [("action", action), ("outcome", outcome)];
        self.actions.get_or_create(&labels).inc();
    }

    pub fn text(&self) -> String {
        let mut text = String::new();
        let registry = self.registry.read().unwrap_or_else(PoisonError::into_inner);
        encode(&mut text, &registry).expect("writing to a string cannot fail");
        text
    }
}

#[cfg(test)]
mod tests {
    use crds::{ConditionType, Reason};
    use kube::runtime::{reflector, watcher};

    use super::*;

    /// Returns the metrics of clusters with one condition each: name, type, status and reason.
    pub fn text_of(clusters: &[[&str; 4]]) -> String {
        let (store, mut writer) = reflector::store();
        for [name, condition, status, reason] in clusters {
            let cluster = serde_json::json!({
                "metadata": {"name": name, "namespace": "shop", "creationTimestamp": "2026-01-01T00:00:00Z"},
                "spec": {"backup": {"destination": {"url": "s3://b"}, "logShipping": false}},
                "status": {"conditions": [{
                    "type": condition, "status": status, "reason": reason, "message": "",
                    "lastTransitionTime": "2026-01-01T00:00:00Z",
                }]},
            });
            let cluster = serde_json::from_value(cluster).expect("a cluster");
            writer.apply_watcher_event(&watcher::Event::Apply(cluster));
        }
        let metrics = Metrics::default();
        metrics.count(
            vec![store],
            BackupClient::new(tokio::sync::mpsc::channel(1).0),
            Comparisons::new(tokio::sync::mpsc::channel(1).0),
        );
        metrics.reconciled("settled", Duration::ZERO);
        metrics.action("CreatePod", true);
        metrics.text()
    }

    /// An alert on a metric, a condition or a reason that the operator never reports would never fire.
    #[test]
    fn chart_alerts_and_dashboard_use_existing_metrics() {
        let exported = text_of(&[["a", "Quorate", "True", "QuorumAlive"]]);
        let chart = concat!(env!("CARGO_MANIFEST_DIR"), "/../charts/taskstore");
        let alerts = std::fs::read_to_string(format!("{chart}/templates/alerts.yaml"));
        let alerts = alerts.expect("the chart has alerts");
        let dashboard = std::fs::read_to_string(format!("{chart}/dashboards/operator.json"));
        let dashboard = dashboard.expect("the chart has a dashboard");
        let message = dashboard.split(|letter: char| letter != '_' && !letter.is_ascii_lowercase());
        for name in message.filter(|word| word.starts_with("taskstore_operator_")) {
            let family = name.trim_end_matches("_total").trim_end_matches("_bucket");
            assert!(exported.contains(&format!("# TYPE {family} ")), "{name}");
        }
        let asked = alerts.lines().filter(|line| line.contains("expr: "));
        let mut count = 0;
        for line in asked {
            let mut names =
                line.split(|letter: char| letter != '_' && !letter.is_ascii_lowercase());
            let name = names.find(|word| word.starts_with("taskstore_operator_"));
            let name = name.expect("a metric of ours");
            assert!(exported.contains(&format!("# TYPE {name} ")), "{line}");
            // Each pair is the text before a quoted label value, and that value.
            let labels: Vec<&str> = line.split('"').collect();
            for label in labels.as_chunks::<2>().0 {
                let is_known: fn(&str) -> bool = match label[0].trim_start_matches([',', '{']) {
                    head if head.ends_with("condition=") => {
                        |word| ConditionType::parse(word).is_some()
                    }
                    head if head.starts_with("reason") => |word| Reason::parse(word).is_some(),
                    _ => continue,
                };
                for word in label[1].split('|') {
                    assert!(is_known(word), "{word} in {line}");
                    count += 1;
                }
            }
        }
        assert!(count >= 9, "{count}");
    }
}
