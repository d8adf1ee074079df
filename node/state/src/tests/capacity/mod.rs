//! Tests budgets and quotas.

mod charges;
pub mod eviction;
mod floods;
pub mod groups;
mod kept_payloads;
mod rejections;
mod survey;
mod workers;

use taskstore_proto::v1;

use super::*;
use crate::commands::{Effect, Write, WriteResult};
use crate::model::{Creation, Evicted, Quotas, Resource, Shortage};
use crate::testing::records::{put, write};

pub const BUDGET: u64 = 1 << 20;

pub fn quota(pattern: &str, memory_bytes: u64) -> Command {
    let quota = v1::Quota {
        namespaces: vec![pattern.into()],
        memory_bytes,
        storage_bytes: 0,
    };
    Command::SetQuotas(Quotas::parse(&[quota]).unwrap())
}

fn world() -> World {
    let mut world = World::new();
    world.one(budgets(BUDGET, 8 * BUDGET));
    world
}

pub fn plain() -> v1::NewTask {
    v1::NewTask::default()
}

pub fn result_of(bytes: usize) -> SettleAction {
    SettleAction::Complete {
        result: vec![7; bytes].into(),
    }
}

pub fn failure_of(bytes: usize, discard: bool) -> SettleAction {
    SettleAction::Fail {
        error: "é".repeat(bytes / 2),
        retry_after_ms: Some(3_600_000),
        discard,
    }
}

#[track_caller]
pub fn shortage(rejection: Rejection) -> Shortage {
    match rejection {
        Rejection::NoSpace(shortage) => *shortage,
        other => panic!("{other:?}"),
    }
}

/// Requests in one namespace and queue.
pub struct Client<'a> {
    pub world: &'a mut World,
    namespace: Name,
    queue: Name,
}

impl World {
    pub fn client(&mut self, namespace: &str) -> Client<'_> {
        Client {
            world: self,
            namespace: name(namespace),
            queue: name("q"),
        }
    }

    pub fn evicted(&self, what: Evicted) -> u64 {
        self.state.tables().capacity.unwrap().evicted[what as usize]
    }
}

impl Client<'_> {
    pub fn in_queue(self, queue: &str) -> Self {
        Client {
            queue: name(queue),
            ..self
        }
    }

    /// A task without an id gets a new one.
    pub fn create_all(&mut self, tasks: Vec<v1::NewTask>) -> Result<(), Rejection> {
        let tasks = tasks.into_iter().map(|mut task| {
            if task.id.is_empty() {
                task.id = format!("t{}", self.world.index);
            }
            Creation::new(task)
        });
        let create = CreateTasks {
            namespace: self.namespace.clone(),
            queue: self.queue.clone(),
            tasks: tasks.collect(),
        };
        match self.world.one(Command::CreateTasks(create)) {
            Outcome::Created(results) => {
                results.into_iter().try_for_each(|result| result.map(drop))
            }
            Outcome::BatchRejected { rejection, .. } => Err(rejection),
            other => panic!("{other:?}"),
        }
    }

    pub fn create(&mut self, task: v1::NewTask) -> Result<(), Rejection> {
        self.create_all(vec![task])
    }

    fn fill(&mut self, task: v1::NewTask) -> Shortage {
        shortage(
            (0..100_000)
                .find_map(|_| self.create(task.clone()).err())
                .expect("it fills up"),
        )
    }

    pub fn claim(&mut self, max_tasks: u32) -> Vec<Lease> {
        let claim = Claim {
            namespace: self.namespace.clone(),
            lease_ms: 3_600_000,
            ..claim_of(
                &[self.queue.as_str()],
                &self.world.index.to_string(),
                max_tasks,
            )
        };
        let Outcome::Claimed(tasks) = self.world.one(Command::Claim(claim)) else {
            panic!("not a claim's outcome");
        };
        let lease = |one: Claimed| Lease {
            namespace: one.task.namespace,
            id: one.task.id,
            token: one.token,
        };
        tasks.into_iter().map(lease).collect()
    }

    pub fn settle(&mut self, lease: &Lease, action: SettleAction) -> Result<(), Rejection> {
        let lease = lease.clone();
        match self
            .world
            .one(Command::Settle(vec![Settle { lease, action }]))
        {
            Outcome::Settled(mut results) => results.remove(0).map(drop),
            other => panic!("{other:?}"),
        }
    }

    fn report(&mut self, lease: &Lease, progress: String) {
        let extend = Extend {
            lease: lease.clone(),
            lease_ms: 0,
        };
        let outcome = self.world.one(Command::Report(extend, progress));
        assert!(matches!(outcome, Outcome::Extended(Ok(_))), "{outcome:?}");
    }

    /// Creates, claims and settles a task.
    pub fn run(&mut self, action: SettleAction) -> TaskId {
        self.create(plain()).unwrap();
        let lease = self.claim(1).remove(0);
        self.settle(&lease, action).unwrap();
        lease.id
    }

    fn send(&mut self, request_id: &str, effects: Vec<Effect>) -> Result<WriteResult, Rejection> {
        let write = Write {
            namespace: self.namespace.clone(),
            ..write(request_id, Vec::new(), effects)
        };
        self.world
            .send(&write)
            .map_err(|rejected| rejected.rejection)
    }

    pub fn write(&mut self, effects: Vec<Effect>) -> Result<WriteResult, Rejection> {
        self.send(&self.world.index.to_string(), effects)
    }

    fn get(&self, id: &TaskId) -> Option<v1::Task> {
        Some(self.world.state.get(&self.namespace, id)?.task)
    }

    pub fn listed(&self) -> v1::ListedNamespace {
        self.world
            .state
            .list_namespaces(None, self.namespace.as_str(), 1)
            .0
            .remove(0)
    }
}
