//! The table of error reasons, and the conversion of every internal error to one. Each protocol renders a [`Problem`]
//! in its own format.

use std::fmt::Display;

use http::StatusCode;
use taskstore_wire::v1;
use tonic::Code;

use limits::KEY_BYTES_MAX;
use service::pool::Exhausted;
use service::request::{Error, UnavailableCause};
use state::model::{LimitKind, QueueLimit, Rejection, TaskState};
use state::validate::{Invalid, shortened};

/// The `domain` of every `ErrorInfo`.
pub const DOMAIN: &str = "taskstore.dev";

/// Error texts may quote the request, so they are cut to these lengths.
pub const DETAIL_BYTES_MAX: usize = 512;
const FIELD_BYTES_MAX: usize = 128;

/// Each row is `Variant: gRPC code, HTTP status, reason, title`.
macro_rules! reasons {
    ($($(#[$doc:meta])* $reason:ident: $code:ident, $status:literal, $name:literal, $title:literal;)+) => {
        #[derive(Debug, Clone, Copy, PartialEq, Eq)]
        pub enum Reason {
            $($(#[$doc])* $reason,)+
        }

        impl Reason {
            fn parse(text: &str) -> Option<Reason> {
                match text {
                    $($name => Some(Reason::$reason),)+
                    _ => None,
                }
            }

            pub(crate) fn row(self) -> (Code, u16, &'static str, &'static str) {
                match self {
                    $(Reason::$reason => (Code::$code, $status, $name, $title),)+
                }
            }
        }
    };
}

reasons! {
    InvalidField: InvalidArgument, 400, "INVALID_FIELD", "invalid field";
    TooLarge: InvalidArgument, 413, "TOO_LARGE", "request too large";
    PageTokenInvalid: InvalidArgument, 400, "PAGE_TOKEN_INVALID", "invalid page token";
    IdTooOld: InvalidArgument, 400, "ID_TOO_OLD", "the timestamp in the id is too old";
    TaskNotFound: NotFound, 404, "TASK_NOT_FOUND", "task not found";
    Duplicate: AlreadyExists, 409, "DUPLICATE", "a different task has this id";
    LeaseLost: FailedPrecondition, 409, "LEASE_LOST", "lease lost";
    QueueFull: ResourceExhausted, 429, "QUEUE_FULL", "the queue or store is full";
    Quota: ResourceExhausted, 429, "QUOTA", "too many requests";
    DiskHighWater: ResourceExhausted, 507, "DISK_HIGH_WATER", "a voter's disk is nearly full";
    FeatureNotActive: Unimplemented, 501, "FEATURE_NOT_ACTIVE", "feature not available";
    TaskDiscarded: AlreadyExists, 409, "TASK_DISCARDED", "the task already exists and was discarded";
    TaskCancelled: AlreadyExists, 409, "TASK_CANCELLED", "the task already exists and was cancelled";
    WrongState: FailedPrecondition, 409, "WRONG_STATE", "not allowed in the current state";
    StepFinal: FailedPrecondition, 409, "STEP_FINAL", "the workflow step can no longer be retried";
    PayloadGone: FailedPrecondition, 409, "PAYLOAD_GONE", "the payload is no longer stored";
    NoLeader: Unavailable, 503, "NO_LEADER", "no leader";
    NotReady: Unavailable, 503, "NOT_READY", "member not ready";
    OutcomeUnknown: DeadlineExceeded, 504, "OUTCOME_UNKNOWN", "the request may or may not have been applied";
    RequestIdReused: InvalidArgument, 422, "REQUEST_ID_REUSED", "a different transaction has this request id";
    NotANumber: FailedPrecondition, 409, "NOT_A_NUMBER", "the value is not a decimal number";
    Compacted: OutOfRange, 410, "COMPACTED", "the revision has been compacted";
    RevisionMismatch: FailedPrecondition, 412, "REVISION_MISMATCH", "revision mismatch";
    /// HTTP only, as is the next one.
    RecordNotFound: NotFound, 404, "RECORD_NOT_FOUND", "record not found";
    LeaseHeld: FailedPrecondition, 409, "LEASE_HELD", "the record is leased by another holder";
    ScheduleNotFound: NotFound, 404, "SCHEDULE_NOT_FOUND", "schedule not found";
    /// The client has seen a later incarnation than this member's, or a standby has taken over.
    WrongIncarnation: FailedPrecondition, 421, "WRONG_INCARNATION", "the member belongs to an earlier incarnation, or the namespace to another store";
    /// A cross-site or DNS rebinding request from a browser.
    OtherSite: PermissionDenied, 403, "OTHER_SITE", "cross-site request rejected";
    TokenMissing: Unauthenticated, 401, "TOKEN_MISSING", "authentication required";
    TokenExpired: Unauthenticated, 401, "TOKEN_EXPIRED", "token expired";
    TokenInvalid: Unauthenticated, 401, "TOKEN_INVALID", "invalid token";
    NotAllowed: PermissionDenied, 403, "NOT_ALLOWED", "permission denied";
    PathNotFound: Unimplemented, 404, "PATH_NOT_FOUND", "path not found";
    /// HTTP only, as is the next one.
    MethodNotAllowed: Unimplemented, 405, "METHOD_NOT_ALLOWED", "method not allowed";
    BodyCompressed: Unimplemented, 415, "BODY_COMPRESSED", "compressed bodies are not supported";
    Internal: Internal, 500, "INTERNAL", "internal error";
}

impl Reason {
    pub fn code(self) -> Code {
        self.row().0
    }

    pub fn status(self) -> StatusCode {
        StatusCode::from_u16(self.row().1).expect("the table has valid status codes")
    }

    pub fn as_str(self) -> &'static str {
        self.row().2
    }
}

pub type ApiResult<T> = Result<T, Problem>;

/// An error for a client, named after the problem details of RFC 9457. `metadata` identifies the offending field, limit
/// or id in machine-readable form.
#[derive(Debug, Clone, PartialEq)]
pub struct Problem {
    pub reason: Reason,
    pub detail: String,
    pub metadata: Vec<(&'static str, String)>,
    pub retry_after_ms: Option<u64>,
    /// The conflicting record. Only HTTP reports it.
    pub record: Option<Box<v1::Record>>,
}

impl Problem {
    pub fn new(reason: Reason, detail: impl Into<String>) -> Problem {
        Problem {
            reason,
            detail: shortened(detail.into(), DETAIL_BYTES_MAX),
            metadata: Vec::new(),
            retry_after_ms: None,
            record: None,
        }
    }

    /// `bound` is the violated constraint, worded to follow the field name: "must be 0 to 9".
    pub fn field(field: impl Into<String>, bound: impl Into<String>) -> Problem {
        Problem::for_field(Reason::InvalidField, field.into(), bound.into())
    }

    /// Appends a likely cause or a remedy.
    pub fn with_hint(mut self, hint: &str) -> Problem {
        self.detail = shortened(format!("{}; {hint}", self.detail), DETAIL_BYTES_MAX);
        self
    }

    pub fn malformed(field: impl Into<String>, cause: impl Display) -> Problem {
        Problem::field(field, format!("is malformed: {cause}"))
    }

    pub fn internal(detail: &str) -> Problem {
        Problem::new(Reason::Internal, detail)
    }

    pub fn too_large(field: impl Into<String>, bound: impl Into<String>) -> Problem {
        Problem::for_field(Reason::TooLarge, field.into(), bound.into())
    }

    fn for_field(reason: Reason, field: String, bound: String) -> Problem {
        let field = shortened(field, FIELD_BYTES_MAX);
        let bound = shortened(bound, DETAIL_BYTES_MAX - FIELD_BYTES_MAX - 1);
        Problem::new(reason, format!("{field} {bound}"))
            .with("field", field)
            .with("bound", bound)
    }

    pub fn with(mut self, name: &'static str, value: impl ToString) -> Problem {
        // The longest value that a client needs in full is a record key.
        let value = shortened(value.to_string(), KEY_BYTES_MAX);
        self.metadata.push((name, value));
        self
    }

    pub(crate) fn retry_after_ms(mut self, retry_after_ms: u64) -> Problem {
        self.retry_after_ms = Some(retry_after_ms);
        self
    }

    fn with_limit(self, bound: String) -> Problem {
        self.with("bound", bound).retry_after_ms(FULL_RETRY_MS)
    }

    pub fn compressed(reason: Reason, what: &str) -> Problem {
        let detail = format!("{what} is compressed, which the store does not support");
        Problem::new(reason, detail).with(ACCEPT_ENCODING_KEY, "identity")
    }

    pub fn into_item(self) -> v1::ItemError {
        v1::ItemError {
            code: self.reason.code() as i32,
            reason: self.reason.as_str().to_owned(),
            cancelled: self.metadata.iter().any(|(name, _)| *name == CANCELLED_KEY),
            message: self.detail,
        }
    }
}

/// The metadata key for the encodings that the store accepts.
pub(crate) const ACCEPT_ENCODING_KEY: &str = "accept_encoding";

/// The metadata key that marks the lost lease of a cancelled step.
const CANCELLED_KEY: &str = "cancelled";

const DISK_RETRY_MS: u64 = 5_000;
const FULL_RETRY_MS: u64 = 1_000;
const POOL_RETRY_MS: u64 = 200;

impl From<v1::ItemError> for Problem {
    fn from(error: v1::ItemError) -> Problem {
        let reason = Reason::parse(&error.reason).unwrap_or(Reason::Internal);
        Problem::new(reason, error.message)
    }
}

impl From<Exhausted> for Problem {
    fn from(exhausted: Exhausted) -> Problem {
        Problem::new(Reason::Quota, exhausted.to_string()).retry_after_ms(POOL_RETRY_MS)
    }
}

impl From<Invalid> for Problem {
    fn from(invalid: Invalid) -> Problem {
        match invalid.is_too_large {
            true => Problem::too_large(invalid.field, invalid.bound),
            false => Problem::field(invalid.field, invalid.bound),
        }
    }
}

impl From<Error> for Problem {
    fn from(error: Error) -> Problem {
        let detail = error.to_string();
        let problem = |reason| Problem::new(reason, detail);
        match error {
            Error::Rejected(rejection) => rejection.into(),
            Error::Unavailable {
                cause,
                retry_after_ms,
                ..
            } => {
                let reason = match cause {
                    UnavailableCause::NoLeader => Reason::NoLeader,
                    UnavailableCause::NotReady => Reason::NotReady,
                    UnavailableCause::Sealed => return problem(Reason::WrongIncarnation),
                };
                problem(reason).retry_after_ms(retry_after_ms)
            }
            Error::Overloaded {
                bound,
                retry_after_ms,
            } => {
                let problem = problem(Reason::Quota).with("bound", bound);
                problem.retry_after_ms(retry_after_ms)
            }
            Error::DiskHighWater => problem(Reason::DiskHighWater).retry_after_ms(DISK_RETRY_MS),
            Error::OutcomeUnknown { .. } => problem(Reason::OutcomeUnknown),
            Error::TooLarge { bound } => problem(Reason::TooLarge).with("bound", bound),
            Error::Compacted => problem(Reason::Compacted),
        }
    }
}

impl From<Rejection> for Problem {
    fn from(rejection: Rejection) -> Problem {
        let detail = rejection.to_string();
        let problem = |reason| Problem::new(reason, detail);
        match rejection {
            Rejection::Duplicate { id } => problem(Reason::Duplicate).with("id", id),
            Rejection::TaskNotFound { id } => problem(Reason::TaskNotFound).with("id", id),
            Rejection::LeaseLost { id } => problem(Reason::LeaseLost).with("id", id),
            Rejection::LeaseCancelled { id } => problem(Reason::LeaseLost)
                .with("id", id)
                .with(CANCELLED_KEY, true),
            Rejection::StepFinal { id } => problem(Reason::StepFinal).with("id", id),
            Rejection::IdTooOld { id } => problem(Reason::IdTooOld).with("id", id),
            Rejection::PayloadGone { id } => problem(Reason::PayloadGone).with("id", id),
            Rejection::TaskChanged { id } => problem(Reason::RevisionMismatch).with("id", id),
            Rejection::ParentStarted { id }
            | Rejection::NeedsSuccess { id }
            | Rejection::CancelledLater { id }
            | Rejection::WorkflowLive { id } => problem(Reason::WrongState).with("id", id),
            Rejection::AlreadyEnded { id, state } => match state {
                TaskState::Cancelled => problem(Reason::TaskCancelled).with("id", id),
                _ => problem(Reason::TaskDiscarded).with("id", id),
            },
            Rejection::WrongState { id, state } => problem(Reason::WrongState)
                .with("id", id)
                .with("state", state),
            Rejection::RecordLeaseLost { key } => problem(Reason::LeaseLost).with("key", key),
            Rejection::NotANumber { key } => problem(Reason::NotANumber).with("key", key),
            Rejection::RequestIdReused { request_id } => {
                problem(Reason::RequestIdReused).with("request_id", request_id)
            }
            Rejection::QueueInUse { queue, .. } | Rejection::QueueHasSteps { queue, .. } => {
                problem(Reason::WrongState).with("queue", queue)
            }
            Rejection::NamespaceMoved { .. } | Rejection::NamespaceNotServed { .. } => {
                problem(Reason::WrongIncarnation)
            }
            Rejection::SettingsConflict(conflict) => {
                Problem::field(conflict.field(), conflict.to_string())
            }
            Rejection::NamespaceNotMoved { .. } => problem(Reason::WrongState),
            Rejection::ScheduleNotFound { name } => {
                problem(Reason::ScheduleNotFound).with("name", name)
            }
            Rejection::FeatureNotActive { level } => {
                problem(Reason::FeatureNotActive).with("level", level)
            }
            Rejection::Contradiction { .. } | Rejection::ChangedTwice { .. } => {
                problem(Reason::InvalidField)
            }
            Rejection::Full { bound } => problem(Reason::QueueFull).with_limit(bound),
            Rejection::Quota { bound } => problem(Reason::Quota).with_limit(bound),
            Rejection::AtLimit { limit, max } => {
                let reason = match limit {
                    LimitKind::WriteBytes => Reason::Quota,
                    LimitKind::WorkflowSteps => Reason::TooLarge,
                    _ => Reason::QueueFull,
                };
                problem(reason).with_limit(format!("{max} {}", limit.unit()))
            }
            Rejection::QueueFull {
                queue,
                setting,
                limit,
            } => problem(Reason::QueueFull)
                .with("queue", queue)
                .with("setting", setting)
                .with_limit(limit.to_string()),
            Rejection::NoSpace(shortage) => problem(match shortage.is_temporary {
                true => Reason::Quota,
                false => Reason::QueueFull,
            })
            .with("namespace", shortage.namespace)
            .with("resource", shortage.resource)
            .with("cause", shortage.cause)
            .with("used", shortage.used_bytes)
            .with("limit", shortage.limit_bytes)
            .with_limit(format!("{} bytes", shortage.limit_bytes)),
            Rejection::PayloadOverQueueLimit { queue, limit, .. } => problem(Reason::TooLarge)
                .with("queue", queue)
                .with("setting", QueueLimit::Bytes)
                .with("bound", limit),
            Rejection::NotAllowed(denial) => problem(Reason::NotAllowed)
                .with("caller", denial.caller)
                .with("right", denial.permission)
                .with("scope", denial.scope),
        }
    }
}

#[cfg(test)]
mod tests {
    use axum::response::IntoResponse;
    use http::header::{CONTENT_TYPE, RETRY_AFTER};
    use tonic::Status;
    use tonic_types::StatusExt;

    use super::*;
    use state::model::{Level, TaskId};

    fn id() -> TaskId {
        TaskId::parse("a-1").unwrap()
    }

    #[test]
    fn service_errors_map_to_their_code_status_and_reason() {
        let unavailable = |cause| Error::Unavailable {
            cause,
            reason: "r".into(),
            retry_after_ms: 50,
        };
        #[rustfmt::skip]
        let table = [
            (Error::Rejected(Rejection::Duplicate { id: id() }), Code::AlreadyExists, 409, "DUPLICATE", None),
            (Error::Rejected(Rejection::TaskNotFound { id: id() }), Code::NotFound, 404, "TASK_NOT_FOUND", None),
            (Error::Rejected(Rejection::LeaseLost { id: id() }), Code::FailedPrecondition, 409, "LEASE_LOST", None),
            (Error::Rejected(Rejection::IdTooOld { id: id() }), Code::InvalidArgument, 400, "ID_TOO_OLD", None),
            (Error::Rejected(Rejection::Full { bound: "b".into() }), Code::ResourceExhausted, 429, "QUEUE_FULL", Some("1")),
            (Error::Rejected(Rejection::FeatureNotActive { level: Level(2) }), Code::Unimplemented, 501, "FEATURE_NOT_ACTIVE", None),
            (Error::Rejected(Rejection::AlreadyEnded { id: id(), state: TaskState::Cancelled }), Code::AlreadyExists, 409, "TASK_CANCELLED", None),
            (Error::Rejected(Rejection::AlreadyEnded { id: id(), state: TaskState::Discarded }), Code::AlreadyExists, 409, "TASK_DISCARDED", None),
            (Error::Rejected(Rejection::WrongState { id: id(), state: TaskState::Completed }), Code::FailedPrecondition, 409, "WRONG_STATE", None),
            (Error::Rejected(Rejection::PayloadGone { id: id() }), Code::FailedPrecondition, 409, "PAYLOAD_GONE", None),
            (unavailable(UnavailableCause::NoLeader), Code::Unavailable, 503, "NO_LEADER", Some("1")),
            (unavailable(UnavailableCause::NotReady), Code::Unavailable, 503, "NOT_READY", Some("1")),
            (Error::Overloaded { bound: "b".into(), retry_after_ms: 1_500 }, Code::ResourceExhausted, 429, "QUOTA", Some("2")),
            (Error::DiskHighWater, Code::ResourceExhausted, 507, "DISK_HIGH_WATER", Some("5")),
            (Error::OutcomeUnknown { reason: "r".into() }, Code::DeadlineExceeded, 504, "OUTCOME_UNKNOWN", None),
            (Error::TooLarge { bound: "b".into() }, Code::InvalidArgument, 413, "TOO_LARGE", None),
        ];
        for (error, code, status, reason, retry_after) in table {
            let problem = Problem::from(error);
            let grpc = Status::from(problem.clone());
            assert_eq!(grpc.code(), code, "{reason}");
            let details = grpc.get_error_details();
            let info = details.error_info().unwrap();
            assert_eq!(
                (info.reason.as_str(), info.domain.as_str()),
                (reason, DOMAIN)
            );
            assert_eq!(
                details.retry_info().is_some(),
                retry_after.is_some(),
                "{reason}"
            );
            let http = problem.into_response();
            assert_eq!(http.status().as_u16(), status, "{reason}");
            assert_eq!(http.headers()[CONTENT_TYPE], "application/problem+json");
            let header = http
                .headers()
                .get(RETRY_AFTER)
                .map(|value| value.to_str().unwrap());
            assert_eq!(header, retry_after, "{reason}");
        }
    }

    #[test]
    fn an_invalid_field_error_names_the_field_and_constraint() {
        let problem = Problem::field("tasks[3].priority", "must be 0 to 9");
        let grpc = Status::from(problem.clone());
        assert_eq!(grpc.message(), "tasks[3].priority must be 0 to 9");
        let details = grpc.get_error_details();
        assert_eq!(
            details.error_info().unwrap().metadata["bound"],
            "must be 0 to 9"
        );
        assert_eq!(
            details.bad_request().unwrap().field_violations[0].field,
            "tasks[3].priority"
        );
        assert_eq!(
            problem.metadata[0],
            ("field", "tasks[3].priority".to_owned())
        );
    }
}
