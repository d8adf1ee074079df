//! The table of client operations. The gRPC and HTTP servers, the metrics and the OpenAPI document derive from it and
//! from the `.proto` files.
//!
//! A new operation needs a method in a `.proto` file, a row here, and either a read in the service or a state command
//! with its feature level.

mod write_batch;

use std::collections::HashMap;
use std::future::ready;
use std::sync::LazyLock;

use bytes::Bytes;
use foldhash::fast::RandomState;
use futures::FutureExt;
use futures::future::BoxFuture;
use http::Method;
use prost::Name;
use taskstore_wire::{frames, v1};

use super::create;
use super::dispatch::{Deadline, Dispatcher, EncodedResponse};
use super::namespaces;
use super::queues;
use super::records::{self, single};
use super::redaction::{Redact, Viewer};
use super::responses;
use super::schedules;
use super::unknown_fields::{self, RawTask};
use super::{RequestContext, groups, search, tasks, workflows};
use crate::error::{ApiResult, Problem};
use crate::net::backpressure::Delivery;
use crate::protocol::{self, Kind};
use service::pool::Priority;
use service::request::{Request, Response};
use state::commands::Action;
use state::model::{Carried, Permission};
use state::validate::{Bounded, REQUEST};

/// A row with `Monitor` compiles only if its response can be redacted.
macro_rules! redaction {
    (Monitor) => {
        Some(Redact::redact)
    };
    ($other:ident) => {
        None
    };
}

macro_rules! is_conflict {
    (WriteResponse) => {
        |response| !response.done
    };
    ($other:ident) => {
        |_| false
    };
}

/// Each row is `Request -> Response, permission, HTTP routes => handler`. The handler returns the request for the
/// service and the function that converts its response.
///
/// Braces in a path name request fields. `with` names the field that is the body: a message as JSON, or raw bytes.
/// Otherwise the body is the whole request, and GET and DELETE use the query.
macro_rules! operations {
    ($(
        $request:ident -> $response:ident, $permission:ident,
        $($http:ident $path:literal $(with $body:ident)?),+
        => |$input:ident, $context:tt| $prepare:expr;
    )+) => {
        pub fn all() -> impl Iterator<Item = &'static Operation> {
            [$(<v1::$request as Call>::operation(),)+ &write_batch::OPERATION].into_iter()
        }

        $(impl Call for v1::$request {
            type Response = v1::$response;
            const PERMISSION: Permission = Permission::$permission;
            const REDACTION: Option<Redaction<v1::$response>> = redaction!($permission);
            const IS_CONFLICT: fn(&v1::$response) -> bool = is_conflict!($response);

            fn operation() -> &'static Operation {
                static OPERATION: LazyLock<Operation> = LazyLock::new(|| {
                    let routes = vec![$(Route {
                        method: Method::$http,
                        path: $path,
                        body: [$(stringify!($body))?].first().copied(),
                    }),+];
                    Operation::new::<v1::$request, v1::$response>(routes, Permission::$permission, serve::<v1::$request>)
                });
                &OPERATION
            }

            fn prepare(self, $context: RequestContext) -> Prepared<impl MapResponse<v1::$response> + use<>> {
                self.check(REQUEST)?;
                let $input = self;
                Ok($prepare)
            }
        })+
    };
}

operations! {
    CreateRequest -> CreateResponse, Create,
        POST "/v1/namespaces/{namespace}/queues/{queue}/tasks" with task
        => |request, context| (create::create(request, context)?, responses::create);
    CreateBatchRequest -> CreateBatchResponse, Create,
        POST "/v1/namespaces/{namespace}/queues/{queue}/tasks:batch"
        => |request, context| (create::create_batch(request, context)?, move |it| responses::create_batch(it, context.handling));
    ClaimRequest -> ClaimResponse, Work,
        POST "/v1/namespaces/{namespace}/tasks:claim",
        POST "/v1/namespaces/{namespace}/queues/{queues}/tasks:claim"
        => |request, _| (tasks::claim(request)?, responses::claim);
    ExtendRequest -> ExtendResponse, Work,
        POST "/v1/namespaces/{namespace}/tasks/{id}:extend",
        POST "/v1/namespaces/{namespace}/records/{key}:extend"
        => |request, _| (tasks::one_change(tasks::extend(REQUEST, request)?), responses::extend);
    CompleteRequest -> SettleResponse, Work,
        POST "/v1/namespaces/{namespace}/tasks/{id}:complete"
        => |request, _| (tasks::one_settle(tasks::complete(REQUEST, request)?), responses::settle);
    FailRequest -> SettleResponse, Work,
        POST "/v1/namespaces/{namespace}/tasks/{id}:fail"
        => |request, _| (tasks::one_settle(tasks::fail(REQUEST, request)?), responses::settle);
    ReleaseRequest -> SettleResponse, Work,
        POST "/v1/namespaces/{namespace}/tasks/{id}:release"
        => |request, _| (tasks::one_change(tasks::release_any(REQUEST, request)?), responses::settle);
    SettleBatchRequest -> SettleBatchResponse, Work,
        POST "/v1/namespaces/{namespace}/tasks:settle"
        => |request, _| (tasks::settle_batch(request)?, responses::settle_batch);
    RunRequest -> SettleResponse, Manage,
        POST "/v1/namespaces/{namespace}/tasks/{id}:run"
        => |request, _| (search::act_on_one(&request.namespace, &request.id, Action::Run)?, responses::act_on_one);
    CancelRequest -> SettleResponse, Manage,
        POST "/v1/namespaces/{namespace}/tasks/{id}:cancel"
        => |request, _| (search::act_on_one(&request.namespace, &request.id, Action::Cancel)?, responses::act_on_one);
    DeleteRequest -> SettleResponse, Manage,
        DELETE "/v1/namespaces/{namespace}/tasks/{id}"
        => |request, _| (search::act_on_one(&request.namespace, &request.id, search::delete(request.force))?, responses::act_on_one);
    ActRequest -> ActResponse, Manage,
        POST "/v1/namespaces/{namespace}/tasks:act"
        => |request, _| search::act(request)?;
    GetRequest -> Task, Monitor,
        GET "/v1/namespaces/{namespace}/tasks/{id}",
        GET "/v1/namespaces/{namespace}/tasks:get"
        => |request, _| (tasks::get(request)?, responses::get);
    ListRequest -> ListResponse, Monitor,
        GET "/v1/namespaces/{namespace}/queues/{queue}/tasks"
        => |request, _| search::list(request)?;
    GetWorkflowRequest -> Workflow, Monitor,
        GET "/v1/namespaces/{namespace}/workflows/{id}",
        GET "/v1/namespaces/{namespace}/workflows:get"
        => |request, _| workflows::get(request)?;
    ListWorkflowsRequest -> ListWorkflowsResponse, Monitor,
        GET "/v1/namespaces/{namespace}/workflows"
        => |request, _| workflows::list(request)?;
    QueueStatsRequest -> QueueStatsResponse, Monitor,
        GET "/v1/namespaces/{namespace}/queues/{queue}/stats"
        => |request, _| (tasks::queue_stats(request)?, responses::queue_stats);
    CountRequest -> CountResponse, Monitor,
        POST "/v1/namespaces/{namespace}/tasks:count"
        => |request, _| (search::count(request)?, responses::count);
    ListFailuresRequest -> ListFailuresResponse, Read,
        POST "/v1/namespaces/{namespace}/tasks:failures"
        => |request, _| (search::failures(request)?, responses::failures);
    CheckLeasesRequest -> CheckLeasesResponse, Work,
        POST "/v1/namespaces/{namespace}/tasks:check"
        => |request, _| (tasks::check_leases(request)?, responses::check_leases);
    ListQueuesRequest -> ListQueuesResponse, Monitor,
        GET "/v1/namespaces/{namespace}/queues",
        GET "/v1/queues"
        => |request, _| {
            let list = tasks::list_queues(request)?;
            let filter = list.filter.clone();
            (Request::ListQueues(list), move |response| responses::list_queues(response, &filter))
        };
    ListWorkersRequest -> ListWorkersResponse, Monitor,
        GET "/v1/namespaces/{namespace}/workers",
        GET "/v1/workers"
        => |request, _| (Request::ListWorkers(tasks::any_namespace(&request.namespace)?), responses::list_workers);
    ListMembersRequest -> ListMembersResponse, Monitor,
        GET "/v1/members"
        => |_request, _| (Request::ListMembers, responses::list_members);
    GetQueueRequest -> Queue, Monitor,
        GET "/v1/namespaces/{namespace}/queues/{queue}"
        => |request, _| (queues::get(&request)?, queues::queue);
    SetQueueRequest -> Queue, Manage,
        PUT "/v1/namespaces/{namespace}/queues/{queue}" with settings
        => |request, _| (queues::set(request)?, queues::queue);
    UpdateQueueRequest -> Queue, Manage,
        PATCH "/v1/namespaces/{namespace}/queues/{queue}" with settings
        => |request, _| (queues::update(request)?, queues::queue);
    PauseQueueRequest -> Queue, Manage,
        POST "/v1/namespaces/{namespace}/queues/{queue}:pause"
        => |request, _| (queues::pause(&request.namespace, &request.queue, true)?, queues::queue);
    ResumeQueueRequest -> Queue, Manage,
        POST "/v1/namespaces/{namespace}/queues/{queue}:resume"
        => |request, _| (queues::pause(&request.namespace, &request.queue, false)?, queues::queue);
    DeleteQueueRequest -> Queue, Manage,
        DELETE "/v1/namespaces/{namespace}/queues/{queue}"
        => |request, _| (queues::delete(&request)?, queues::queue);
    ListGroupsRequest -> ListGroupsResponse, Monitor,
        GET "/v1/namespaces/{namespace}/queues/{queue}/groups"
        => |request, _| groups::list(request)?;
    SetGroupRequest -> Group, Manage,
        POST "/v1/namespaces/{namespace}/queues/{queue}/groups:set"
        => |request, _| (groups::set(&request)?, groups::group);
    UpdateGroupRequest -> Group, Manage,
        POST "/v1/namespaces/{namespace}/queues/{queue}/groups:update"
        => |request, _| (groups::update(&request)?, groups::group);
    PauseGroupRequest -> Group, Manage,
        POST "/v1/namespaces/{namespace}/queues/{queue}/groups:pause"
        => |request, _| (groups::pause(&request)?, groups::group);
    ResumeGroupRequest -> Group, Manage,
        POST "/v1/namespaces/{namespace}/queues/{queue}/groups:resume"
        => |request, _| (groups::resume(&request)?, groups::group);
    DeleteNamespaceRequest -> DeleteNamespaceResponse, Manage,
        DELETE "/v1/namespaces/{namespace}"
        => |request, _| (namespaces::delete(&request)?, namespaces::deleted);
    ListNamespacesRequest -> ListNamespacesResponse, Monitor,
        GET "/v1/namespaces"
        => |request, _| (namespaces::list(&request)?, namespaces::listed);
    GetRecordsRequest -> GetRecordsResponse, Read,
        POST "/v1/namespaces/{namespace}/records:get"
        => |request, _| records::get(request)?;
    ListRecordsRequest -> ListRecordsResponse, Read,
        GET "/v1/namespaces/{namespace}/records"
        => |request, _| records::list(request)?;
    WriteRequest -> WriteResponse, Write,
        POST "/v1/namespaces/{namespace}/records:write"
        => |request, context| (records::write(request, context)?, records::written);
    ChangesRequest -> ChangesResponse, Read,
        GET "/v1/namespaces/{namespace}/records:changes",
        POST "/v1/namespaces/{namespace}/records:changes"
        => |request, _| records::changes(request)?;
    GetScheduleRequest -> Schedule, Read,
        GET "/v1/namespaces/{namespace}/schedules/{name}"
        => |request, _| schedules::get(request)?;
    SetScheduleRequest -> Schedule, Manage,
        PUT "/v1/namespaces/{namespace}/schedules/{name}"
        => |request, context| schedules::set(request, context)?;
    PauseScheduleRequest -> Schedule, Manage,
        POST "/v1/namespaces/{namespace}/schedules/{name}:pause"
        => |request, _| schedules::pause(request)?;
    ResumeScheduleRequest -> Schedule, Manage,
        POST "/v1/namespaces/{namespace}/schedules/{name}:resume"
        => |request, _| schedules::resume(request)?;
    DeleteScheduleRequest -> DeleteScheduleResponse, Manage,
        DELETE "/v1/namespaces/{namespace}/schedules/{name}"
        => |request, _| schedules::delete(request)?;
    RunScheduleRequest -> CreateResponse, Manage,
        POST "/v1/namespaces/{namespace}/schedules/{name}:run"
        => |request, _| (schedules::run(request)?, responses::create);
    ListSchedulesRequest -> ListSchedulesResponse, Read,
        GET "/v1/namespaces/{namespace}/schedules"
        => |request, _| schedules::list(request)?;
    // These operations exist only in HTTP.
    GetRecordRequest -> Record, Read,
        GET "/v1/namespaces/{namespace}/records/{key}"
        => |request, _| single::get(request)?;
    PutRecordRequest -> RecordWritten, Write,
        PUT "/v1/namespaces/{namespace}/records/{key}" with value
        => |request, _| single::put(request)?;
    DeleteRecordRequest -> RecordWritten, Write,
        DELETE "/v1/namespaces/{namespace}/records/{key}"
        => |request, _| single::delete(request)?;
    AcquireRecordRequest -> RecordAcquired, Write,
        POST "/v1/namespaces/{namespace}/records/{key}:acquire"
        => |request, _| single::acquire(request)?;
    ReleaseRecordRequest -> RecordWritten, Write,
        POST "/v1/namespaces/{namespace}/records/{key}:release"
        => |request, _| single::release(request)?;
}

/// A request for the service, and the function that converts its response.
pub type Prepared<F> = ApiResult<(Request, F)>;

pub type Redaction<A> = fn(&mut A, &mut Viewer);

pub trait MapResponse<A>: FnOnce(Response) -> ApiResult<A> + Send {}

impl<A, F: FnOnce(Response) -> ApiResult<A> + Send> MapResponse<A> for F {}

/// A protobuf request with a row in the table.
pub trait Call: prost::Message + Name + Default + 'static {
    type Response: prost::Message + Name;
    /// The permission required on the queue or record. The service's authorization code lists the parts of a request
    /// that need another one.
    const PERMISSION: Permission;
    const REDACTION: Option<Redaction<Self::Response>>;
    /// Whether a response is that of a blocked transaction, which has changed nothing.
    const IS_CONFLICT: fn(&Self::Response) -> bool;

    fn operation() -> &'static Operation;

    fn prepare(
        self,
        context: RequestContext,
    ) -> Prepared<impl MapResponse<Self::Response> + use<Self>>;
}

pub struct Operation {
    /// The name in metrics and in the OpenAPI document, such as `create_batch`.
    pub name: String,
    /// `None` for an HTTP-only operation.
    pub grpc: Option<&'static protocol::Method>,
    pub request: &'static protocol::Message,
    pub response: &'static protocol::Message,
    pub routes: Vec<Route>,
    /// Takes an encoded request and returns the encoded response.
    pub serve: Serve,
    pub permission: Permission,
    pub is_read: bool,
    pub priority: Priority,
    pub delivery: Delivery,
    /// Whether this is a write whose response is only a few bytes.
    pub has_small_response: bool,
    /// Whether the request must be scanned for unknown fields.
    needs_scan: bool,
}

pub struct Route {
    pub method: Method,
    pub path: &'static str,
    pub body: Option<&'static str>,
}

/// Where the fields come from that the path does not set.
pub enum Content {
    Query,
    Json,
    /// The raw body is this field, and the others are in the query.
    Raw(&'static protocol::Field),
}

impl Route {
    pub fn content(&self, operation: &Operation) -> Content {
        if matches!(self.method, Method::GET | Method::DELETE) {
            return Content::Query;
        }
        let field = self.body.and_then(|body| operation.request.field(body));
        match field.filter(|field| matches!(field.kind, Kind::Bytes { .. })) {
            Some(field) => Content::Raw(field),
            None => Content::Json,
        }
    }
}

type Serve =
    for<'a> fn(&'a Dispatcher, Bytes, Deadline) -> BoxFuture<'a, ApiResult<EncodedResponse>>;

impl Operation {
    fn new<Q: Name, A: Name>(
        routes: Vec<Route>,
        permission: Permission,
        serve: Serve,
    ) -> Operation {
        let grpc = protocol::method(Q::NAME);
        let response = protocol::message(A::NAME);
        let is_read = grpc.is_some_and(|grpc| grpc.is_read)
            || routes.iter().all(|route| route.method == Method::GET);
        let is_small = |field: &protocol::Field| {
            !field.is_list && !matches!(field.kind, Kind::Bytes { .. } | Kind::Message(_))
        };
        Operation {
            name: snake_case(Q::NAME.trim_end_matches("Request")),
            grpc,
            request: protocol::message(Q::NAME),
            response,
            routes,
            serve,
            permission,
            is_read,
            priority: match permission {
                Permission::Work => Priority::Worker,
                _ => Priority::Normal,
            },
            delivery: match is_read {
                true => Delivery::Optional,
                false if A::NAME == v1::ClaimResponse::NAME => Delivery::Reserved,
                false => Delivery::Repeatable,
            },
            has_small_response: !is_read && response.fields.iter().all(is_small),
            needs_scan: unknown_fields::needs_scan(protocol::message(Q::NAME)),
        }
    }

    pub fn by_grpc_path(path: &[u8]) -> Option<&'static Operation> {
        static BY_PATH: LazyLock<HashMap<&[u8], &Operation, RandomState>> = LazyLock::new(|| {
            let paths = all().filter_map(|it| Some((it.grpc?.path.as_bytes(), it)));
            paths.collect()
        });
        BY_PATH.get(path).copied()
    }

    /// The description for the OpenAPI document.
    pub fn about(&self) -> &str {
        self.grpc.map_or(self.request.about, |grpc| grpc.about)
    }
}

fn serve<Q: Call>(
    dispatcher: &Dispatcher,
    request: Bytes,
    deadline: Deadline,
) -> BoxFuture<'_, ApiResult<EncodedResponse>> {
    match decode::<Q>(request) {
        Ok((request, sent)) => Box::pin(dispatcher.call(request, &sent, deadline).map(|result| {
            let (response, carried) = result?;
            let is_conflict = Q::IS_CONFLICT(&response);
            encode(dispatcher, Q::operation(), &response, is_conflict, &carried)
        })),
        Err(problem) => Box::pin(ready(Err(problem))),
    }
}

/// Also returns the request's new tasks, as they were sent.
fn decode<Q: Call>(request: Bytes) -> ApiResult<(Q, Vec<RawTask>)> {
    let operation = Q::operation();
    let decoded = frames::decode::<Q>(request.clone())
        .map_err(|malformed| Problem::malformed("message", malformed))?;
    let sent = match operation.needs_scan {
        true => unknown_fields::scan_request(operation.request, &request)?,
        false => Vec::new(),
    };
    Ok((decoded, sent))
}

fn encode(
    dispatcher: &Dispatcher,
    operation: &Operation,
    response: &impl prost::Message,
    is_conflict: bool,
    carried: &[Carried],
) -> ApiResult<EncodedResponse> {
    let length = response.encoded_len();
    let delivery = match is_conflict {
        true => Delivery::Optional,
        false => operation.delivery,
    };
    let permit = dispatcher.reserve_response(length, delivery)?;
    let mut bytes = Vec::with_capacity(length);
    response.encode_raw(&mut bytes);
    let bytes = unknown_fields::restore_carried(operation.response, bytes, carried);
    Ok(EncodedResponse { bytes, permit })
}

fn snake_case(name: &str) -> String {
    let mut out = String::new();
    for letter in name.chars() {
        if letter.is_ascii_uppercase() && !out.is_empty() {
            out.push('_');
        }
        out.push(letter.to_ascii_lowercase());
    }
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn operations_are_classified_from_their_definitions() {
        let of = |holds: fn(&Operation) -> bool| {
            let names = all().filter(|row| holds(row)).map(|row| row.name.as_str());
            names.collect::<Vec<_>>()
        };
        assert!(of(|it| it.is_read).starts_with(&["get", "list", "get_workflow"]));
        let brief = of(|it| it.has_small_response);
        assert!(brief.starts_with(&["create", "extend", "complete", "fail", "release"]));
        assert!(!brief.contains(&"claim") && !brief.contains(&"settle_batch"));
        assert!(brief.contains(&"put_record") && brief.contains(&"acquire_record"));
        let reads = of(|it| it.is_read);
        assert!(reads.contains(&"get_records") && reads.contains(&"changes"));
        assert!(!reads.contains(&"write"));
        let batch = Operation::by_grpc_path(b"/taskstore.v1.Tasks/CreateBatch").unwrap();
        assert_eq!(batch.name, "create_batch");
    }
    #[test]
    fn every_grpc_method_has_an_operation() {
        for method in protocol::all_methods() {
            assert!(
                Operation::by_grpc_path(method.path.as_bytes()).is_some(),
                "{}",
                method.path
            );
        }
    }
}
