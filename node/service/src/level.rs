//! The feature level that each request and command requires. The store's level is replicated, and rises once every
//! member supports the next one. Until then, newer members must not use new features: a member that cannot decode a
//! command would stop.
//!
//! A version that changes replicated behaviour raises `Level::LATEST`, adds a `Feature`, and declares it here:
//! - A new request or command gets an arm in `of_request` or `of_command`.
//! - For a new field or relaxed validation, the existing arm checks whether the request uses it.
//! - A changed default gets a function like `attempts_default`.
//!
//! Below its level, a request is rejected with `FEATURE_NOT_ACTIVE` before it is forwarded or proposed.

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};

use taskstore_proto::v1::QueueRules;

use crate::request::{Error, ListQueues, LocalRequest, Purpose, Request, Samples};
use state::commands::{Command, Lease, SettingsChange, Target};
use state::model::{Creation, Feature, Level, Name, Rejection, TaskId};
use storage::shared_state::SharedState;
use storage::version;

pub fn of_request(request: &Request) -> Level {
    match request {
        Request::Write(command) => of_command(command),
        Request::Claim { claim, .. } => of_names(&claim.namespace, &claim.queues),
        Request::Get { namespace, id, .. } => of_names(namespace, []).max(of_ids([id])),
        Request::List(list) => of_names(&list.namespace, [&list.queue]).max(list.selection.level()),
        Request::QueueStats { namespace, queue } => of_names(namespace, [queue]),
        Request::WriteRecords { write, .. } => write.level(),
        Request::GetQueue { .. } => Feature::QueueSettings.level(),
        Request::Local(LocalRequest::Search {
            purpose: Purpose::Act(_),
            ..
        }) => Feature::SearchActions.level(),
        Request::GetRecords { .. } | Request::ListRecords(_) | Request::Local(_) => {
            Feature::Records.level()
        }
        Request::WriteEach(_) => Feature::CommandBatches.level(),
        Request::ListWorkers(_)
        | Request::ListQueues(ListQueues {
            samples: Samples::Day,
            ..
        }) => Feature::WorkerLists.level(),
        Request::ListQueues(_) | Request::ListMembers => Feature::ClusterLists.level(),
        Request::ListSchedules(_) => Feature::Schedules.level(),
        // Older members return a decoding error, which the sender tolerates.
        Request::GetTime | Request::GetBudgets | Request::GetPayloads(_) => Level::FIRST,
        Request::ListNamespaces { .. } => Feature::Budgets.level(),
        Request::GetRevision => Level::FIRST,
        Request::DeleteQueue { .. } => Feature::DeleteQueue.level(),
        Request::RunSchedule { .. } => Feature::RunSchedule.level(),
        Request::WithCaller { request, .. } => {
            of_request(request).max(Feature::Authorization.level())
        }
    }
}

pub fn of_command(command: &Command) -> Level {
    if version::starts_next(command) {
        return version::feature_level_known();
    }
    match command {
        Command::Create(create) => of_names(&create.namespace, [&create.queue])
            .max(of_ids(create.tasks.iter().map(|task| &task.id))),
        Command::Claim(claim) => of_names(&claim.namespace, &claim.queues),
        Command::Settle(settles) => {
            let of_leases = of_leases(settles.iter().map(|settle| &settle.lease));
            settles
                .iter()
                .map(|settle| settle.action.level())
                .fold(of_leases, Level::max)
        }
        Command::Extend(extend) => of_leases([&extend.lease]),
        Command::Tick | Command::ReserveMembers(_) | Command::SetLevel(_) => Level::FIRST,
        Command::CreateTasks(create) => create
            .tasks
            .iter()
            .map(Creation::level)
            .fold(Feature::TaskDetails.level(), Level::max),
        Command::Report(..) => Feature::Progress.level(),
        Command::ConfigureQueue(set) => match &set.change {
            SettingsChange::Settings(settings) => of_settings(settings.0),
            SettingsChange::Paused(_) => Feature::QueueSettings.level(),
            SettingsChange::Group(..) | SettingsChange::ResetGroups => {
                Feature::GroupOverrides.level()
            }
        },
        Command::Act(act) => act.action.level().max(match &act.target {
            Target::Filter(filter) => filter.selection.level(),
            Target::Found(..) => Feature::SearchActions.level(),
            Target::Workflow(_) => Feature::Workflows.level(),
            Target::Ids(_) => Level::FIRST,
        }),
        Command::CreateUnique(_) => Feature::UniqueTasks.level(),
        Command::Write(write) => write.level(),
        Command::CreateLinked(_) => Feature::Links.level(),
        Command::Schedule(_) => Feature::Schedules.level(),
        Command::SetAccess(Some(row)) => row.level(),
        Command::SetAccess(None) => Feature::Authorization.level(),
        Command::SetTakeover(_) | Command::Drain(_) | Command::DeleteNamespace(_) => {
            Feature::Takeover.level()
        }
        Command::SetBudgets(_) | Command::SetQuotas(_) => Feature::Budgets.level(),
        Command::LosePayloads(_) => Feature::LostPayloads.level(),
        Command::Evict(_) => Feature::Eviction.level(),
        Command::WithCaller(inner) => {
            of_command(&inner.command).max(Feature::Authorization.level())
        }
    }
}

/// A member drops the settings that it does not know, and would diverge from the others. So the pattern names every
/// field: a new one does not compile until it has a level here.
fn of_settings(settings: QueueRules) -> Level {
    match settings {
        QueueRules {
            keep_payloads: true,
            ..
        } => Feature::KeptPayloads.level(),
        QueueRules {
            group_starts_max: 1..,
            ..
        }
        | QueueRules {
            group_starts_per_ms: 1..,
            ..
        } => Feature::GroupRateLimits.level(),
        QueueRules {
            max_length: 1.., ..
        }
        | QueueRules { max_bytes: 1.., .. } => Feature::QueueLimits.level(),
        QueueRules { ordered: true, .. } => Feature::FifoGroups.level(),
        QueueRules {
            keep_payloads: false,
            group_starts_max: 0,
            group_starts_per_ms: 0,
            max_length: 0,
            max_bytes: 0,
            ordered: false,
            // The settings of level 3:
            attempts_max: _,
            crashes_max: _,
            retry_ms_first: _,
            retry_ms_max: _,
            running_max: _,
            group_running_max: _,
            starts_max: _,
            starts_per_ms: _,
            keep_ms: _,
            keep_tasks: _,
        } => Feature::QueueSettings.level(),
    }
}

fn of_names<'a>(namespace: &Name, queues: impl IntoIterator<Item = &'a Name>) -> Level {
    let is_of_first =
        namespace.is_valid_at_level_1() && queues.into_iter().all(Name::is_valid_at_level_1);
    of_format(is_of_first)
}

fn of_ids<'a>(ids: impl IntoIterator<Item = &'a TaskId>) -> Level {
    of_format(ids.into_iter().all(TaskId::is_valid_at_level_1))
}

fn of_format(is_valid_at_level_1: bool) -> Level {
    match is_valid_at_level_1 {
        true => Level::FIRST,
        false => Feature::FreeFormNames.level(),
    }
}

fn of_leases<'a>(leases: impl IntoIterator<Item = &'a Lease>) -> Level {
    let levels = leases
        .into_iter()
        .map(|lease| of_names(&lease.namespace, []).max(of_ids([&lease.id])));
    levels.max().unwrap_or(Level::FIRST)
}

/// The default `attempts_max`. From level 2 on it is 0, and the state fills in the default.
pub fn attempts_default(level: Level) -> u32 {
    match level.has(Feature::DefaultAttemptsInApply) {
        false => limits::ATTEMPTS_DEFAULT_FIRST,
        true => 0,
    }
}

/// Rejects features above the store's level, as far as this member has applied the log.
pub struct LevelGate {
    state: Arc<SharedState>,
    /// The cached level. Levels only rise.
    seen: AtomicU32,
}

impl LevelGate {
    pub fn new(state: Arc<SharedState>) -> LevelGate {
        let seen = AtomicU32::new(Level::UNKNOWN.0);
        LevelGate { state, seen }
    }

    pub fn level(&self) -> Level {
        let seen = Level(self.seen.load(Ordering::Relaxed));
        // The level cannot rise above the highest one that this version supports.
        if seen >= version::feature_level_known() {
            return seen;
        }
        let level = self.state.read(|state| state.feature_level());
        self.seen.store(level.0, Ordering::Relaxed);
        level
    }

    /// `required` inspects every name in a request, so it is called only while the store is below the highest level.
    pub fn admit(&self, required: impl FnOnce() -> Level) -> Result<(), Error> {
        if Level(self.seen.load(Ordering::Relaxed)) >= version::feature_level_known() {
            return Ok(());
        }
        let level = required();
        match level <= Level::FIRST || level <= self.level() {
            true => Ok(()),
            false => Err(Error::Rejected(Rejection::FeatureNotActive { level })),
        }
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;
    use crate::request::List;
    use state::commands::{Claim, Extend, Settle, SettleAction};
    use state::legacy::LegacyCreate;
    use state::model::{NewTask, Token};

    /// Asks for a namespace, a queue and an id in each way that clients have.
    fn requests(namespace: &str, queue: &str, id: &str) -> Vec<Request> {
        let [namespace, queue] = [namespace, queue].map(|text| Name::parse(text).unwrap());
        let id = TaskId::parse(id).unwrap();
        let claim = Claim {
            namespace: namespace.clone(),
            queues: vec![queue.clone()],
            tasks_max: 1,
            bytes_max: 1,
            lease_ms: 0,
            claim_id: String::new(),
            worker: String::new(),
        };
        let lease = Lease {
            namespace: namespace.clone(),
            id: id.clone(),
            token: Token(1),
        };
        vec![
            Request::Write(Command::Create(LegacyCreate {
                namespace: namespace.clone(),
                queue: queue.clone(),
                tasks: vec![NewTask {
                    id: id.clone(),
                    kind: String::new(),
                    content_type: String::new(),
                    priority: 0,
                    not_before_ms: 0,
                    lease_ms: 0,
                    attempts_max: 0,
                    payload_hash: [0; 16],
                    payload: Bytes::new(),
                }],
            })),
            Request::Write(Command::Claim(claim.clone())),
            Request::Claim { claim, wait_ms: 0 },
            Request::Write(Command::Settle(vec![Settle {
                lease: lease.clone(),
                action: SettleAction::Release,
            }])),
            Request::Write(Command::Extend(Extend { lease, lease_ms: 0 })),
            Request::Get {
                namespace: namespace.clone(),
                id,
                with_payload: false,
            },
            Request::List(List {
                namespace: namespace.clone(),
                queue: queue.clone(),
                selection: Default::default(),
                page_size: 1,
                after_seq: 0,
                with_payload: false,
            }),
            Request::QueueStats { namespace, queue },
        ]
    }

    #[test]
    fn queue_settings_need_the_level_of_the_newest_one_that_is_set() {
        let level = |ordered, max_length, max_bytes| {
            of_settings(QueueRules {
                ordered,
                max_length,
                max_bytes,
                running_max: 1,
                ..QueueRules::default()
            })
            .0
        };
        assert_eq!((level(false, 0, 0), level(true, 0, 0)), (3, 5));
        assert_eq!((level(true, 1, 0), level(false, 0, 1)), (6, 6));
        assert_eq!(
            of_settings(QueueRules {
                group_starts_max: 1,
                ..QueueRules::default()
            })
            .0,
            8
        );
    }

    #[test]
    fn a_step_that_needs_success_requires_level_8_in_a_batch_and_a_transaction() {
        let new = Creation::new(taskstore_proto::v1::NewTask {
            needs_success: true,
            ..Default::default()
        });
        let batch = state::testing::create_of("q", vec![new.clone()]);
        let effect = state::model::CreateEffect {
            queue: batch.queue.clone(),
            new,
        }
        .at_level(Level(7));
        let write = state::testing::records::write("r", Vec::new(), vec![effect]);
        for command in [batch.at_level(Level(7)), Command::Write(write)] {
            assert_eq!(of_command(&command), Level(8));
        }
    }

    #[test]
    fn extended_names_and_ids_require_level_2_in_every_request() {
        let levels = |namespace, queue, id| {
            let requests = requests(namespace, queue, id);
            requests
                .iter()
                .map(|it| of_request(it).0)
                .collect::<Vec<_>>()
        };
        let uuid = "018bcfe5-6800-7abc-9def-0123456789ab";
        for id in ["A.b_c~d-1", uuid] {
            assert_eq!(levels("shop-1", "mail", id), [1; 8], "{id}");
        }
        assert_eq!(levels("Shop", "mail", "a"), [2; 8]);
        for queue in ["Mail", "mail_eu", "mail.eu", "mail-"] {
            assert_eq!(
                levels("shop", queue, "a"),
                [2, 2, 2, 1, 1, 1, 2, 2],
                "{queue}"
            );
        }
        for id in ["a:b", "a@b", "a/b", "a b", "größe", "件"] {
            assert_eq!(levels("shop", "mail", id), [2, 1, 1, 2, 2, 2, 1, 1], "{id}");
        }
    }
}
