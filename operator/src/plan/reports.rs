//! What the plan reports about backups, access rules, quotas, autoscaling, app pods and CA rotation, as input for
//! conditions.

use crds::conditions::State;
use crds::quantity::of_bytes;
use crds::status::RotationStep;
use crds::{MemberId, Reason, names};
use jiff::Timestamp;
use taskstore_proto::level::Level;

use crate::described_enum::described_enum;
use crate::world::sizes::{Resource, describe};
use crate::world::{DefaultSecretProblem, Names, SecretState, rfc3339};

pub type Condition = (State, Reason, String);

pub fn yes(reason: Reason, message: impl Into<String>) -> Condition {
    (State::True, reason, message.into())
}

pub fn no(reason: Reason, message: impl Into<String>) -> Condition {
    (State::False, reason, message.into())
}

pub fn unknown(reason: Reason, message: impl Into<String>) -> Condition {
    (State::Unknown, reason, message.into())
}

/// Input for the BackupReady and BackupVerified conditions.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BackupReadiness {
    /// Validation error in `spec.backup`, and which backups it disables.
    pub invalid: Option<String>,
    pub validation: Validation,
    /// Why the log is not shipped although it should be.
    pub unshipped: Option<String>,
    pub unrecoverable: Option<String>,
    pub heartbeat_problem: Option<String>,
    /// A restore, possibly in another Kubernetes cluster, may be reading expired backups.
    pub is_pruning_postponed: bool,
    pub verified: Condition,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Validation {
    Accepted,
    Unchecked(String),
    /// Permanent until the destination or its permissions change.
    Rejected {
        message: String,
        at: Timestamp,
    },
    Unavailable(String),
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RotationProgress {
    pub step: RotationStep,
    /// Members that do not report which CAs they trust.
    pub unreported: Vec<MemberId>,
    /// Members that still use an earlier CA bundle. The kubelet updates their files within two minutes.
    pub behind: Vec<MemberId>,
    /// End of the overlap period for clients. `None` once it has passed.
    pub clients_until: Option<Timestamp>,
}

impl RotationProgress {
    pub fn message(&self, names: Names<'_>) -> String {
        let message = match self.step {
            RotationStep::OldSigns => "the new CA is trusted and will start signing",
            RotationStep::NewSigns => "the new CA is signing and the old CA will be removed",
        };
        let mut waits = Vec::new();
        if !self.unreported.is_empty() {
            waits.push(format!("{} can be reached", names.list(&self.unreported)));
        }
        if !self.behind.is_empty() {
            waits.push(format!(
                "the bundle is loaded by {}",
                names.list(&self.behind)
            ));
        }
        if let Some(until) = self.clients_until {
            waits.push(format!(
                "the overlap period for clients ends at {}",
                rfc3339(until)
            ));
        }
        let once = if waits.is_empty() { "" } else { " once " };
        format!(
            "CA rotation in progress: {message}{once}{}",
            waits.join(", and ")
        )
    }
}

described_enum! {
    /// Input for the AccessReady or the DefaultAccessReady condition.
    #[derive(Clone, Debug, PartialEq, Eq)]
    AccessState, condition(names) -> (Reason, String) {
        Open => (Reason::RulesCount, "authorization is disabled".into());

        Applied => (Reason::RulesCount, "the access rules are in effect".into());

        TooEarly(level: Level) => (Reason::RulesTooEarly, format!(
            "the access rules are not applied at feature level {level}; upgrade the store",
        ));

        Reduced(level: Level) => (Reason::RulesTooEarly, format!(
            "the access rules are in effect without the grants that feature level {level} lacks: oidc.extraAudiences, \
             and below level 9 also oidc, Monitor and namespace patterns; finalize the upgrade (spec.featureLevel)",
        ));

        Rejected(message: String) => (Reason::RulesRefused, format!(
            "spec.access: {message}; the last valid rules stay in effect until this is fixed",
        ));

        WaitForPods(members: Vec<MemberId>) => (Reason::RulesWaitForPods, format!(
            "the change of access takes effect once the pods of {} are recreated",
            names.list(members),
        ));

        WaitForAppPods => (Reason::RulesWaitForPods,
            "the change of access takes effect once the app pods are recreated with a token".into());

        DefaultSecret(name: String, problem: DefaultSecretProblem) =>
            (Reason::SecretInvalid, format!("Secret {name} {problem}"));

        Tokens(name: String, state: SecretState) => match state {
            SecretState::Invalid(what) =>
                (Reason::SecretInvalid, format!("Secret {name} referenced by spec.access is invalid: {what}")),
            SecretState::Missing | SecretState::Valid => (Reason::SecretMissing, format!(
                "Secret {name} referenced by spec.access was not found, so its tokens are rejected",
            )),
        };

        KeysUnread(message: String) => (Reason::KeysUnread, format!(
            "cannot fetch the ServiceAccount token signing keys (JWKS); until this is fixed, new tokens may be \
             rejected and revoked keys may stay valid: {message}",
        ));
    }
}

described_enum! {
    /// Input for the QuotasReady condition.
    #[derive(Clone, Debug, PartialEq, Eq)]
    QuotaState, condition -> Option<Condition> {
        Unset => None;

        Applied => Some(yes(Reason::QuotasApplied, "the quotas in spec.quotas are in effect"));

        Pending(level: Level) => Some(no(Reason::QuotasPending, format!(
            "spec.quotas is not in effect yet: the store has no budgets at feature level {level}; finalize the \
             upgrade (spec.featureLevel)",
        )));

        Rejected(message: String) => Some(no(Reason::QuotasRejected, format!(
            "spec.quotas: {message}; the previous quotas stay in effect until this is fixed",
        )));
    }
}

described_enum! {
    /// Input for the ScalingLimited condition, the worst first. Sizes are in bytes.
    #[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
    Scaling, condition(names) -> Condition {
        CannotStart(size: u64, problem: String) => yes(Reason::GrowthFailed, format!(
            "members cannot start with the {} of memory that autoscaling gave them; make room, or lower \
             spec.autoscaling.maxMemory: {problem}", of_bytes(*size).0,
        ));

        Failed(resource: Resource, size: u64, problem: String) => yes(Reason::GrowthFailed, format!(
            "{resource} cannot grow to {}, and all members keep serving: {problem}", of_bytes(*size).0,
        ));

        Overridden(member: MemberId, size: u64) => yes(Reason::LimitOverridden, format!(
            "{} has a memory limit of {}, less than the operator has set, so the store fills up before it grows; \
             set the request equal to the limit, or stop what lowers it", names.of(*member), of_bytes(*size).0,
        ));

        AboveMaximum(resource: Resource, size: u64) => yes(Reason::AboveMaximum, format!(
            "the data needs {} of {resource} per member, which a store recovered from this manifest would not get; \
             raise {}", of_bytes(*size).0, resource.max_field(),
        ));

        AtMaximum(resource: Resource) => yes(Reason::AtMaximum, format!(
            "the store is filling up, and no size up to {} adds {resource} capacity; raise it, add workers, or split \
             the store", resource.max_field(),
        ));

        Growing(resource: Resource, size: u64) =>
            no(Reason::Growing, format!("{resource} is growing to {}", of_bytes(*size).0));

        WithinRange(sizes: [(Resource, u64); 2]) =>
            no(Reason::WithinRange, format!("each member has {}", describe(sizes)));
    }
}

described_enum! {
    /// What the Progressing condition reports once the store itself has nothing to report.
    #[derive(Clone, Debug, PartialEq, Eq)]
    AppPodsState, condition(names) -> Condition {
        AfterMembers =>
            yes(Reason::WaitingForMembers, "the app pods follow once every member runs the current spec");

        Updating => yes(Reason::RollingOut, "updating the app pods");

        Terminating => yes(Reason::WaitingForPodDeletion, format!(
            "waiting for an earlier Deployment {} to be deleted", names::app_deployment(names.0),
        ));

        Overdue => yes(Reason::AppNotReady, format!(
            "the pods of Deployment {} have not become Ready; make room for them, or fix or revert spec.template",
            names::app_deployment(names.0),
        ));

        Foreign => yes(Reason::NameTaken, format!(
            "Deployment {} exists and does not belong to this cluster, so there are no app pods",
            names::app_deployment(names.0),
        ));

        Rejected(message: String) => yes(Reason::DeploymentRejected, message);

        Failed(message: String) => yes(Reason::WaitingForApiServer, message);
    }
}
