//! Finds the rights that a request needs. A queue or key that it names is checked before anything happens. Where it
//! names a task or schedule by its id, or asks for a list, some queue of the namespace has to be covered here, and the
//! state looks at the rest.

use std::collections::BTreeMap;

use serde::Deserialize;

use super::request::{ChangesAfter, Here, Request};
use state::commands::{
    Command, Condition, Effect, EffectTarget, HeldLease, ScheduleChange, Target, Write,
};
use state::model::{AccessPolicy, Caller, Denial, Name, Permission, Scope, queue_of_schedule, sqs};

/// Returns the request as its caller may make it. `right` is that of the operation.
pub fn admit(
    access: &AccessPolicy,
    caller: &Caller,
    right: Permission,
    request: Request,
) -> Result<Request, Box<Denial>> {
    let mut needs = Needs {
        right,
        all: Vec::new(),
        redrives: Vec::new(),
    };
    needs.of_request(&request);
    let mut is_covered = true;
    for (right, scope) in needs.all {
        is_covered &= access.covers(caller, right, &scope);
        access.check(caller, right, scope)?;
    }
    for redrive in needs.redrives {
        redrive.check(access, caller)?;
    }
    Ok(match is_covered {
        true => request,
        false => request.called_by(caller.clone()),
    })
}

struct Needs {
    /// The right of the operation. The parts of a write have rights of their own.
    right: Permission,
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
        for (rights, scope) in [
            ([Permission::Read, Permission::Work], queue(self.source)),
            ([Permission::Create, Permission::Manage], target),
        ] {
            if !rights
                .iter()
                .any(|right| access.covers(caller, *right, &scope))
            {
                return Err(Box::new(Denial {
                    caller: caller.clone(),
                    right: rights[0],
                    scope,
                }));
            }
        }
        Ok(())
    }
}

impl Needs {
    fn need(&mut self, right: Permission, scope: Scope) {
        self.all.push((right, scope));
    }

    fn queue(&mut self, namespace: &Name, queue: &Name) {
        self.need(self.right, Scope::Queue(namespace.clone(), queue.clone()));
    }

    /// Something in a queue that the request does not name.
    fn some_queue(&mut self, right: Permission, namespace: &Name) {
        let scope = Scope::Queues(Some(namespace.clone()), String::new());
        // A batch names the same namespace a thousand times.
        if self
            .all
            .last()
            .is_none_or(|last| *last != (right, scope.clone()))
        {
            self.need(right, scope);
        }
    }

    fn of_request(&mut self, request: &Request) {
        let right = self.right;
        match request {
            Request::Write(command) => self.of_command(command),
            Request::WriteEach(commands) => commands.iter().for_each(|one| self.of_command(one)),
            Request::WriteRecords { write, .. } => self.of_write(write),
            Request::Claim { claim, .. } => {
                let queues = claim.queues.iter();
                queues.for_each(|queue| self.queue(&claim.namespace, queue));
            }
            Request::List(list) => self.queue(&list.namespace, &list.queue),
            Request::QueueStats { namespace, queue }
            | Request::GetQueue { namespace, queue }
            | Request::DeleteQueue {
                namespace, queue, ..
            } => self.queue(namespace, queue),
            Request::Get { namespace, .. } => self.some_queue(right, namespace),
            Request::ListSchedules(list) => self.some_queue(right, &list.namespace),
            Request::RunSchedule { namespace, .. } => {
                self.some_queue(Permission::Manage, namespace);
                self.some_queue(Permission::Create, namespace);
            }
            Request::ListQueues(list) => {
                let filter = &list.filter;
                let scope = Scope::Queues(filter.namespace.clone(), filter.prefix.clone());
                self.need(right, scope);
            }
            Request::GetRecords { namespace, keys } => {
                let scopes = keys
                    .iter()
                    .map(|key| Scope::Record(namespace.clone(), key.clone()));
                self.all.extend(scopes.map(|scope| (right, scope)));
            }
            Request::ListRecords(list) => {
                let scope = Scope::Records(list.namespace.clone(), list.prefix.clone());
                self.need(right, scope);
            }
            Request::Here(Here::Changes { ask, .. }) => {
                let ChangesAfter {
                    namespace, prefix, ..
                } = ask;
                self.need(right, Scope::Records(namespace.clone(), prefix.clone()));
            }
            Request::Here(Here::Read { read, .. }) => self.of_request(read),
            Request::ListMembers | Request::TellTime => self.need(right, Scope::Store),
            Request::Called { request, .. } => self.of_request(request),
        }
    }

    fn of_command(&mut self, command: &Command) {
        let right = self.right;
        match command {
            Command::Create(create) => self.queue(&create.namespace, &create.queue),
            Command::CreateUnique(create)
            | Command::CreateTied(create)
            | Command::CreateTasks(create) => {
                self.queue(&create.namespace, &create.queue);
                let mut tasks = create.tasks.iter();
                if tasks.any(|new| new.extras.tie.parent.is_some()) {
                    self.some_queue(right, &create.namespace);
                }
            }
            Command::Settle(settles) => {
                let namespaces = settles.iter().map(|settle| &settle.lease.namespace);
                namespaces.for_each(|namespace| self.some_queue(right, namespace));
            }
            Command::Extend(extend) | Command::Report(extend, _) => {
                self.some_queue(right, &extend.lease.namespace);
            }
            Command::Act(act) => match &act.target {
                Target::Ids(_) => self.some_queue(right, &act.namespace),
                Target::Filter(filter) => self.queue(&act.namespace, &filter.queue),
            },
            Command::ConfigureQueue(set) => self.queue(&set.namespace, &set.queue),
            Command::Schedule(ScheduleChange::Set(set)) => {
                // Another schedule may have the name, and its tasks go elsewhere.
                self.some_queue(Permission::Manage, &set.namespace);
                if let Some(queue) = queue_of_schedule(&set.definition) {
                    for right in [Permission::Manage, Permission::Create] {
                        self.need(right, Scope::Queue(set.namespace.clone(), queue.clone()));
                    }
                }
            }
            Command::Schedule(ScheduleChange::Delete { namespace, .. }) => {
                self.some_queue(right, namespace)
            }
            Command::Write(write) => self.of_write(write),
            Command::Claim(claim) => {
                let queues = claim.queues.iter();
                queues.for_each(|queue| self.queue(&claim.namespace, queue));
            }
            Command::WithCaller(called) => self.of_command(&called.command),
            // Only members give these.
            Command::Tick
            | Command::ReserveMembers(_)
            | Command::SetLevel(_)
            | Command::SetAccess(_)
            | Command::Schedule(ScheduleChange::Tick(_) | ScheduleChange::TickAll(_)) => {
                self.need(right, Scope::Store)
            }
        }
    }

    /// Each effect needs its own right, and each condition `Read`.
    fn of_write(&mut self, write: &Write) {
        let namespace = &write.namespace;
        let record = |key: &state::model::Key| Scope::Record(namespace.clone(), key.clone());
        for condition in &write.conditions {
            match condition {
                Condition::Record { key, .. } | Condition::Lease(HeldLease::Record { key, .. }) => {
                    self.need(Permission::Read, record(key));
                }
                Condition::Lease(HeldLease::Task { .. }) => {
                    self.some_queue(Permission::Read, namespace)
                }
            }
        }
        for effect in &write.effects {
            self.redrives.extend(Redrive::stored_by(namespace, effect));
            match effect.rule().subject() {
                EffectTarget::Record(key) => self.need(Permission::Write, record(key)),
                EffectTarget::NewTask { queue, parent, .. } => {
                    let scope = Scope::Queue(namespace.clone(), queue.clone());
                    self.need(Permission::Create, scope);
                    if parent.is_some() {
                        self.some_queue(Permission::Create, namespace);
                    }
                }
                EffectTarget::HeldTask { .. } => self.some_queue(Permission::Work, namespace),
            }
        }
    }
}
