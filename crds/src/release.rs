//! Releases of the app in sidecar mode: `spec.strategy` and `status.release`.

use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::names::MemberId;

const DEFAULT_PERCENT: i64 = 25;

/// How app pods are replaced.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Strategy {
    /// Must be RollingUpdate, because the members' pods cannot all stop at once. Defaults to RollingUpdate. Mutable.
    #[serde(default, rename = "type", skip_serializing_if = "Option::is_none")]
    pub kind: Option<StrategyKind>,

    /// Limits of the rolling update. Defaults to 25% each. Mutable.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rolling_update: Option<RollingUpdate>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum StrategyKind {
    RollingUpdate,
}

/// Limits of a rolling update of the app pods.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct RollingUpdate {
    /// How many app pods may be unavailable: a number, or a percentage of `replicas`, rounded down. Defaults to 25%.
    /// Mutable.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub max_unavailable: Option<IntOrString>,

    /// How many pods may run in addition to `replicas`: a number, or a percentage of `replicas`, rounded up. Defaults
    /// to 25%. Mutable.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub max_surge: Option<IntOrString>,
}

/// The limits of a rolling update, in pods.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct UpdateLimits {
    pub max_unavailable: i32,
    pub max_surge: i32,
}

impl RollingUpdate {
    /// A percentage refers to all of the app's pods, as it did in the Deployment that this resource replaces.
    pub fn limits(&self, replicas: i32) -> UpdateLimits {
        let pods = |limit, round_up| in_pods(limit, replicas, round_up).unwrap_or(0);
        let max_surge = pods(self.max_surge.as_ref(), true);
        // An update needs room for one pod.
        let least = i32::from(max_surge == 0);
        UpdateLimits {
            max_unavailable: pods(self.max_unavailable.as_ref(), false).max(least),
            max_surge,
        }
    }

    /// Returns the names of the limits that are neither a number nor a percentage.
    pub(crate) fn malformed(&self) -> impl Iterator<Item = &'static str> {
        let limits = [
            ("maxUnavailable", &self.max_unavailable),
            ("maxSurge", &self.max_surge),
        ];
        let malformed = limits
            .into_iter()
            .filter(|(_, limit)| in_pods(limit.as_ref(), 0, false).is_none());
        malformed.map(|(name, _)| name)
    }
}

fn in_pods(limit: Option<&IntOrString>, replicas: i32, round_up: bool) -> Option<i32> {
    let percent = match limit {
        None => DEFAULT_PERCENT,
        Some(IntOrString::Int(pods)) => return Some(*pods).filter(|pods| *pods >= 0),
        Some(IntOrString::String(text)) => text.strip_suffix('%')?.parse::<u16>().ok()?.into(),
    };
    let hundredths = i64::from(replicas) * percent + if round_up { 99 } else { 0 };
    Some(i32::try_from(hundredths / 100).unwrap_or(i32::MAX))
}

/// A change of the app that has not reached all of its pods yet.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Release {
    /// The updated pod that is not Ready yet. Until it is, other pods are recreated from the last template that worked.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub canary: Option<Canary>,
}

/// The pod that a release waits for.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Canary {
    /// ID of the pod's member.
    pub member: MemberId,
    /// Hash of the spec that the pod runs. Another spec begins another release.
    #[schemars(length(max = 64))]
    pub revision: String,
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn update(fields: Value) -> RollingUpdate {
        serde_json::from_value(fields).unwrap()
    }

    #[test]
    fn percentages_are_rounded_as_in_a_deployment() {
        for (fields, replicas, expected) in [
            (json!({}), 3, (0, 1)),
            (json!({}), 5, (1, 2)),
            (json!({}), 20, (5, 5)),
            (json!({"maxUnavailable": 0, "maxSurge": "100%"}), 7, (0, 7)),
            (json!({"maxUnavailable": "10%", "maxSurge": 0}), 7, (1, 0)),
        ] {
            let limits = update(fields.clone()).limits(replicas);
            assert_eq!(
                (limits.max_unavailable, limits.max_surge),
                expected,
                "{fields} of {replicas}"
            );
        }
    }

    #[test]
    fn a_limit_is_a_number_or_a_percentage() {
        for limit in [json!(-1), json!("2"), json!("-5%"), json!("half")] {
            let update = update(json!({"maxSurge": limit, "maxUnavailable": "50%"}));
            assert_eq!(Vec::from_iter(update.malformed()), ["maxSurge"], "{limit}");
        }
    }
}
