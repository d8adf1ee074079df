//! Errors that end a reconcile early. Waiting is not an error: it is part of the plan.

use crds::Reason;
use kube::core::Status;

use crate::certificates::CertificateError;

/// Cause that the API server gives for a rejected create in a terminating namespace.
const NAMESPACE_TERMINATING: &str = "NamespaceTerminating";

pub type Result<T = (), E = Error> = std::result::Result<T, E>;

#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("{context}: {}", api_message(source))]
    Kubernetes {
        context: &'static str,
        #[source]
        source: kube::Error,
    },
    /// The plan was based on an outdated version. The watch event for the newer one triggers another reconcile.
    #[error("{context}: the object changed since this action was planned")]
    Stale { context: &'static str },
    #[error("{kind} {name} exists and does not belong to this cluster")]
    NameTaken { kind: String, name: String },
    /// Garbage collection has not deleted a previous cluster's object yet.
    #[error("{kind} {name} still belongs to a previous cluster with this name")]
    Earlier { kind: String, name: String },
    #[error("{context} on {pod}: {} ({:?})", source.message(), source.code())]
    Member {
        pod: String,
        context: &'static str,
        #[source]
        source: Box<tonic::Status>,
    },
    #[error("{context} on {pod}: not connected")]
    NotConnected { pod: String, context: &'static str },
    #[error("spec.recovery.fromClaims lists {claim}: {why}")]
    PvcUnusable { claim: String, why: String },
    #[error("certificates: {0}")]
    Certificate(#[from] CertificateError),
    #[error("{context}: timed out")]
    TimedOut { context: &'static str },
}

impl Error {
    /// Returns the metric label and the condition reason. Errors without a reason are transient.
    fn classify(&self) -> (&'static str, Option<Reason>) {
        match self {
            Self::Kubernetes { .. } => ("kubernetes", Some(Reason::WaitingForApiServer)),
            Self::Stale { .. } => ("stale", None),
            Self::NameTaken { .. } => ("name_taken", Some(Reason::NameTaken)),
            Self::Earlier { .. } => ("earlier", None),
            Self::Member { .. } => ("member", Some(Reason::WaitingForMembers)),
            Self::NotConnected { .. } => ("not_connected", None),
            Self::PvcUnusable { .. } => ("claim_unfit", Some(Reason::AdoptionBlocked)),
            Self::Certificate(_) => ("certificate", Some(Reason::WaitingForCertificates)),
            Self::TimedOut { .. } => ("timed_out", Some(Reason::WaitingForApiServer)),
        }
    }

    pub fn kind(&self) -> &'static str {
        self.classify().0
    }

    pub fn reason(&self) -> Option<Reason> {
        self.classify().1
    }

    /// Whether retries will keep failing until someone grants a permission, raises a quota or changes a policy.
    pub fn is_rejection(&self) -> bool {
        self.api_status().is_some_and(is_rejection)
    }

    /// Nothing can be created in a terminating namespace, and Kubernetes deletes its objects by itself.
    pub fn is_namespace_terminating(&self) -> bool {
        let details = self.api_status().and_then(|status| status.details.as_ref());
        let mut causes = details.iter().flat_map(|details| &details.causes);
        causes.any(|cause| cause.reason == NAMESPACE_TERMINATING)
    }

    pub fn api_status(&self) -> Option<&Status> {
        match self {
            Self::Kubernetes {
                source: kube::Error::Api(status),
                ..
            } => Some(status),
            _ => None,
        }
    }
}

/// Whether the request itself was rejected as malformed, forbidden or invalid.
pub fn is_rejection(status: &Status) -> bool {
    matches!(status.code, 400 | 403 | 422)
}

/// Prefers the API server's own message.
fn api_message(error: &kube::Error) -> String {
    match error {
        kube::Error::Api(status) if !status.message.is_empty() => status.message.clone(),
        other => other.to_string(),
    }
}

/// Returns an API server message without the object at its start, like `persistentvolumeclaims "demo-1-1" is
/// forbidden: …`.
pub fn reason(message: &str) -> &str {
    let marks = [" is forbidden: ", " is invalid: "];
    let mut found = marks.iter().filter_map(|mark| message.split_once(mark));
    found.next().map_or(message, |(_, reason)| reason)
}

/// Converts the error of a change to an object. A missing object counts as changed.
pub fn outdated(context: &'static str) -> impl FnOnce(kube::Error) -> Error {
    move |source| match &source {
        kube::Error::Api(status) if status.is_not_found() => Error::Stale { context },
        _ => kubernetes(context)(source),
    }
}

/// Converts a client error. A conflict becomes `Stale`, because the object had changed before our write.
pub fn kubernetes(context: &'static str) -> impl FnOnce(kube::Error) -> Error {
    move |source| match &source {
        kube::Error::Api(status) if status.is_conflict() => Error::Stale { context },
        _ => Error::Kubernetes { context, source },
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The responses are from a Kubernetes 1.35 API server.
    #[test]
    fn a_terminating_namespace_differs_from_a_missing_permission() {
        let rejected = |details: serde_json::Value| {
            let status = serde_json::json!({
                "kind": "Status", "apiVersion": "v1", "metadata": {}, "status": "Failure",
                "message": "no", "reason": "Forbidden", "code": 403, "details": details,
            });
            let status = serde_json::from_value(status).expect("a Status");
            kubernetes("volume created")(kube::Error::Api(Box::new(status)))
        };
        let ends = rejected(serde_json::json!({
            "name": "demo-1-1", "kind": "persistentvolumeclaims", "causes": [{
                "reason": "NamespaceTerminating",
                "message": "namespace shop is being terminated",
                "field": "metadata.namespace",
            }],
        }));
        let forbidden = rejected(serde_json::json!({"kind": "persistentvolumeclaims"}));
        assert!(ends.is_namespace_terminating() && ends.is_rejection());
        assert!(!forbidden.is_namespace_terminating() && forbidden.is_rejection());
    }
}
