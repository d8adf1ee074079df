//! Finds the behaviour of a feature level that a log never reaches, and therefore does not pin.

use std::collections::BTreeMap;

use super::*;
use crate::format::{Row, Tables};
use crate::model::{Evicted, Feature, TaskRow, failure};

const LEVEL_7: &[&str] = &[
    "memory limited by store",
    "memory limited by quota",
    "storage limited by store",
    "storage limited by quota",
    "temporary shortage",
    "no space for an awaited result",
    "no space for a bulk retry",
    "no space for a lease",
    "limit of NamespaceQueues",
    "limit of NamespaceSchedules",
    "inherited size",
    "evicted tasks",
    "evicted errors",
    "evicted tombstones",
    "evicted progress",
    "truncated error",
    "deferred suspect",
    "Run by search",
    "Cancel by search",
    "Delete by search",
    "large record",
    "seal of a split",
    "seal of the store",
];

const LEVEL_8: &[&str] = &[
    "temporary shortage",
    "evicted tasks",
    "error of an expired lease",
    "lost payload",
    "stopped step",
    "resumed step",
    "Run of a workflow",
    "Cancel of a workflow",
    "Delete of a workflow",
    "start in a group's window",
    "kept payload",
    "evicted kept payload",
    "earlier error with a start",
];

/// Also prints how often each event occurs.
pub fn missing(log: &[Recorded], level: Level) -> Vec<&'static str> {
    let events = match level.0 {
        ..7 => return Vec::new(),
        7 => LEVEL_7,
        8 => LEVEL_8,
        9.. => panic!("list the events of level {level}"),
    };
    let mut state = State::with_limits(limits());
    let mut seen = Seen::default();
    for (index, (entry, _)) in (1..).zip(log) {
        let entry: Entry = postcard::from_bytes(entry).expect("an entry");
        let before = state.tables().clone();
        let outcomes = state.apply(LogPosition::new(1, index), entry.clone(), &mut Vec::new());
        if before.capacity.is_some() && before.meta.feature_level == level {
            for (command, outcome) in entry.commands.iter().zip(outcomes.expect("a known level")) {
                seen.outcome(command.content(), outcome, &state);
            }
            seen.changes(&before, &state);
        }
    }
    println!("{:?}", seen.0);
    let events = events.iter().copied();
    events
        .filter(|event| !seen.0.contains_key(*event))
        .collect()
}

#[derive(Default)]
struct Seen(BTreeMap<String, u32>);

impl Seen {
    fn add(&mut self, event: &str) {
        *self.0.entry(event.into()).or_default() += 1;
    }

    fn add_if(&mut self, occurred: bool, event: &str) {
        if occurred {
            self.add(event);
        }
    }

    fn outcome(&mut self, command: &Command, outcome: Outcome, state: &State) {
        match (command, outcome) {
            (Command::Act(act), Outcome::ActedOnAll { tasks: 1.., .. }) => {
                let is_search = matches!(act.target, Target::Found(..));
                self.add_if(is_search, &format!("{:?} by search", act.action));
                let is_workflow = matches!(act.target, Target::Workflow(_));
                self.add_if(is_workflow, &format!("{:?} of a workflow", act.action));
            }
            (Command::Claim(claim), Outcome::Claimed(_)) => {
                let namespace = state.index.namespace(&claim.namespace);
                let is_full = namespace.is_some_and(|id| state.lease_capacity(id) == 0);
                self.add_if(is_full, "no space for a lease");
            }
            (Command::Write(write), Outcome::Written(Ok(_))) => {
                self.add_if(write.level().has(Feature::LargeRecords), "large record");
            }
            (_, Outcome::ActRejected(_)) => self.add("no space for a bulk retry"),
            (_, Outcome::Created(results)) => self.rejections(results),
            (_, Outcome::Settled(results)) => self.rejections(results),
            (_, Outcome::Schedule(result)) => self.rejections([result]),
            (_, Outcome::Written(result)) => self.rejections([result.map_err(|it| it.rejection)]),
            _ => {}
        }
    }

    fn rejections<T>(&mut self, results: impl IntoIterator<Item = Result<T, Rejection>>) {
        for result in results {
            match result {
                Err(Rejection::NoSpace(it)) => {
                    self.add(&format!("{} limited by {}", it.resource, it.cause));
                    self.add_if(it.is_temporary, "temporary shortage");
                    self.add_if(it.parent.is_some(), "no space for an awaited result");
                }
                Err(Rejection::AtLimit { limit, .. }) => self.add(&format!("limit of {limit:?}")),
                _ => {}
            }
        }
    }

    fn task(&mut self, old: &TaskRow, new: &TaskRow) {
        let states = (old.state(), new.state());
        if let Some(error) = new
            .history()
            .error
            .as_deref()
            .filter(|_| states.0 != states.1)
        {
            self.add_if(error == failure::LEASE_EXPIRED, "error of an expired lease");
            self.add_if(error == failure::PAYLOAD_LOST, "lost payload");
        }
        let is_stopped = |row: &TaskRow| {
            let error = row.history().error.as_deref().unwrap_or_default();
            row.state() == TaskState::Cancelled && error.starts_with(failure::STOPPED)
        };
        self.add_if(!is_stopped(old) && is_stopped(new), "stopped step");
        self.add_if(
            is_stopped(old) && new.finished_ms().is_none(),
            "resumed step",
        );
        let is_kept =
            |row: &TaskRow| row.state() == TaskState::Completed && row.payload().is_some();
        self.add_if(!is_kept(old) && is_kept(new), "kept payload");
        self.add_if(is_kept(old) && !is_kept(new), "evicted kept payload");
    }

    fn changes(&mut self, before: &Tables, state: &State) {
        let after = state.tables();
        let [old, new] = [before, after].map(|it| it.capacity.expect("the store has budgets"));
        self.add_if(new.inherited_bytes.memory > 0, "inherited size");
        for what in Evicted::ALL {
            let rose = new.evicted[what as usize] > old.evicted[what as usize];
            self.add_if(rose, &format!("evicted {}", what.as_str()));
        }
        if after.seals.len() > before.seals.len() {
            self.add(match state.is_sealed() {
                true => "seal of the store",
                false => "seal of a split",
            });
        }
        let has_window = after.group_windows.all().next().is_some();
        self.add_if(has_window, "start in a group's window");
        let has_start = after
            .rows()
            .any(|row| matches!(row, Row::StartedErrors(..)));
        self.add_if(has_start, "earlier error with a start");
        let error_bytes = |row: &TaskRow| row.history().error.as_deref().map_or(0, str::len);
        for new in after.tasks.values() {
            if let Some(old) = before.tasks.get(new.seq) {
                self.task(old, new);
            }
            // Leaves out the tasks that a worker has claimed or settled.
            let is_same_attempt = |old: &TaskRow| {
                let (old, new) = (old.history(), new.history());
                (old.token, &old.last_settle, old.abandonments)
                    == (new.token, &new.last_settle, new.abandonments)
            };
            if let Some(old) = before.tasks.get(new.seq).filter(|it| is_same_attempt(it)) {
                let states = (old.state(), new.state());
                let is_deferred = states == (TaskState::Available, TaskState::Retryable);
                self.add_if(is_deferred && new.is_suspect(), "deferred suspect");
                let is_shorter = error_bytes(new) < error_bytes(old);
                self.add_if(is_shorter && states.0 == states.1, "truncated error");
            }
        }
    }
}
