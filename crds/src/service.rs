//! `spec.service`: the Service for clients.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// How clients reach the store.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ClientService {
    /// Service type: ClusterIP, NodePort or LoadBalancer. For external clients, add the names they use to
    /// `tls.hostNames`. Defaults to ClusterIP. Mutable.
    #[serde(default, rename = "type")]
    pub kind: ServiceType,

    /// IP family policy of the client Service: SingleStack, PreferDualStack or RequireDualStack. If unset, the Service
    /// keeps its policy, which for a new one is SingleStack in the Kubernetes cluster's primary family. Optional.
    /// Mutable.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ip_family_policy: Option<IpFamilyPolicy>,

    /// Labels for the client Service and the headless Service, at most 64. The prefix `taskstore.dev/` is reserved.
    /// Labels set by others are preserved. Optional. Mutable.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub labels: BTreeMap<String, String>,

    /// Annotations for the client Service, for example to configure a load balancer: at most 64, of up to 1024
    /// characters each. The prefix `taskstore.dev/` is reserved. Annotations set by others are preserved. Optional.
    /// Mutable.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub annotations: BTreeMap<String, String>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum ServiceType {
    #[default]
    ClusterIP,
    NodePort,
    LoadBalancer,
}

impl ServiceType {
    pub fn as_str(self) -> &'static str {
        match self {
            Self::ClusterIP => "ClusterIP",
            Self::NodePort => "NodePort",
            Self::LoadBalancer => "LoadBalancer",
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum IpFamilyPolicy {
    SingleStack,
    PreferDualStack,
    RequireDualStack,
}

impl IpFamilyPolicy {
    pub fn as_str(self) -> &'static str {
        match self {
            Self::SingleStack => "SingleStack",
            Self::PreferDualStack => "PreferDualStack",
            Self::RequireDualStack => "RequireDualStack",
        }
    }
}
