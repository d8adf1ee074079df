//! The one table of errors. It says what a client sees for everything that can go wrong, in both protocols.

use http::StatusCode;
use taskstore_api::v1;
use tonic::Code;

use limits::KEY_BYTES_MAX;
use service::request::{Error, UnavailableCause};
use state::command::{Limit, Rejection, TaskState};
use state::validate::{Invalid, shortened};

/// The `domain` of every `ErrorInfo`.
pub const DOMAIN: &str = "taskstore.dev";

/// Error texts may quote the request, so they are cut to these lengths.
pub const DETAIL_BYTES_MAX: usize = 512;
const FIELD_BYTES_MAX: usize = 128;

/// Makes an enum of the table's rows.
macro_rules! cases {
    ($($(#[$doc:meta])* $case:ident: $code:ident, $status:literal, $reason:literal, $title:literal;)+) => {
        #[derive(Debug, Clone, Copy, PartialEq, Eq)]
        pub enum Case {
            $($(#[$doc])* $case,)+
        }

        impl Case {
            fn parse(reason: &str) -> Option<Case> {
                match reason {
                    $($reason => Some(Case::$case),)+
                    _ => None,
                }
            }

            pub(crate) fn row(self) -> (Code, u16, &'static str, &'static str) {
                match self {
                    $(Case::$case => (Code::$code, $status, $reason, $title),)+
                }
            }
        }
    };
}

cases! {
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
    PayloadGone: FailedPrecondition, 409, "PAYLOAD_GONE", "the payload is no longer stored";
    NoLeader: Unavailable, 503, "NO_LEADER", "no leader";
    NotReady: Unavailable, 503, "NOT_READY", "member not ready";
    OutcomeUnknown: DeadlineExceeded, 504, "OUTCOME_UNKNOWN", "the request may or may not have been applied";
    RequestIdReused: InvalidArgument, 422, "REQUEST_ID_REUSED", "a different transaction has this request id";
    NotANumber: FailedPrecondition, 409, "NOT_A_NUMBER", "the value is not a decimal number";
    Compacted: OutOfRange, 410, "COMPACTED", "the revision has been compacted";
    /// HTTP only, as are the next two: the record of the path does not exist.
    RecordNotFound: NotFound, 404, "RECORD_NOT_FOUND", "record not found";
    RevisionMismatch: FailedPrecondition, 412, "REVISION_MISMATCH", "revision mismatch";
    LeaseHeld: FailedPrecondition, 409, "LEASE_HELD", "the record is leased by another holder";
    ScheduleNotFound: NotFound, 404, "SCHEDULE_NOT_FOUND", "schedule not found";
    /// The caller has seen a later incarnation than this member's.
    WrongIncarnation: FailedPrecondition, 421, "WRONG_INCARNATION", "the member belongs to an earlier incarnation";
    /// A browser sent it for another site than the store's page, or to a name that may be that of a website.
    OtherSite: PermissionDenied, 403, "OTHER_SITE", "cross-site request rejected";
    TokenMissing: Unauthenticated, 401, "TOKEN_MISSING", "authentication required";
    TokenExpired: Unauthenticated, 401, "TOKEN_EXPIRED", "token expired";
    TokenInvalid: Unauthenticated, 401, "TOKEN_INVALID", "invalid token";
    /// No rule of the store allows it.
    NotAllowed: PermissionDenied, 403, "NOT_ALLOWED", "permission denied";
    /// HTTP only: nothing is served under this path.
    PathNotFound: Unimplemented, 404, "PATH_NOT_FOUND", "path not found";
    /// HTTP only: the path does not accept this method.
    MethodNotAllowed: Unimplemented, 405, "METHOD_NOT_ALLOWED", "method not allowed";
    /// HTTP only: the body is compressed.
    BodyCompressed: Unimplemented, 415, "BODY_COMPRESSED", "compressed bodies are not supported";
    /// A defect of the store itself.
    Internal: Internal, 500, "INTERNAL", "internal error";
}

impl Case {
    pub fn code(self) -> Code {
        self.row().0
    }

    pub fn status(self) -> StatusCode {
        StatusCode::from_u16(self.row().1).expect("the table has valid status codes")
    }

    pub fn reason(self) -> &'static str {
        self.row().2
    }
}

pub type ApiResult<T> = Result<T, Problem>;

/// An error on its way to a client. `facts` name the field, limit or id at fault, for programs.
#[derive(Debug, Clone, PartialEq)]
pub struct Problem {
    pub case: Case,
    pub detail: String,
    pub facts: Vec<(&'static str, String)>,
    pub retry_after_ms: Option<u64>,
    /// The record that stood in the way. Only HTTP shows it.
    pub record: Option<Box<v1::Record>>,
}

impl Problem {
    pub fn new(case: Case, detail: impl Into<String>) -> Problem {
        Problem {
            case,
            detail: shortened(detail.into(), DETAIL_BYTES_MAX),
            facts: Vec::new(),
            retry_after_ms: None,
            record: None,
        }
    }

    /// Returns the error for an invalid field. `bound` is the rule that the field breaks, worded to follow
    /// the field's name.
    pub fn field(field: impl Into<String>, bound: impl Into<String>) -> Problem {
        Problem::of_field(Case::InvalidField, field.into(), bound.into())
    }

    pub fn too_large(field: impl Into<String>, bound: impl Into<String>) -> Problem {
        Problem::of_field(Case::TooLarge, field.into(), bound.into())
    }

    fn of_field(case: Case, field: String, bound: String) -> Problem {
        let field = shortened(field, FIELD_BYTES_MAX);
        let bound = shortened(bound, DETAIL_BYTES_MAX - FIELD_BYTES_MAX - 1);
        Problem::new(case, format!("{field} {bound}"))
            .fact("field", field)
            .fact("bound", bound)
    }

    pub fn fact(mut self, name: &'static str, value: impl ToString) -> Problem {
        // The longest value that a client needs in full is a record key.
        let value = shortened(value.to_string(), KEY_BYTES_MAX);
        self.facts.push((name, value));
        self
    }

    pub(crate) fn retry_after_ms(mut self, retry_after_ms: u64) -> Problem {
        self.retry_after_ms = Some(retry_after_ms);
        self
    }

    /// Names the bound at which the store is.
    fn over(self, bound: String) -> Problem {
        self.fact("bound", bound).retry_after_ms(FULL_RETRY_MS)
    }

    /// Returns the error for something that is compressed.
    pub fn compressed(case: Case, what: &str) -> Problem {
        let detail = format!("{what} is compressed, which the store does not support");
        Problem::new(case, detail).fact(ACCEPTED, "identity")
    }

    /// Converts the error to the result of one item of a batch.
    pub fn into_item(self) -> v1::ItemError {
        v1::ItemError {
            code: self.case.code() as i32,
            reason: self.case.reason().to_owned(),
            message: self.detail,
        }
    }
}

/// The fact that tells a caller what it can send instead of something compressed.
pub(crate) const ACCEPTED: &str = "accept_encoding";

/// Retry advice for a request that was refused because of a full disk, in milliseconds.
const DISK_RETRY_MS: u64 = 5_000;
/// The same for a request that was refused because of a bound.
const FULL_RETRY_MS: u64 = 1_000;

impl From<v1::ItemError> for Problem {
    fn from(error: v1::ItemError) -> Problem {
        let case = Case::parse(&error.reason).unwrap_or(Case::Internal);
        Problem::new(case, error.message)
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
        let of = |case| Problem::new(case, detail);
        match error {
            Error::Rejected(rejection) => rejection.into(),
            Error::Unavailable {
                cause,
                retry_after_ms,
                ..
            } => {
                let case = match cause {
                    UnavailableCause::NoLeader => Case::NoLeader,
                    UnavailableCause::NotReady => Case::NotReady,
                };
                of(case).retry_after_ms(retry_after_ms)
            }
            Error::Overloaded {
                bound,
                retry_after_ms,
            } => {
                let problem = of(Case::Quota).fact("bound", bound);
                problem.retry_after_ms(retry_after_ms)
            }
            Error::DiskHighWater => of(Case::DiskHighWater).retry_after_ms(DISK_RETRY_MS),
            Error::OutcomeUnknown { .. } => of(Case::OutcomeUnknown),
            Error::TooLarge { bound } => of(Case::TooLarge).fact("bound", bound),
            Error::Compacted => of(Case::Compacted),
        }
    }
}

impl From<Rejection> for Problem {
    fn from(rejection: Rejection) -> Problem {
        let detail = rejection.to_string();
        let of = |case| Problem::new(case, detail);
        match rejection {
            Rejection::Duplicate { id } => of(Case::Duplicate).fact("id", id),
            Rejection::TaskNotFound { id } => of(Case::TaskNotFound).fact("id", id),
            Rejection::LeaseLost { id } => of(Case::LeaseLost).fact("id", id),
            Rejection::IdTooOld { id } => of(Case::IdTooOld).fact("id", id),
            Rejection::PayloadGone { id } => of(Case::PayloadGone).fact("id", id),
            Rejection::ParentStarted { id } => of(Case::WrongState).fact("id", id),
            Rejection::GivenUp { id, state } => match state {
                TaskState::Cancelled => of(Case::TaskCancelled).fact("id", id),
                _ => of(Case::TaskDiscarded).fact("id", id),
            },
            Rejection::WrongState { id, state } => {
                of(Case::WrongState).fact("id", id).fact("state", state)
            }
            Rejection::RecordLeaseLost { key } => of(Case::LeaseLost).fact("key", key),
            Rejection::NotANumber { key } => of(Case::NotANumber).fact("key", key),
            Rejection::RequestIdReused { request_id } => {
                of(Case::RequestIdReused).fact("request_id", request_id)
            }
            Rejection::QueueInUse { queue, .. } => of(Case::WrongState).fact("queue", queue),
            Rejection::ScheduleNotFound { name } => of(Case::ScheduleNotFound).fact("name", name),
            Rejection::FeatureNotActive { level } => {
                of(Case::FeatureNotActive).fact("level", level)
            }
            Rejection::Contradiction { .. } | Rejection::ChangedTwice { .. } => {
                of(Case::InvalidField)
            }
            Rejection::Full { bound } => of(Case::QueueFull).over(bound),
            Rejection::Quota { bound } => of(Case::Quota).over(bound),
            Rejection::AtLimit { limit, most } => {
                let case = match limit {
                    Limit::WriteBytes => Case::Quota,
                    _ => Case::QueueFull,
                };
                of(case).over(format!("{most} {}", limit.words()))
            }
            Rejection::NotAllowed(denial) => of(Case::NotAllowed)
                .fact("caller", denial.caller)
                .fact("right", denial.right)
                .fact("scope", denial.scope),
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
    use state::id::TaskId;

    fn id() -> TaskId {
        TaskId::parse("a-1").unwrap()
    }

    #[test]
    fn every_error_of_the_service_has_its_row() {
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
            (Error::Rejected(Rejection::FeatureNotActive { level: 2 }), Code::Unimplemented, 501, "FEATURE_NOT_ACTIVE", None),
            (Error::Rejected(Rejection::GivenUp { id: id(), state: TaskState::Cancelled }), Code::AlreadyExists, 409, "TASK_CANCELLED", None),
            (Error::Rejected(Rejection::GivenUp { id: id(), state: TaskState::Discarded }), Code::AlreadyExists, 409, "TASK_DISCARDED", None),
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
    fn a_refused_field_is_named_with_its_bound_in_both_protocols() {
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
        assert_eq!(problem.facts[0], ("field", "tasks[3].priority".to_owned()));
    }
}
