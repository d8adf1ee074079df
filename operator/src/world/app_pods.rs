//! The Deployment of the pods that run the app without a member, and whether clients reach a member whose app is down.

use crds::status::AppPodCounts;
use jiff::Timestamp;
use k8s_openapi::api::apps::v1::DeploymentStrategy;

use super::object::{Lifecycle, Owner};

#[derive(Clone, Debug, Default, PartialEq)]
pub enum AppPods {
    #[default]
    Absent,
    Present(Box<Deployment>),
    /// Somebody else's Deployment has the name.
    Foreign,
    /// The operator may not read Deployments. Has the API server's message, like the next.
    Forbidden(String),
    Unreadable(String),
}

impl AppPods {
    pub fn deployment(&self) -> Option<&Deployment> {
        match self {
            Self::Present(deployment) => Some(deployment),
            _ => None,
        }
    }
}

#[derive(Clone, Debug, PartialEq)]
pub struct Deployment {
    pub uid: String,
    pub version: String,
    pub owner: Owner,
    pub lifecycle: Lifecycle,
    /// The Deployment's `spec.replicas`.
    pub desired: i32,
    pub strategy: Option<DeploymentStrategy>,
    /// Set while its deletion waits for its pods: when their grace period ends.
    pub grace_ends: Option<Timestamp>,
    pub pods: AppPodCounts,
    pub template_hash: String,
    /// `spec.restartedAt` when the template was written.
    pub restarted_at: Option<Timestamp>,
    /// Audience of the template's token, if it has one.
    pub audience: Option<String>,
    /// The ServiceAccount that this token is for.
    pub account: Option<String>,
    /// The last rolling update replaces pods without a valid token.
    pub adds_token: bool,
    /// Pods of an earlier template may exist.
    pub is_updating: bool,
    /// The pods have not become Ready within the Deployment's progress deadline.
    pub is_overdue: bool,
    /// Why Kubernetes cannot create pods.
    pub failure: Option<String>,
    pub retried_at: Option<Timestamp>,
}

impl Deployment {
    /// Whether some pod may lack a token for one of these audiences.
    pub fn lacks_token(&self, audiences: &[String]) -> bool {
        let is_valid = self
            .audience
            .as_ref()
            .is_some_and(|it| audiences.contains(it));
        !audiences.is_empty() && (!is_valid || self.adds_token && self.is_updating)
    }
}

/// Who has set `publishNotReadyAddresses` on the client Service.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum PublishedBy {
    #[default]
    Nobody,
    Operator,
    User,
}
