//! Spreads members across nodes and zones.
//!
//! Many clusters have no zone labels: most local ones, k3s and bare metal. Topology spread constraints exclude every
//! node that lacks their key, while anti-affinity does not. So zones use anti-affinity, and a spread constraint only if
//! all nodes have a zone.
//!
//! A lost member's pod may still exist when its replacement is scheduled. No required rule separates the two, or the
//! replacement would not fit in a cluster with as many nodes as members. The scheduler applies the rules of both pods,
//! so each needs an exception for the other. Preferred rules do separate them, because the lost member's node may be
//! dead. If every node has a member, the replacement prefers the lost member's node.

use crds::cluster::Spread;
use crds::job::Job;
use crds::names::label;
use crds::{MemberId, TaskStoreCluster};
use k8s_openapi::api::core::v1::{PodAntiAffinity, PodSpec, TopologySpreadConstraint};
use serde_json::{Value, json};

use super::{manifest, member_selector};
use crate::world::{Observed, job};

pub const ZONE: &str = "topology.kubernetes.io/zone";
pub const HOSTNAME: &str = "kubernetes.io/hostname";
const WEIGHT: i32 = 100;

/// Scheduling inputs at the time a member's pod is created.
#[derive(Clone, Copy, Debug, Default)]
pub struct Placement {
    pub replaces: Option<MemberId>,
    /// Whether every node for members has a zone label. False if the operator may not read nodes.
    pub has_zones: bool,
}

impl Placement {
    pub fn of(cluster: &TaskStoreCluster, observed: &Observed, member: MemberId) -> Self {
        let job = job(cluster).map(Job::fields);
        Self {
            replaces: job
                .filter(|job| job.members.contains(&member))
                .and_then(|job| job.replaces),
            has_zones: observed.has_zones,
        }
    }
}

pub fn add_spread_rules(
    cluster: &TaskStoreCluster,
    member: MemberId,
    placement: Placement,
    spec: &mut PodSpec,
) {
    let others = || others(cluster, member, placement.replaces);
    // Preferred rules have no exception: a lost member's node is often dead, and looks free until it is tainted.
    let all = || all_members(cluster);
    let is_required = cluster.spec.scheduling.spread == Spread::Required;
    let mut preferred = vec![apart(HOSTNAME, all())];
    if !(is_required && placement.has_zones) {
        preferred.push(apart(ZONE, all()));
    }
    let constraint = if is_required {
        require(spec, apart(HOSTNAME, others()));
        placement
            .has_zones
            .then(|| spread(ZONE, "DoNotSchedule", others()))
    } else {
        preferred.extend(placement.replaces.map(|_| apart(HOSTNAME, others())));
        // Sharing a node is worse than sharing a zone, so two rules penalize it.
        Some(spread(HOSTNAME, "ScheduleAnyway", all()))
    };
    if let Some(constraint) = constraint {
        let constraints = spec.topology_spread_constraints.get_or_insert_default();
        constraints.push(constraint);
    }
    let weighted = |term| manifest(json!({"weight": WEIGHT, "podAffinityTerm": term}));
    let known = &mut anti_affinity(spec).preferred_during_scheduling_ignored_during_execution;
    known
        .get_or_insert_default()
        .extend(preferred.iter().map(weighted));
}

fn anti_affinity(spec: &mut PodSpec) -> &mut PodAntiAffinity {
    let affinity = spec.affinity.get_or_insert_default();
    affinity.pod_anti_affinity.get_or_insert_default()
}

/// Adds a required anti-affinity term.
fn require(spec: &mut PodSpec, term: Value) {
    let known = &mut anti_affinity(spec).required_during_scheduling_ignored_during_execution;
    known.get_or_insert_default().push(manifest(term));
}

fn apart(key: &str, from: Value) -> Value {
    json!({"topologyKey": key, "labelSelector": from})
}

fn spread(key: &str, when: &str, over: Value) -> TopologySpreadConstraint {
    manifest(json!({
        "maxSkew": 1,
        "topologyKey": key,
        "whenUnsatisfiable": when,
        // Exclude tainted nodes, or a dead node would count as an empty domain forever and block the others.
        "nodeTaintsPolicy": "Honor",
        "labelSelector": over,
    }))
}

fn all_members(cluster: &TaskStoreCluster) -> Value {
    json!({"matchLabels": member_selector(cluster)})
}

/// Selects the pods that a member is kept apart from: those of all members, except the one that it replaces and
/// the one that replaces it.
fn others(cluster: &TaskStoreCluster, member: MemberId, replaces: Option<MemberId>) -> Value {
    let not =
        |key, id: MemberId| json!({"key": key, "operator": "NotIn", "values": [id.to_string()]});
    let mut except = vec![not(label::REPLACES, member)];
    except.extend(replaces.map(|replaced| not(label::MEMBER_ID, replaced)));
    json!({"matchLabels": member_selector(cluster), "matchExpressions": except})
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixtures;

    /// Returns what a new member's pod asks of the scheduler: its affinity, and its topology constraints.
    fn rules(spec: Value, has_zones: bool) -> (Value, Value) {
        let cluster = fixtures::cluster(spec);
        let placement = Placement {
            replaces: Some(MemberId(2)),
            has_zones,
        };
        let theirs = json!({
            "containers": [],
            "affinity": {
                "nodeAffinity": {},
                "podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [{"topologyKey": "rack"}]},
            },
            "topologySpreadConstraints": [
                {"maxSkew": 2, "topologyKey": "rack", "whenUnsatisfiable": "DoNotSchedule"},
            ],
        });
        let mut pod: PodSpec = serde_json::from_value(theirs).expect("a pod");
        add_spread_rules(&cluster, MemberId(4), placement, &mut pod);
        (json!(pod.affinity), json!(pod.topology_spread_constraints))
    }

    /// A constraint on a label that a node lacks would exclude the node or have no effect.
    #[test]
    fn no_rule_needs_a_zone_label_where_nodes_may_have_none() {
        let others = json!({
            "matchLabels": {"app.kubernetes.io/component": "member", "taskstore.dev/cluster": "demo"},
            "matchExpressions": [
                {"key": "taskstore.dev/replaces", "operator": "NotIn", "values": ["4"]},
                {"key": "taskstore.dev/member-id", "operator": "NotIn", "values": ["2"]},
            ],
        });
        let all = json!({"matchLabels": others["matchLabels"]});
        let apart = |key: &str| json!({"labelSelector": others, "topologyKey": key});
        let rather = |key: &str| json!({"podAffinityTerm": {"labelSelector": all, "topologyKey": key}, "weight": 100});
        // Without a free node, the successor goes to the node of the lost member rather than to that of a healthy one.
        let rather_not_others = json!({"podAffinityTerm": apart(HOSTNAME), "weight": 100});
        let spread = |key: &str, when: &str, over: &Value| {
            json!({
                "labelSelector": over, "maxSkew": 1, "nodeTaintsPolicy": "Honor", "topologyKey": key,
                "whenUnsatisfiable": when,
            })
        };
        let rack = json!({"topologyKey": "rack"});
        let theirs =
            json!({"maxSkew": 2, "topologyKey": "rack", "whenUnsatisfiable": "DoNotSchedule"});
        let (soft, required) = (json!({}), json!({"scheduling": {"spread": "Required"}}));
        for (spec, has_zones, hard, preferred, constraints) in [
            (
                &soft,
                false,
                json!([rack]),
                json!([rather(HOSTNAME), rather(ZONE), rather_not_others]),
                json!([theirs, spread(HOSTNAME, "ScheduleAnyway", &all)]),
            ),
            (
                &required,
                false,
                json!([rack, apart(HOSTNAME)]),
                json!([rather(HOSTNAME), rather(ZONE)]),
                json!([theirs]),
            ),
            (
                &required,
                true,
                json!([rack, apart(HOSTNAME)]),
                json!([rather(HOSTNAME)]),
                json!([theirs, spread(ZONE, "DoNotSchedule", &others)]),
            ),
        ] {
            let (affinity, found) = rules(spec.clone(), has_zones);
            assert_eq!(affinity["nodeAffinity"], json!({}), "the user's rules stay");
            let found_apart = &affinity["podAntiAffinity"];
            let (must, may) = ("required", "preferred");
            let rules =
                |how: &str| &found_apart[format!("{how}DuringSchedulingIgnoredDuringExecution")];
            assert_eq!(
                (rules(must), rules(may), &found),
                (&hard, &preferred, &constraints)
            );
        }
    }
}
