//! Authorizes a request before it is routed. Queues and keys that it names are checked here. For task ids, schedule
//! names and lists, the caller needs the permission on at least one queue in the namespace, and the state checks the
//! rest.

use std::collections::BTreeMap;

use serde::Deserialize;

use crate::request::{LocalRequest, Purpose, Request};
use state::commands::{
    Command, Condition, Effect, EffectTarget, HeldLease, ScheduleChange, Target, Write,
};
use state::model::{AccessPolicy, Caller, Denial, Name, Permission, Scope, queue_of_schedule, sqs};
use state::query::Criteria;

/// Checks `permission`, which the operation requires, and attaches the caller if the state has more to check.
pub fn authorize(
    access: &AccessPolicy,
    caller: &Caller,
    permission: Permission,
    request: Request,
) -> Result<Request, Box<Denial>> {
    if let Request::Write(Command::DeleteNamespace(namespace)) = &request {
        access.check_namespace(caller, permission, namespace)?;
    }
    let mut required = Requirements {
        permission,
        all: Vec::new(),
        redrives: Vec::new(),
    };
    required.of_request(&request);
    let mut is_covered = true;
    for (permission, scope) in required.all {
        is_covered &= access.covers(caller, permission, &scope);
        access.check(caller, permission, scope)?;
    }
    for redrive in required.redrives {
        redrive.check(access, caller)?;
    }
    Ok(match is_covered {
        true => request,
        false => request.with_caller(caller.clone()),
    })
}

/// The namespace and the queues whose SQS records a transaction changes. That needs `Manage`, whatever the operation.
pub fn managed_queues(request: &Request) -> Option<(&Name, Vec<Name>)> {
    let Request::WriteRecords { write, .. } = request else {
        return None;
    };
    let queues =
        Vec::from_iter(
            write
                .effects
                .iter()
                .filter_map(|effect| match effect.rule().target() {
                    EffectTarget::Record(key) => sqs::ATTRIBUTES.queue(key),
                    EffectTarget::NewTask { .. } | EffectTarget::HeldTask { .. } => None,
                }),
        );
    (!queues.is_empty()).then_some((&write.namespace, queues))
}

struct Requirements {
    /// The operation's permission. Each part of a transaction has its own.
    permission: Permission,
    all: Vec<(Permission, Scope)>,
    redrives: Vec<Redrive>,
}

/// An SQS `RedrivePolicy` that a request stores. Consumers later move messages with their own permissions, so the
/// author of the policy must be allowed to see the source queue's messages and to add to the target queue.
struct Redrive {
    namespace: Name,
    source: Name,
    /// `None` if the record cannot be parsed here. The SQS API might still find a policy in it, with any target.
    target: Option<Name>,
}

impl Redrive {
    fn stored_by(namespace: &Name, effect: &Effect) -> Option<Redrive> {
        #[derive(Deserialize)]
        struct QueueRecord {
            #[serde(default)]
            attributes: BTreeMap<String, String>,
        }
        #[derive(Deserialize)]
        #[serde(rename_all = "camelCase")]
        struct Policy {
            dead_letter_target_arn: String,
        }
        let target_of = |policy: &str| {
            let policy: Policy = serde_json::from_str(policy).ok()?;
            Name::parse(policy.dead_letter_target_arn.rsplit_once(':')?.1).ok()
        };
        let Effect::Put(put) = effect else {
            return None;
        };
        let source = sqs::ATTRIBUTES.queue(&put.key)?;
        let target = match serde_json::from_slice::<QueueRecord>(&put.value) {
            Ok(record) => target_of(record.attributes.get("RedrivePolicy")?),
            Err(_) => None,
        };
        Some(Redrive {
            namespace: namespace.clone(),
            source,
            target,
        })
    }

    fn check(self, access: &AccessPolicy, caller: &Caller) -> Result<(), Box<Denial>> {
        let queue = |name| Scope::Queue(self.namespace.clone(), name);
        let any_queue = || Scope::Queues(Some(self.namespace.clone()), String::new());
        let target = self.target.map_or_else(any_queue, queue);
        for (permissions, scope) in [
            ([Permission::Read, Permission::Work], queue(self.source)),
            ([Permission::Create, Permission::Manage], target),
        ] {
            if !permissions
                .iter()
                .any(|permission| access.covers(caller, *permission, &scope))
            {
                return Err(Box::new(Denial {
                    caller: caller.clone(),
                    permission: permissions[0],
                    scope,
                }));
            }
        }
        Ok(())
    }
}

impl Requirements {
    fn require(&mut self, permission: Permission, scope: Scope) {
        self.all.push((permission, scope));
    }

    fn queue(&mut self, namespace: &Name, queue: &Name) {
        let scope = Scope::Queue(namespace.clone(), queue.clone());
        self.require(self.permission, scope);
    }

    /// Requires the permission on at least one queue, for a request that does not name its queue.
    fn some_queue(&mut self, permission: Permission, namespace: &Name) {
        let scope = Scope::Queues(Some(namespace.clone()), String::new());
        let required = (permission, scope);
        // A batch may repeat the same namespace a thousand times.
        if self.all.last() != Some(&required) {
            self.all.push(required);
        }
    }

    /// An action on a step may take steps of other queues, which the state checks.
    fn queue_and_its_workflows(&mut self, namespace: &Name, queue: &Name) {
        self.queue(namespace, queue);
        self.some_queue(self.permission, namespace);
    }

    fn of_request(&mut self, request: &Request) {
        let permission = self.permission;
        match request {
            Request::Write(command) => self.of_command(command),
            Request::WriteEach(commands) => commands.iter().for_each(|one| self.of_command(one)),
            Request::WriteRecords { write, .. } => self.of_write(write),
            Request::Claim { claim, .. } => {
                let queues = claim.queues.iter();
                queues.for_each(|queue| self.queue(&claim.namespace, queue));
            }
            Request::List(list) => {
                let scope = Scope::Queue(list.namespace.clone(), list.queue.clone());
                self.require(Permission::to_view(list.with_payload), scope);
            }
            Request::QueueStats { namespace, queue }
            | Request::GetQueue { namespace, queue }
            | Request::DeleteQueue {
                namespace, queue, ..
            } => self.queue(namespace, queue),
            Request::ForceDeleteQueue { namespace, queue } => {
                self.queue_and_its_workflows(namespace, queue)
            }
            Request::Get {
                namespace,
                with_payload,
                ..
            } => self.some_queue(Permission::to_view(*with_payload), namespace),
            Request::Local(LocalRequest::CheckLeases { namespace, .. }) => {
                self.some_queue(permission, namespace)
            }
            Request::Local(LocalRequest::Workflow { query, .. }) => {
                self.some_queue(Permission::to_view(query.with_payload), &query.namespace)
            }
            Request::Local(LocalRequest::ListWorkflows { list, .. }) => {
                self.some_queue(permission, &list.namespace)
            }
            Request::Local(LocalRequest::ListGroups(query)) => {
                self.queue(&query.namespace, &query.queue)
            }
            Request::ListSchedules(list) => self.some_queue(permission, &list.namespace),
            Request::RunSchedule { namespace, .. } => {
                self.some_queue(Permission::Manage, namespace);
                self.some_queue(Permission::Create, namespace);
            }
            Request::ListQueues(list) => {
                let filter = &list.filter;
                let scope = Scope::Queues(filter.namespace.clone(), filter.prefix.clone());
                self.require(permission, scope);
            }
            Request::GetRecords { namespace, keys } => {
                for key in keys {
                    self.require(permission, Scope::Record(namespace.clone(), key.clone()));
                }
            }
            Request::ListRecords(list) => {
                let scope = Scope::Records(list.namespace.clone(), list.prefix.clone());
                self.require(permission, scope);
            }
            Request::Local(LocalRequest::Changes { query, .. }) => {
                let scope = Scope::Records(query.namespace.clone(), query.prefix.clone());
                self.require(permission, scope);
            }
            Request::Local(LocalRequest::Search {
                search, purpose, ..
            }) => {
                match purpose {
                    Purpose::Act(_) => {
                        self.queue_and_its_workflows(&search.namespace, &search.filter.queue)
                    }
                    _ => self.queue(&search.namespace, &search.filter.queue),
                }
                let returns_user_data = match purpose {
                    Purpose::List { with_payload, .. } => *with_payload,
                    Purpose::GroupFailures => true,
                    Purpose::Count(_) | Purpose::Act(_) => false,
                };
                // Even the count of an action tells whether a task matches.
                if returns_user_data || search.criteria != Criteria::default() {
                    let queue = search.filter.queue.clone();
                    self.require(
                        Permission::to_view(returns_user_data || search.criteria.reads_user_data()),
                        Scope::Queue(search.namespace.clone(), queue),
                    );
                }
            }
            Request::Local(LocalRequest::Read { read, .. }) => self.of_request(read),
            Request::ListWorkers(namespace) => {
                self.require(permission, Scope::Queues(namespace.clone(), String::new()))
            }
            Request::ListNamespaces { .. } => {
                self.require(permission, Scope::Queues(None, String::new()))
            }
            Request::ListMembers
            | Request::GetTime
            | Request::GetBudgets
            | Request::GetPayloads(_)
            | Request::GetRevision => self.require(permission, Scope::Store),
            Request::WithCaller { request, .. } => self.of_request(request),
        }
    }

    fn of_command(&mut self, command: &Command) {
        let permission = self.permission;
        match command {
            Command::Create(create) => self.queue(&create.namespace, &create.queue),
            Command::CreateUnique(create)
            | Command::CreateLinked(create)
            | Command::CreateTasks(create) => {
                self.queue(&create.namespace, &create.queue);
                let mut tasks = create.tasks.iter();
                if tasks.any(|new| new.options.links.parent.is_some()) {
                    self.some_queue(permission, &create.namespace);
                }
            }
            Command::Settle(settles) => {
                let namespaces = settles.iter().map(|settle| &settle.lease.namespace);
                namespaces.for_each(|namespace| self.some_queue(permission, namespace));
            }
            Command::Extend(extend) | Command::Report(extend, _) => {
                self.some_queue(permission, &extend.lease.namespace);
            }
            Command::Act(act) => match &act.target {
                Target::Ids(_) | Target::Workflow(_) => self.some_queue(permission, &act.namespace),
                Target::Filter(filter) => {
                    self.queue_and_its_workflows(&act.namespace, &filter.queue)
                }
                Target::Found(filter, _) => {
                    self.queue_and_its_workflows(&act.namespace, &filter.queue)
                }
            },
            Command::ConfigureQueue(set) => self.queue(&set.namespace, &set.queue),
            Command::Schedule(ScheduleChange::Set(set) | ScheduleChange::Redefine(set)) => {
                // This may replace a schedule that targets another queue.
                self.some_queue(Permission::Manage, &set.namespace);
                if let Some(queue) = queue_of_schedule(&set.definition) {
                    let scope = Scope::Queue(set.namespace.clone(), queue);
                    self.require(Permission::Manage, scope.clone());
                    self.require(Permission::Create, scope);
                }
            }
            Command::Schedule(
                ScheduleChange::Delete { namespace, .. }
                | ScheduleChange::Pause { namespace, .. }
                | ScheduleChange::Resume { namespace, .. },
            )
            | Command::DeleteNamespace(namespace) => self.some_queue(permission, namespace),
            Command::Write(write) => self.of_write(write),
            Command::Claim(claim) => {
                let queues = claim.queues.iter();
                queues.for_each(|queue| self.queue(&claim.namespace, queue));
            }
            Command::WithCaller(inner) => self.of_command(&inner.command),
            // Only members propose these.
            Command::Tick
            | Command::ReserveMembers(_)
            | Command::SetLevel(_)
            | Command::SetAccess(_)
            | Command::SetTakeover(_)
            | Command::Drain(_)
            | Command::Evict(_)
            | Command::SetBudgets(_)
            | Command::SetQuotas(_)
            | Command::LosePayloads(_)
            | Command::Schedule(ScheduleChange::Tick(_) | ScheduleChange::TickAll(_)) => {
                self.require(permission, Scope::Store)
            }
        }
    }

    /// Each effect requires its own permission, and each condition requires `Read`.
    fn of_write(&mut self, write: &Write) {
        let namespace = &write.namespace;
        let record = |key: &state::model::Key| Scope::Record(namespace.clone(), key.clone());
        for condition in &write.conditions {
            match condition {
                Condition::Record { key, .. } | Condition::Lease(HeldLease::Record { key, .. }) => {
                    self.require(Permission::Read, record(key));
                }
                Condition::Lease(HeldLease::Task { .. }) => {
                    self.some_queue(Permission::Read, namespace)
                }
            }
        }
        for effect in &write.effects {
            self.redrives.extend(Redrive::stored_by(namespace, effect));
            match effect.rule().target() {
                EffectTarget::Record(key) => self.require(Permission::Write, record(key)),
                EffectTarget::NewTask { queue, parent, .. } => {
                    let scope = Scope::Queue(namespace.clone(), queue.clone());
                    self.require(Permission::Create, scope);
                    if parent.is_some() {
                        self.some_queue(Permission::Create, namespace);
                    }
                }
                EffectTarget::HeldTask { .. } => self.some_queue(Permission::Work, namespace),
            }
        }
    }
}
