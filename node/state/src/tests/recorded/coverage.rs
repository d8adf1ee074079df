//! Finds the behaviour of a feature level that a log never reaches, and therefore does not pin.

use std::collections::BTreeMap;

use super::*;
use crate::commands::{Effect, GroupChange, ScheduleChange, SettingsChange};
use crate::format::{Row, Tables};
use crate::model::{Caller, Delay, Evicted, Pause, Phase, TaskRow, failure};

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

const LEVEL_9: &[&str] = &[
    "parallel step Available",
    "parallel step Cancelled",
    "deleted shared step",
    "cleanup passes on Failed",
    "cleanup passes on Unfinished",
    "resumed step",
    "cancel of a stopped step",
    "cancel of a dead-lettered step",
    "spared result",
    "stop of a released step",
    "bulk action deferred by steps",
    "expiration deferred by steps",
    "lease expiration deferred by steps",
    "start under a group's own limits",
    "group paused by a worker",
    "end of a timed pause",
    "reset of groups",
    "unhandled task",
    "unhandled task that had started",
    "expiration of an unhandled task",
    "full of GroupWindows",
    "full of GroupOverrides",
    "Completed without a payload",
    "Discarded without a payload",
    "settle by a user",
    "denied user",
];

const LEVEL_10: &[&str] = &[
    "step without a link to its workflow",
    "kept last step",
    "kept stopped step",
    "kept step without its payload",
    "stop of a cleanup branch",
    "bulk cancel of dead letters",
    "spared by a purge",
    "erased needed step",
    "cancel of one step",
    "pinned group period",
];

const LEVEL_11: &[&str] = &[
    "update of a queue",
    "update of a group",
    "pause of a schedule",
    "resume of a schedule",
    "skipped expired task",
    "bulk cancel of dead letters",
    "isolated suspect",
];

/// Also prints how often each event occurs.
pub fn missing(log: &[Recorded], level: Level) -> Vec<&'static str> {
    let events = match level.0 {
        ..7 => return Vec::new(),
        7 => LEVEL_7,
        8 => LEVEL_8,
        9 => LEVEL_9,
        10 => LEVEL_10,
        11 => LEVEL_11,
        12.. => panic!("list the events of level {level}"),
    };
    let mut state = State::with_limits(limits());
    let mut seen = Seen::default();
    for (index, (entry, _)) in (1..).zip(log) {
        let entry: Entry = postcard::from_bytes(entry).expect("an entry");
        let before = state.tables().clone();
        let outcomes = state.apply(LogPosition::new(1, index), entry.clone(), &mut Vec::new());
        if before.capacity.is_some() && before.meta.feature_level == level {
            for (command, outcome) in entry.commands.iter().zip(outcomes.expect("a known level")) {
                seen.caller(command, &outcome, &state);
                seen.outcome(command.content(), outcome, &state);
            }
            seen.changes(&before, &state);
            seen.steps(&before, &state);
            seen.groups(&before, &state);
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

    fn caller(&mut self, command: &Command, outcome: &Outcome, state: &State) {
        if let (Command::WithCaller(called), Outcome::Settled(results)) = (command, outcome)
            && matches!(called.by, Caller::User { .. })
            && state.access().is_some_and(|row| row.oidc.is_some())
        {
            self.add_if(results[0].is_ok(), "settle by a user");
            self.add_if(
                matches!(results[0], Err(Rejection::NotAllowed(_))),
                "denied user",
            );
        }
    }

    fn outcome(&mut self, command: &Command, outcome: Outcome, state: &State) {
        if let (Command::Act(act), Some(progress)) = (command, outcome.bulk_progress()) {
            self.add_if(
                act.action == Action::Purge && progress.spared > 0,
                "spared by a purge",
            );
            self.add_if(progress.needed > 0, "erased needed step");
            let has_skipped = act.action == Action::RunUnexpired && progress.spared > 0;
            self.add_if(has_skipped, "skipped expired task");
            let of_dead_letters = matches!(&act.target, Target::Filter(it) if it.selection.states == [TaskState::Discarded]);
            self.add_if(
                of_dead_letters && act.action == Action::Cancel && progress.tasks > 0,
                "bulk cancel of dead letters",
            );
        }
        match (command, outcome) {
            (_, Outcome::Continuing { .. }) => self.add("cancel of one step"),
            (
                Command::Act(act),
                Outcome::ActedOnAll {
                    tasks: tasks @ 1..,
                    next_after_seq,
                },
            ) => {
                let is_deferred = tasks == 1 && next_after_seq > 0 && !state.may_move_steps();
                self.add_if(is_deferred, "bulk action deferred by steps");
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
                let is_large =
                    |it: &Effect| matches!(it, Effect::Put(put) if put.value.len() > 256 << 10);
                self.add_if(write.effects.iter().any(is_large), "large record");
            }
            (Command::Settle(settles), Outcome::Settled(results)) => {
                let Settle { lease, action } = &settles[0];
                let task = state.task(&lease.namespace, &lease.id);
                let has_group = task.is_some_and(|row| state.group(row.seq).is_some());
                let pauses = matches!(action, SettleAction::PauseGroup { .. });
                self.add_if(
                    pauses && has_group && results[0].is_ok(),
                    "group paused by a worker",
                );
                self.rejections(results);
            }
            (Command::ConfigureQueue(set), _) => match set.change {
                SettingsChange::ResetGroups => self.add("reset of groups"),
                SettingsChange::Update(_) => self.add("update of a queue"),
                SettingsChange::Group(_, GroupChange::Update(_)) => self.add("update of a group"),
                _ => {}
            },
            (Command::Schedule(ScheduleChange::Pause { .. }), Outcome::Schedule(Ok(_))) => {
                self.add("pause of a schedule")
            }
            (Command::Schedule(ScheduleChange::Resume { .. }), Outcome::Schedule(Ok(_))) => {
                self.add("resume of a schedule")
            }
            (_, Outcome::Pruned(_)) => self.add("spared result"),
            (_, Outcome::ActRejected(_)) => self.add("no space for a bulk retry"),
            (_, Outcome::Created(results)) => self.rejections(results),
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
                    self.add(&format!("full of {:?}", it.largest.0));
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
            self.add_if(error == failure::NO_HANDLER, "unhandled task");
        }
        match (old.is_stopped(), new.is_stopped(), states) {
            (false, true, (TaskState::Pending, _)) => self.add("stopped step"),
            (false, true, (TaskState::Available | TaskState::Retryable, _)) => {
                self.add("stop of a released step")
            }
            (true, false, (_, TaskState::Cancelled)) => self.add("cancel of a stopped step"),
            (true, false, _) => self.add_if(new.finished_ms().is_none(), "resumed step"),
            (_, false, (TaskState::Discarded, TaskState::Cancelled)) => {
                self.add("cancel of a dead-lettered step")
            }
            _ => {}
        }
        let is_isolated = matches!(new.history().phase, Phase::Retryable(Delay::Isolation(_)));
        self.add_if(is_isolated, "isolated suspect");
        let unhandled = new.history().unhandled();
        if states.0 != states.1 && unhandled.waited_s > 0 {
            self.add_if(unhandled.has_started, "unhandled task that had started");
            self.add_if(
                new.history().error.as_deref() == Some(failure::EXPIRED),
                "expiration of an unhandled task",
            );
        }
        if old.state() == TaskState::Running && old.payload().is_none() {
            self.add(&format!("{:?} without a payload", states.1));
        }
        let is_kept =
            |row: &TaskRow| row.state() == TaskState::Completed && row.payload().is_some();
        self.add_if(!is_kept(old) && is_kept(new), "kept payload");
        self.add_if(is_kept(old) && !is_kept(new), "evicted kept payload");
    }

    fn steps(&mut self, before: &Tables, state: &State) {
        for task in state.tables().tasks.values() {
            let Some(link) = task.legacy_link() else {
                continue;
            };
            let is_last = link.workflow == Some(task.seq);
            let is_unlinked =
                link.parent.and_then(|it| state.row(it)).is_none() && !state.is_last_step(task.seq);
            self.add_if(is_unlinked, "step without a link to its workflow");
            if state.is_kept(task) {
                let is_completed = task.state() == TaskState::Completed;
                self.add_if(is_last && is_completed, "kept last step");
                self.add_if(task.is_stopped(), "kept stopped step");
                self.add_if(
                    !is_completed && !task.may_run(),
                    "kept step without its payload",
                );
            }
            self.add_if(
                task.is_stopped() && link.step.is_some_and(|it| it.is_cleanup),
                "stop of a cleanup branch",
            );
            let old = before
                .tasks
                .get(task.seq)
                .and_then(|it| it.legacy_link()?.step);
            let (Some(old), Some(new)) = (old, link.step) else {
                continue;
            };
            self.add_if(old.waits_with != new.waits_with, "deleted shared step");
            if old.passes_on != new.passes_on {
                self.add(&format!("cleanup passes on {:?}", new.passes_on));
            }
            let was_pending = before
                .tasks
                .get(task.seq)
                .is_some_and(|it| it.state() == TaskState::Pending);
            if was_pending && new.waits_with.is_some() {
                self.add(&format!("parallel step {:?}", task.state()));
            }
        }
        if !state.may_move_steps() {
            let now = state.now();
            let is_due = state
                .next_expiration()
                .is_some_and(|(at, _)| at <= now.wall_time_ms);
            self.add_if(is_due, "expiration deferred by steps");
            let is_due = state
                .index
                .leases
                .first()
                .is_some_and(|(at, _)| *at <= now.lease_time_ms);
            self.add_if(is_due, "lease expiration deferred by steps");
        }
    }

    fn groups(&mut self, before: &Tables, state: &State) {
        for row in before.groups.all() {
            let Row::Group(row) = row else { continue };
            let has_ended =
                matches!(row.pause, Pause::Until(at) if at <= state.now().delay_time_ms);
            self.add_if(has_ended, "end of a timed pause");
            let after = state.group_row(row.queue, &row.group).limits.0;
            let is_same_limit = after.rate_limit > 0 && after.rate_limit == row.limits.0.rate_limit;
            let is_pinned = row.limits.0.rate_period_ms == 0 && after.rate_period_ms == 40_000;
            self.add_if(is_same_limit && is_pinned, "pinned group period");
            let has_window = before
                .group_windows
                .contains_key(&(row.queue, row.group.clone()));
            self.add_if(
                has_window && row.limits.0.rate_limit > 0,
                "start under a group's own limits",
            );
        }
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
                (old.token, &old.last_settle, old.lease_expirations)
                    == (new.token, &new.last_settle, new.lease_expirations)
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
