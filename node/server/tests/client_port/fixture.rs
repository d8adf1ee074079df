//! The client port in front of a fake service that records requests and returns scripted responses.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex, OnceLock};
use std::time::Duration;

use axum::body::Body;
use bytes::Bytes;
use futures::future::BoxFuture;
use http::{Method, StatusCode};
use http_body_util::BodyExt;
use prost::Message as _;
use serde_json::Value;
use server::auth::Authenticator;
use server::auth::origin_check::OriginCheck;
use server::handlers::dispatch::Dispatcher;
use server::net::listen::{AtLimit, Security, Settings, serve};
use service::AccessRules;
use service::metrics::Metrics;
use service::request::{
    Error, LocalRequest, MemberView, Purpose, Records, Request, Response, Schedules,
};
use service::testing::FakeBackend;
use state::commands::{
    Claimed, Command, Created, Effect, ExtendLease, Outcome, Settle, Settled, Target, Write,
    WriteResult,
};
use state::model::{
    DelayTime, Encoded, Key, Name, NamespaceId, ScheduleRow, TaskId, TaskState, TaskView, Token,
    WallTime,
};
use state::query::{QueueCursor, Record, RecordChange, RecordChanges, TaskPage};
use storage::types::MemberId;
use taskstore_api::v1;
use taskstore_api::v1::tasks_client::TasksClient;
use tokio::time::Instant;
use tower::ServiceExt;

pub type Script = Box<dyn Fn(&Request) -> Result<Response, Error> + Send + Sync>;

pub const INCARNATION: u16 = 2;

pub struct FakeService {
    pub script: Script,
    pub seen: Mutex<VecDeque<(Request, Instant)>>,
    pub rules: OnceLock<AccessRules>,
}

impl FakeBackend for FakeService {
    fn call(&self, request: Request, deadline: Instant) -> BoxFuture<'_, Result<Response, Error>> {
        let response = (self.script)(&request);
        self.seen.lock().unwrap().push_back((request, deadline));
        Box::pin(async { response })
    }

    fn access_rules(&self) -> Option<&AccessRules> {
        self.rules.get()
    }
}

pub struct Port {
    pub backend: Arc<FakeService>,
    pub metrics: Arc<Metrics>,
    pub authenticator: Arc<Authenticator>,
}

impl Port {
    pub fn new(
        script: impl Fn(&Request) -> Result<Response, Error> + Send + Sync + 'static,
    ) -> Port {
        let backend = Arc::new(FakeService {
            script: Box::new(script),
            seen: Mutex::default(),
            rules: OnceLock::new(),
        });
        Port {
            backend,
            metrics: Arc::default(),
            authenticator: Arc::default(),
        }
    }

    pub fn succeeding() -> Port {
        Port::new(|request| Ok(success(request)))
    }

    pub fn failing(error: Error) -> Port {
        Port::new(move |_| Err(error.clone()))
    }

    pub fn router(&self) -> server::Handler {
        let dispatcher = Dispatcher::new(self.backend.clone(), self.metrics.clone());
        let dispatcher = dispatcher.with_authenticator(self.authenticator.clone());
        let origin_check = OriginCheck::Http {
            hosts: vec!["tasks.example.com".to_owned()],
        };
        server::router(dispatcher, INCARNATION, origin_check)
    }

    pub fn grpc(&self) -> TasksClient<server::Handler> {
        TasksClient::new(self.router())
    }

    pub fn seen(&self) -> Option<Request> {
        self.backend
            .seen
            .lock()
            .unwrap()
            .pop_front()
            .map(|(request, _)| request)
    }

    pub async fn send(&self, request: http::Request<Body>) -> (StatusCode, http::HeaderMap, Value) {
        let response = self.router().oneshot(request).await.unwrap();
        let (parts, body) = response.into_parts();
        let body = body.collect().await.unwrap().to_bytes();
        (
            parts.status,
            parts.headers,
            serde_json::from_slice(&body).unwrap(),
        )
    }

    pub async fn http(&self, method: Method, path: &str, body: impl Into<Body>) -> (u16, Value) {
        let request = http::Request::builder()
            .method(method)
            .uri(path)
            .body(body.into())
            .unwrap();
        let (status, _, body) = self.send(request).await;
        (status.as_u16(), body)
    }

    pub async fn post(&self, path: &str, body: Value) -> (u16, Value) {
        self.http(Method::POST, path, body.to_string()).await
    }
}

/// Serves on a socket until the test's runtime ends, and returns its URL.
pub async fn listen(router: server::Handler) -> String {
    listen_with(router, 1, AtLimit::Wait).await
}

pub async fn listen_with(
    router: server::Handler,
    connections_max: usize,
    at_limit: AtLimit,
) -> String {
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    let settings = Settings {
        security: Security::Plain,
        connections_max,
        at_limit,
        connections: Default::default(),
        connections_refused: Default::default(),
        grace: Duration::ZERO,
    };
    tokio::spawn(serve(listener, router, settings, Default::default()));
    url
}

pub fn name(text: &str) -> Name {
    Name::parse(text).unwrap()
}

pub fn task_view(id: &str) -> TaskView {
    let task = v1::Task {
        namespace: "n".into(),
        queue: "q".into(),
        id: id.into(),
        kind: "k".into(),
        content_type: "text/plain".into(),
        priority: 3,
        lease_ms: 30_000,
        max_attempts: 10,
        state: v1::TaskState::Running.into(),
        attempts: 1,
        created_ms: 5,
        lease_token: (1 << 48) + 9,
        payload: Bytes::from_static(b"abc"),
        result: Bytes::from_static(b"r"),
        payload_bytes: 3,
        revision: (1 << 48) + 8,
        ..v1::Task::default()
    };
    TaskView {
        seq: 7,
        task,
        ..TaskView::default()
    }
}

pub fn record(key: &str) -> Record {
    Record {
        key: Key::parse(key).unwrap(),
        value: Bytes::from_static(b"[1]"),
        revision: (1 << 48) + 8,
        expires_ms: 0,
        holder: "h".into(),
        lease_token: (1 << 48) + 7,
        lease_ms: 9,
    }
}

/// A schedule that runs every minute.
pub fn schedule() -> ScheduleRow {
    let definition = v1::Schedule {
        queue: "q".into(),
        every_ms: 60_000,
        task: Some(v1::NewTask::default()),
        ..Default::default()
    };
    ScheduleRow {
        namespace: NamespaceId(0),
        name: name("s"),
        revision: (1 << 48) + 8,
        next_ms: WallTime(120_000),
        due_ms: DelayTime(120_000),
        last_ms: WallTime(60_000),
        definition: definition.encode_to_vec().into(),
    }
}

fn written() -> Outcome {
    Outcome::Written(Ok(WriteResult {
        done: true,
        revision: (1 << 48) + 8,
        added: vec![-1],
        found: Vec::new(),
    }))
}

fn queue() -> v1::Queue {
    v1::Queue {
        namespace: "n".into(),
        queue: "q".into(),
        paused: true,
        settings: Some(v1::QueueSettings {
            max_concurrency: 5,
            ..v1::QueueSettings::default()
        }),
        stats: Some(v1::QueueStatsResponse::default()),
    }
}

pub fn success(request: &Request) -> Response {
    match request {
        Request::RunSchedule { id, .. } => {
            let created = Created {
                id: id.clone(),
                revision: 1 << 60,
                existed: false,
            };
            Response::Outcome(Outcome::Created(vec![Ok(created)]))
        }
        Request::Write(Command::CreateTasks(create)) => {
            let created = create.tasks.iter().map(|new| {
                Ok(Created {
                    id: new.task.id.clone(),
                    revision: 1 << 60,
                    existed: new.options.unique.is_some(),
                })
            });
            Response::Outcome(Outcome::Created(created.collect()))
        }
        Request::Write(Command::Settle(settles)) => {
            let settled = |_: &Settle| {
                Ok(Settled {
                    state: TaskState::Completed,
                    revision: 12,
                })
            };
            Response::Outcome(Outcome::Settled(settles.iter().map(settled).collect()))
        }
        Request::Write(Command::Extend(extend) | Command::Report(extend, _)) => {
            Response::Outcome(Outcome::Extended(Ok(extend.lease_ms)))
        }
        Request::Write(Command::Act(act)) => {
            let available = |_: &TaskId| {
                Ok(Settled {
                    state: TaskState::Available,
                    revision: 13,
                })
            };
            let Target::Ids(ids) = &act.target else {
                return Response::Outcome(Outcome::ActedOnAll {
                    tasks: 12_000,
                    next_after_seq: 0,
                });
            };
            Response::Outcome(Outcome::Acted(ids.iter().map(available).collect()))
        }
        Request::Write(Command::ConfigureQueue(set))
            if matches!(set.change, state::commands::SettingsChange::Group(..)) =>
        {
            let group = v1::Group {
                settings: Some(v1::GroupSettings::default()),
                ..Default::default()
            };
            Response::Outcome(Outcome::Group(Ok(Encoded(group).into())))
        }
        Request::Local(LocalRequest::ListGroups(_)) => Response::Groups(Encoded::default()),
        Request::Local(LocalRequest::ListWorkflows { .. }) => {
            let workflow = v1::ListedWorkflow {
                status: v1::WorkflowStatus::Running.into(),
                state: v1::TaskState::Running.into(),
                ..Default::default()
            };
            Response::Workflows(vec![Encoded(workflow)], Some(1))
        }
        Request::Write(Command::ConfigureQueue(_)) => {
            Response::Outcome(Outcome::Queue(Ok(Encoded(queue()).into())))
        }
        Request::Write(Command::Schedule(_)) => {
            Response::Outcome(Outcome::Schedule(Ok(Some(schedule()))))
        }
        Request::Write(Command::DeleteNamespace(_)) => {
            Response::Outcome(Outcome::NamespaceDeleted(Ok(true)))
        }
        Request::Write(_) => Response::Outcome(Outcome::Done),
        Request::Claim { .. } => Response::Claimed(vec![Claimed {
            task: task_view("a"),
            token: Token((1 << 48) + 9),
            lease_ms: 30_000,
        }]),
        Request::Get { .. } => Response::Task(Box::new(task_view("a"))),
        Request::List(_) => Response::Page(TaskPage {
            tasks: vec![task_view("a")],
            next_after_seq: 7,
            revision: 44,
        }),
        Request::QueueStats { .. } => Response::queue(v1::Queue {
            stats: Some(v1::QueueStatsResponse {
                available: 2,
                ..Default::default()
            }),
            ..queue()
        }),
        Request::WithCaller { request, .. } => success(request),
        Request::GetTime => Response::Time { unix_ms: 1 },
        Request::GetPayloads(_) => Response::Payloads(Vec::new()),
        Request::ListWorkers(_) => Response::Workers(v1::ListWorkersResponse {
            workers: vec![Default::default()],
        }),
        Request::GetBudgets => Response::Budgets(None),
        Request::ListNamespaces { .. } => Response::Namespaces(Vec::new(), None),
        Request::GetRevision => Response::Revision(1),
        Request::GetRecords { .. } | Request::ListRecords(_) => Response::Records(Records {
            records: vec![record("a/b")],
            more: true,
            revision: (1 << 48) + 9,
            is_member_unhealthy: false,
        }),
        Request::WriteRecords { .. } => Response::Outcome(written()),
        Request::WriteEach(commands) => {
            let each = commands.iter().map(|command| match command {
                Command::Write(Write { effects, .. }) => match effects[..] {
                    [Effect::Extend(ExtendLease { lease_ms, .. })] => {
                        Outcome::Extended(Ok(lease_ms))
                    }
                    _ => written(),
                },
                command => match success(&Request::Write(command.clone())) {
                    Response::Outcome(outcome) => outcome,
                    other => panic!("{other:?}"),
                },
            });
            Response::Outcomes(each.collect())
        }
        Request::Local(LocalRequest::Workflow { query, .. }) => {
            Response::Workflow(Box::new(state::query::WorkflowPage {
                last_step: query.id.clone(),
                state: state::model::TaskState::Running,
                counts: [1; 8],
                summary: state::query::WorkflowSummary {
                    status: v1::WorkflowStatus::Running,
                    ..Default::default()
                },
                steps: state::query::TaskPage {
                    tasks: vec![task_view("a")],
                    next_after_seq: 1,
                    revision: 1,
                },
            }))
        }
        Request::Local(LocalRequest::Search { purpose, .. }) => match purpose {
            Purpose::Count(_) => Response::Count(Default::default()),
            Purpose::GroupFailures => Response::Failures(v1::ListFailuresResponse {
                groups: vec![Default::default()],
                other_tasks: 1,
            }),
            other => panic!("{other:?}"),
        },
        Request::Local(LocalRequest::CheckLeases { leases, .. }) => {
            Response::CheckedLeases(v1::CheckLeasesResponse {
                ended: vec![leases[0].0.to_text()],
                paused: Vec::new(),
            })
        }
        Request::Local(LocalRequest::Read { read, .. }) => success(read),
        Request::Local(LocalRequest::Changes { .. }) => Response::Changes(RecordChanges {
            changes: vec![RecordChange {
                record: record("a/b"),
                removed: false,
            }],
            revision: (1 << 48) + 8,
            last_key: None,
            more: false,
        }),
        Request::ListQueues(_) => {
            let queues = vec![v1::ListedQueue {
                namespace: "n".into(),
                queue: "q".into(),
                stats: Some(v1::QueueStatsResponse::default()),
                ..Default::default()
            }];
            let next = Some(QueueCursor {
                namespace: "n".into(),
                queue: "r".into(),
            });
            Response::Queues(queues.into_iter().map(Encoded).collect(), next)
        }
        Request::GetQueue { .. }
        | Request::DeleteQueue { .. }
        | Request::ForceDeleteQueue { .. } => Response::queue(queue()),
        Request::ListMembers => Response::Members(vec![MemberView {
            id: MemberId(1),
            name: "m-1".into(),
            is_voter: true,
            status: None,
        }]),
        Request::ListSchedules(_) => Response::Schedules(Schedules {
            schedules: vec![schedule()],
            next: Some(name("s-2")),
        }),
    }
}

pub const TASKS: &str = "/v1/namespaces/n/queues/q/tasks";
