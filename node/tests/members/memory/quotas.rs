//! Tests namespace quotas. They need no cgroup.

use overload::tenant::{MIB, task};
use taskstore_api::v1;

use super::promises::{check, metric};
use super::tenants;
use crate::support::{Cluster, create_in};

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn a_quota_stops_growth_and_deletes_nothing_when_it_is_lowered() {
    let mut cluster = Cluster::serving(3).await;
    let (tenant, bystander) = tenants(&cluster).await;
    let set_quota = async |cluster: &Cluster, memory_bytes: usize, storage_bytes: usize| {
        let quotas = vec![v1::Quota {
            namespaces: vec!["flo*".into()],
            memory_bytes: memory_bytes as u64,
            storage_bytes: storage_bytes as u64,
        }];
        let set = async || {
            let (mut admin, quotas) = (cluster.admin(cluster.leader().await).await, quotas.clone());
            Ok(admin.set_quotas(v1::SetQuotasRequest { quotas }).await?)
        };
        cluster.wait("new quotas", set).await.unwrap();
    };
    let is_at_quota = async |cluster: &Cluster, resource: &str, limit: usize| {
        let mut request = create_in("flood", "rejected");
        request.task = Some(task(MIB));
        let error = tenant.client.create(request).await.unwrap_err();
        tenant.rejected(error.reason(), &error.message);
        let text = limit.to_string();
        for (key, value) in [("cause", "quota"), ("resource", resource), ("limit", &text)] {
            assert!(
                error.facts.contains(&(key.into(), value.into())),
                "{error:?}"
            );
        }
        let labels = format!(r#"{{queue_namespace="flood",resource="{resource}"}}"#);
        let series = format!("taskstore_namespace_limit_bytes{labels}");
        let is_reported = async || {
            let reported = metric(cluster, cluster.leader().await, &series).await;
            reported.is_ok_and(|bytes| bytes == limit as u64)
        };
        cluster.until_true(&series, is_reported).await;
        bystander.round_trip().await;
    };

    set_quota(&cluster, 0, 4 * MIB).await;
    tenant.fill("payloads", 3, || task(MIB)).await;
    assert!(!tenant.create("payloads", vec![task(MIB)]).await);
    assert_eq!(tenant.stats("payloads").await.available, 3);
    is_at_quota(&cluster, "storage", 4 * MIB).await;

    set_quota(&cluster, 2 * MIB, 0).await;
    assert!(tenant.add_ballast().await);
    tenant.fill("small", usize::MAX, || task(0)).await;
    is_at_quota(&cluster, "memory", 2 * MIB).await;

    set_quota(&cluster, MIB / 2, 0).await;
    let leader = cluster.leader().await;
    cluster.start(leader);
    cluster.until_ready(leader).await;
    is_at_quota(&cluster, "memory", MIB / 2).await;
    check(&cluster, &tenant, &bystander).await;
}
