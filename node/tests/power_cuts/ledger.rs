//! Records what was acknowledged to clients, and checks that a member still has all of it.

use std::collections::BTreeMap;

use bytes::Bytes;
use state::model::{Name, TaskId};
use storage::shared_state::SharedState;
use taskstore_api::v1::{Task, TaskState};
use tokio::sync::watch;

pub fn name(text: &str) -> Name {
    Name::parse(text).unwrap()
}

pub fn namespace() -> Name {
    name("n")
}

/// Returns a payload that identifies its task. It is long, so that most frames have several sectors and half of
/// one can be lost.
pub fn payload_of(id: &str) -> Bytes {
    Bytes::from(id.repeat(200))
}

/// What clients know of a task that was created or claimed.
#[derive(Debug, Default, Clone)]
pub struct Acknowledged {
    pub token: Option<u64>,
    pub asked_to_end: bool,
    pub ended: bool,
}

#[derive(Debug, Default)]
pub struct Ledger {
    pub tasks: BTreeMap<String, Acknowledged>,
    /// Counts acknowledged creates, claims and settles.
    pub acknowledged: watch::Sender<u64>,
    pub wrong: Vec<String>,
}

impl Ledger {
    pub fn created(&mut self, id: &str) {
        self.acknowledged.send_modify(|count| *count += 1);
        self.tasks.entry(id.into()).or_default();
    }

    pub fn claimed(&mut self, task: &Task, token: u64) {
        self.acknowledged.send_modify(|count| *count += 1);
        let id = &*task.id;
        if task.payload != payload_of(id) {
            self.wrong.push(format!("{id} came with another payload"));
        }
        let acknowledged = self.tasks.entry(id.into()).or_default();
        if acknowledged.token.is_some() {
            self.wrong.push(format!(
                "{id} was given to a second worker: {acknowledged:?}"
            ));
        }
        acknowledged.token = Some(token);
    }

    pub fn ending(&mut self, id: &str) {
        self.tasks.entry(id.into()).or_default().asked_to_end = true;
    }

    pub fn ended(&mut self, id: &str) {
        self.acknowledged.send_modify(|count| *count += 1);
        self.tasks.entry(id.into()).or_default().ended = true;
    }

    /// Returns how many tasks the member does not hold as acknowledged. Each lost task is counted once.
    pub fn lost(&mut self, store: &SharedState) -> u64 {
        let view = |id: &str| {
            let id = TaskId::parse(id).unwrap();
            store.read(|state| Some(state.get(&namespace(), &id)?.task))
        };
        let tasks = self.tasks.iter();
        let lost: Vec<(String, String)> = tasks
            .filter_map(|(id, acknowledged)| {
                Some((id.clone(), wrong(acknowledged, view(id).as_ref())?))
            })
            .collect();
        for (id, reason) in &lost {
            self.tasks.remove(id);
            self.wrong.push(format!("{id}: {reason}"));
        }
        lost.len() as u64
    }
}

fn wrong(acknowledged: &Acknowledged, found: Option<&Task>) -> Option<String> {
    let Some(found) = found else {
        return Some(format!("is gone, {acknowledged:?}"));
    };
    let states: &[TaskState] = match acknowledged {
        Acknowledged { ended: true, .. } => &[TaskState::Completed],
        Acknowledged {
            asked_to_end: true, ..
        } => &[TaskState::Running, TaskState::Completed],
        Acknowledged { token: Some(_), .. } => &[TaskState::Running],
        // A claim whose response was lost may have taken the task.
        Acknowledged { token: None, .. } => &[TaskState::Available, TaskState::Running],
    };
    let is_other_lease = acknowledged
        .token
        .is_some_and(|token| token != found.lease_token);
    (is_other_lease || !states.contains(&found.state())).then(|| {
        format!(
            "is {:?} under {}, {acknowledged:?}",
            found.state(),
            found.lease_token
        )
    })
}
