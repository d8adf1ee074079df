//! Follows commands and their responses, reads the tasks as a user would, and checks each promise.

use taskstore_proto::v1::{self, TaskState::*};

use super::steps::{Kind, Removal, Step, Steps};
use crate::commands::{Action, Command, Effect, Outcome, SettleAction, Target, TaskAction};
use crate::model::{Creation, Level, Name, TaskId, TaskState, Token};
use crate::query::{ListWorkflows, WorkflowQuery};
use crate::testing::{World, action_of, name};

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Promise {
    /// A step first starts only after those before it have finished, or succeeded if it needs that.
    Order,
    /// A cancelled step does not start until a retry names it, its workflow or the state `cancelled`.
    Cancel,
    /// A live workflow is listed once, its id works, and each step leads to all others.
    Identity,
    /// A step starts with all its results, or sees that some are missing.
    Results,
    /// It changes no remaining step, and takes no stopped step from a live workflow.
    Housekeeping,
    /// A workflow in which nothing runs is eventually freed.
    Cost,
}

#[derive(Debug)]
pub struct Broken {
    pub promise: Promise,
    #[expect(dead_code, reason = "it is only printed")]
    what: String,
}

fn require(holds: bool, promise: Promise, id: &TaskId, what: &str) -> Result<(), Broken> {
    let what = || format!("{id} {what}");
    holds.then_some(()).ok_or_else(|| Broken {
        promise,
        what: what(),
    })
}

/// A step before a command.
struct Before {
    exists: bool,
    state: v1::TaskState,
    /// Whether its workflow was live.
    is_live: bool,
}

pub struct Checker {
    pub world: World,
    steps: Steps,
    promised_from: Level,
    is_verbose: bool,
}

impl Checker {
    pub fn new(world: World, promised_from: Level, is_verbose: bool) -> Checker {
        Checker {
            world,
            steps: Steps::default(),
            promised_from,
            is_verbose,
        }
    }

    pub fn apply(&mut self, command: Command) -> Result<(), Broken> {
        let action = match &command {
            Command::Act(act) => Some((act.action, self.targets(act))),
            _ => None,
        };
        let outcome = self.world.one(command.clone());
        if self.is_verbose && command != Command::Tick {
            println!(
                "{} ms: {command:?}\n  {outcome:?}",
                self.world.lease_time_ms
            );
        }
        let before = Vec::from_iter(self.steps.0.iter().map(|it| Before {
            exists: it.exists(),
            state: it.seen.state(),
            is_live: it.exists() && it.workflow.is_some_and(|it| self.is_live(it)),
        }));
        self.note_completions(&command, &outcome);
        self.read_all(action.as_ref());
        self.declare(&command, &outcome);
        if let (Command::Act(act), Some((_, targets))) = (&command, &action) {
            self.note_action(act, targets, &outcome);
        }
        if let Outcome::Claimed(claimed) = &outcome {
            // A repeated claim returns tasks that are running already.
            let token = Token::new(self.world.incarnation, self.world.index);
            let new = claimed.iter().filter(|it| it.token == token);
            for at in Vec::from_iter(new.filter_map(|it| self.steps.find(&it.task.id))) {
                self.check_start(at)?;
            }
        }
        let mut has_changed = self.steps.0.len() > before.len();
        for (at, was) in before.iter().enumerate() {
            let step = &self.steps.0[at];
            if was.exists && step.workflow.is_some() {
                has_changed |= !step.exists() || !step.is_finished() && !was.is_live;
                self.check_change(at, was)?;
            }
        }
        match has_changed {
            true => self.check_identities(),
            false => Ok(()),
        }
    }

    /// The tasks that an action names or matches.
    fn targets(&self, act: &TaskAction) -> Vec<usize> {
        let steps = &self.steps;
        let top = |at| std::iter::successors(Some(at), |it: &usize| steps.0[*it].parent).last();
        let matches = |at: &usize| {
            let step = &steps.0[*at];
            match &act.target {
                Target::Ids(ids) => ids.contains(&step.id),
                Target::Workflow(id) => steps.find(id).and_then(top) == top(*at),
                Target::Found(..) => unreachable!("these runs have no searches"),
                Target::Filter(filter) => {
                    let mut states = filter.selection.states.iter();
                    // A timer that was deferred may finish the step in the same entry.
                    let may_match =
                        !step.is_finished() && !matches!(act.action, Action::Run | Action::Cancel);
                    let has_state = states.any(|it| v1::TaskState::from(*it) == step.seen.state());
                    step.queue == filter.queue && (has_state || may_match)
                }
            }
        };
        let existing = (0..steps.0.len()).filter(|at| steps.0[*at].exists());
        existing.filter(matches).collect()
    }

    /// A full store may evict a task in the entry that completes it, so no read shows that.
    fn note_completions(&mut self, command: &Command, outcome: &Outcome) {
        let mut settled = Vec::new();
        match (command, outcome) {
            (Command::Settle(settles), Outcome::Settled(results)) => {
                let accepted = settles.iter().zip(results).filter(|(_, it)| it.is_ok());
                settled.extend(accepted.map(|(it, _)| (&it.lease.id, &it.action)));
            }
            (Command::Write(write), Outcome::Written(Ok(_))) => {
                settled.extend(write.effects.iter().filter_map(|effect| match effect {
                    Effect::Settle(it) => Some((&it.id, &it.action)),
                    _ => None,
                }));
            }
            _ => {}
        }
        for (id, action) in settled {
            if let (Some(at), SettleAction::Complete { .. }) = (self.steps.find(id), action) {
                self.steps.0[at].seen.set_state(Completed);
            }
        }
    }

    fn read_all(&mut self, action: Option<&(Action, Vec<usize>)>) {
        for (at, step) in self.steps.0.iter_mut().enumerate() {
            if !step.exists() {
                continue;
            }
            let found = self.world.state.get(&name("ns"), &step.id);
            if let Some(found) = found.filter(|it| it.seq == step.seq) {
                step.seen = found.task;
                continue;
            }
            let is_deliberate = action.is_some_and(|(action, targets)| {
                let is_routine = *action == Action::Prune && step.is_finished();
                let deletes = matches!(action, Action::Delete | Action::Prune | Action::Purge);
                deletes && !is_routine && targets.contains(&at)
            });
            step.removal = Some(match is_deliberate {
                true => Removal::Deliberate,
                false => Removal::Housekeeping,
            });
        }
    }

    fn declare(&mut self, command: &Command, outcome: &Outcome) {
        let mut created: Vec<(&Name, &Creation)> = Vec::new();
        match (command, outcome) {
            (
                Command::CreateTasks(create) | Command::CreateLinked(create),
                Outcome::Created(results),
            ) => {
                let results = create.tasks.iter().zip(results);
                let new = results.filter(|(_, result)| result.as_ref().is_ok_and(|it| !it.existed));
                created.extend(new.map(|(new, _)| (&create.queue, new)));
            }
            (Command::Write(write), Outcome::Written(Ok(_))) => {
                created.extend(write.effects.iter().filter_map(|effect| match effect {
                    Effect::CreateTask(create) => Some((&create.queue, &create.new)),
                    _ => None,
                }));
            }
            _ => {}
        }
        let first = self.steps.0.len();
        for (queue, new) in created {
            let find = |id: &TaskId| self.steps.find(id);
            // A full store may evict a task that was replaced at once.
            let found = self.world.state.get(&name("ns"), &new.task.id);
            self.steps.0.push(Step {
                id: new.task.id.clone(),
                seq: found.as_ref().map_or(0, |it| it.seq),
                queue: queue.clone(),
                kind: Kind::of(new),
                parent: new.options.links.parent.as_ref().and_then(find),
                waits_with: new.options.step.waits_with.as_deref().and_then(find),
                workflow: None,
                removal: found.is_none().then_some(Removal::Housekeeping),
                seen: found.map(|it| it.task).unwrap_or_default(),
                has_started: false,
                is_cancelled: false,
                is_forced: false,
            });
        }
        let steps = &mut self.steps.0;
        let is_promised = self.world.state.feature_level() >= self.promised_from;
        for at in first..steps.len() {
            let top = std::iter::successors(Some(at), |it| steps[*it].parent).last();
            let top = top.unwrap_or(at);
            let has_option = steps[at].kind != Kind::Always || steps[at].waits_with.is_some();
            let has_others = steps.iter().any(|it| it.parent == Some(top));
            if is_promised && has_option && has_others && top >= first {
                steps[top].workflow = Some(top);
            }
        }
        for at in first..steps.len() {
            if let Some(parent) = steps[at].parent {
                steps[at].workflow = steps[parent].workflow;
            }
        }
    }

    fn note_action(&mut self, act: &TaskAction, targets: &[usize], outcome: &Outcome) {
        for at in targets.iter().copied() {
            let (is_cut, step) = (self.steps.is_cut(at), &self.steps.0[at]);
            let is_whole = step.workflow.is_some_and(|it| self.steps.0[it].exists());
            let is_acknowledged = match (&act.target, outcome) {
                (
                    Target::Ids(ids),
                    Outcome::Acted(results) | Outcome::Continuing { results, .. },
                ) => {
                    let mut results = ids.iter().zip(results);
                    results.any(|(id, result)| *id == step.id && result.is_ok())
                }
                (Target::Workflow(_), Outcome::ActedOnAll { .. }) => is_whole,
                _ => outcome
                    .bulk_progress()
                    .is_some_and(|it| it.next_after_seq == 0),
            };
            let step = &mut self.steps.0[at];
            match act.action {
                Action::Cancel => step.is_cancelled |= is_acknowledged,
                Action::Run | Action::RunUnexpired => {
                    // A filter names the state, so a redrive of dead letters does not undo a cancel.
                    let is_redrive = matches!(&act.target, Target::Filter(it)
                        if !it.selection.states.contains(&TaskState::Cancelled));
                    step.is_cancelled &= is_redrive;
                    step.is_forced |= step.kind == Kind::Always || is_cut;
                }
                Action::Delete | Action::Prune | Action::Purge => {}
            }
        }
    }

    fn check_start(&mut self, at: usize) -> Result<(), Broken> {
        let is_first = !std::mem::replace(&mut self.steps.0[at].has_started, true);
        let (steps, step) = (&self.steps, &self.steps.0[at]);
        if step.workflow.is_none() {
            return Ok(());
        }
        require(
            !step.is_cancelled,
            Promise::Cancel,
            &step.id,
            "started after its cancel",
        )?;
        for earlier in steps.before(at).into_iter().map(|it| &steps.0[it]) {
            let is_in_order = match step.kind {
                Kind::NeedsSuccess => earlier.has_completed(),
                Kind::Cleanup | Kind::Always => {
                    !is_first
                        || step.is_forced
                        || earlier.is_finished()
                        || !earlier.exists()
                        || self.is_cut_above(at, earlier)
                }
            };
            require(
                is_in_order,
                Promise::Order,
                &step.id,
                &format!("started before {}", earlier.id),
            )?;
        }
        let is_told = step.kind != Kind::NeedsSuccess && step.seen.children_failed > 0;
        for (_, earlier) in steps.directly_before(at) {
            let is_lost = earlier.has_completed() && !earlier.exists();
            require(
                !is_lost || is_told,
                Promise::Results,
                &step.id,
                &format!("started without the result of {}", earlier.id),
            )?;
        }
        Ok(())
    }

    /// Whether a deleted cleanup step lies between the two, or one that has lost its first branch. Either counts as
    /// failed, and passes nothing else on.
    fn is_cut_above(&self, at: usize, earlier: &Step) -> bool {
        let steps = &self.steps;
        steps.before(at).into_iter().any(|between| {
            (!steps.0[between].exists() || steps.is_cut(between))
                && steps
                    .before(between)
                    .into_iter()
                    .any(|it| steps.0[it].seq == earlier.seq)
        })
    }

    fn check_change(&mut self, at: usize, was: &Before) -> Result<(), Broken> {
        // A branch that was released before its first branch went has nothing left to wait for.
        if self.steps.is_cut(at) && !matches!(was.state, Pending | Cancelled | Discarded) {
            self.steps.0[at].is_forced = true;
        }
        let (steps, step) = (&self.steps, &self.steps.0[at]);
        let workflow = step.workflow.unwrap_or(at);
        if step.removal == Some(Removal::Housekeeping) && was.is_live && self.is_live(workflow) {
            let may_go = step.has_completed() && step.kind != Kind::Cleanup;
            require(
                at != workflow || may_go,
                Promise::Identity,
                &step.id,
                "was taken from the end of a live workflow",
            )?;
            let is_taken = step.is_stopped() && self.is_recent(step);
            require(
                !is_taken,
                Promise::Housekeeping,
                &step.id,
                "was taken while it could resume",
            )?;
        }
        if step.exists() && step.is_stopped() && was.state != Cancelled {
            let is_deleted = |it: usize| steps.0[it].removal == Some(Removal::Deliberate);
            let before = steps.before(at);
            let first_branches = before
                .iter()
                .chain([&at])
                .filter_map(|it| steps.0[*it].waits_with);
            let has_cause = before.iter().any(|it| !steps.0[*it].has_completed())
                || before.iter().copied().chain(first_branches).any(is_deleted);
            require(
                has_cause,
                Promise::Housekeeping,
                &step.id,
                "stopped although nothing failed",
            )?;
        }
        Ok(())
    }

    /// Whether it finished less than the retention of dead letters ago.
    fn is_recent(&self, step: &Step) -> bool {
        self.world.wall_time_ms
            < step.seen.finished_ms + self.world.state.limits.discarded_age_ms_max
    }

    fn is_live(&self, workflow: usize) -> bool {
        let is_dead_letter = |it: &Step| it.seen.state() == Discarded && self.is_recent(it);
        self.steps
            .of(workflow)
            .any(|it| !it.is_finished() || is_dead_letter(it))
    }

    fn check_identities(&self) -> Result<(), Broken> {
        let (state, mut listed) = (&self.world.state, Vec::new());
        let mut list = ListWorkflows {
            namespace: name("ns"),
            states: Vec::new(),
            statuses: Vec::new(),
            page_size: 1_000,
            before_seq: Some(u64::MAX),
        };
        while !list.step(state, None, &mut listed) {}
        for (at, last) in self.steps.0.iter().enumerate() {
            if last.workflow != Some(at) || !last.exists() || !self.is_live(at) {
                continue;
            }
            let count = self.steps.of(at).count();
            for step in self.steps.of(at) {
                let times = listed
                    .iter()
                    .filter(|it| it.id == step.id.to_text())
                    .count();
                require(
                    times == usize::from(step.seq == last.seq),
                    Promise::Identity,
                    &step.id,
                    &format!("is listed {times} times"),
                )?;
                let query = WorkflowQuery {
                    namespace: name("ns"),
                    id: step.id.clone(),
                    only_children: false,
                    states: vec![TaskState::Running],
                    with_payload: false,
                    page_size: 1,
                    after_seq: 0,
                };
                let page = state.workflow_page(None, &query).unwrap();
                let is_whole =
                    page.last_step == last.id && page.counts.iter().sum::<u64>() == count as u64;
                require(
                    is_whole,
                    Promise::Identity,
                    &step.id,
                    "does not lead to all steps",
                )?;
            }
        }
        Ok(())
    }

    /// Cancels what is unfinished, and lets time pass.
    pub fn check_all_is_freed(&mut self) -> Result<(), Broken> {
        for _ in 0..40 {
            // A cancel may release the step after it.
            let unfinished = self
                .steps
                .0
                .iter()
                .filter(|it| it.exists() && !it.is_finished());
            let ids = unfinished.map(|it| it.id.clone()).collect();
            self.apply(Command::Act(action_of(Target::Ids(ids), Action::Cancel)))?;
            if !self.steps.0.iter().any(Step::exists) {
                return Ok(());
            }
            self.world.wall_time_ms += 100 * 86_400_000;
            self.apply(Command::Tick)?;
        }
        let left = self.steps.0.iter().find(|it| it.exists());
        left.map_or(Ok(()), |it| {
            require(false, Promise::Cost, &it.id, "is never freed")
        })
    }
}
