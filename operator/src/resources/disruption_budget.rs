//! Builds the voters' PodDisruptionBudget. `minAvailable` is an absolute number from the plan, never a percentage.

use crds::conditions::{self, Reason};
use crds::names::{self, label};
use crds::{ConditionType, TaskStoreCluster};
use k8s_openapi::api::policy::v1::{PodDisruptionBudget, PodDisruptionBudgetSpec};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::LabelSelector;
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;

use super::{member_selector, metadata};
use crate::world::{cluster_name, recorded};

/// `is_any_fenced` says whether a member still reports that it is fenced, even if the spec
/// has changed.
pub fn build(
    cluster: &TaskStoreCluster,
    min_available: u32,
    is_any_fenced: bool,
) -> PodDisruptionBudget {
    let mut selector = member_selector(cluster);
    selector.insert(label::VOTER.into(), label::TRUE.into());
    let min_available = i32::try_from(min_available).unwrap_or(i32::MAX);
    let are_all_plain = cluster.spec.template.is_none()
        && cluster.spec.fenced.is_empty()
        && !checks_for_successor(cluster)
        && !is_any_fenced;
    let unhealthy = match are_all_plain {
        // Keeping a pod that is not Ready protects nothing.
        true => "AlwaysAllow",
        // A pod may be not Ready because of its app, a fence or the successor check, while its voter is healthy.
        // Evicting all such pods at once would break the quorum.
        false => "IfHealthyBudget",
    };
    PodDisruptionBudget {
        metadata: metadata(cluster, names::disruption_budget(cluster_name(cluster))),
        spec: Some(PodDisruptionBudgetSpec {
            min_available: Some(IntOrString::Int(min_available)),
            selector: Some(LabelSelector {
                match_labels: Some(selector),
                ..Default::default()
            }),
            unhealthy_pod_eviction_policy: Some(unhealthy.into()),
            ..Default::default()
        }),
        ..Default::default()
    }
}

/// A sealed store is never ready again, and must not block drains.
fn checks_for_successor(cluster: &TaskStoreCluster) -> bool {
    let ready = conditions::get(&recorded(cluster).conditions, ConditionType::Ready);
    cluster
        .spec
        .backup
        .as_ref()
        .is_some_and(|it| it.allow_takeover)
        && ready.is_none_or(|it| it.reason != Reason::Sealed.as_str())
}
