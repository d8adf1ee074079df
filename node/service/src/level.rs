//! Admits requests and commands by the store's feature level, which is replicated.
//!
//! A store takes commands once it has `Level::FIRST_SERVED` and its budgets. It rises further only when every member
//! supports the next level. Until then, no member may use a feature of that level: a member that cannot decode a
//! command would stop.
//!
//! A version that changes replicated behaviour raises `Level::LATEST`, adds a `Feature`, and has `of_request` or
//! `of_command` return its level for everything that uses it: a new request, command or field, or relaxed validation.
//! Below that level, such a request is rejected with `FEATURE_NOT_ACTIVE` before it is forwarded or proposed, unless
//! `lower` has an older command for it.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use crate::error::unavailable;
use crate::request::{Error, LocalRequest, Purpose, Request, UnavailableCause};
use state::State;
use state::commands::{
    Action, Command, ConfigureQueue, GroupChange, ScheduleChange, SettingsChange,
};
use state::model::{Feature, Level, Rejection};
use storage::shared_state::SharedState;
use storage::version;

fn of_request(request: &Request) -> Level {
    match request.content().0 {
        Request::Write(command) => of_command(command),
        Request::WriteEach(commands) => {
            let levels = commands.iter().map(of_command);
            levels.fold(Level::FIRST_SERVED, Level::max)
        }
        Request::Local(LocalRequest::Search {
            purpose: Purpose::Act(action) | Purpose::Count(Some(action)),
            ..
        }) => of_action(*action),
        Request::ForceDeleteQueue { .. } => of_action(Action::ForceDelete),
        _ => Level::FIRST_SERVED,
    }
}

fn of_command(command: &Command) -> Level {
    match command.content() {
        command if version::starts_next(command) => version::feature_level_known(),
        Command::ConfigureQueue(ConfigureQueue {
            change: SettingsChange::Update(_) | SettingsChange::Group(_, GroupChange::Update(_)),
            ..
        })
        | Command::Schedule(
            ScheduleChange::Redefine(_)
            | ScheduleChange::Pause { .. }
            | ScheduleChange::Resume { .. },
        ) => Feature::PartialUpdates.level(),
        Command::Act(act) if act.seen.is_some() => Feature::GuardedActions.level(),
        Command::Act(act) => of_action(act.action),
        _ => Level::FIRST_SERVED,
    }
}

fn of_action(action: Action) -> Level {
    match action {
        Action::RunUnexpired => Feature::SkipExpired.level(),
        Action::ForceDelete => Feature::WorkflowRules.level(),
        _ => Level::FIRST_SERVED,
    }
}

/// Rewrites a client's request for a store that is not finalized yet, so that applications work during an upgrade. An
/// update then replaces all the settings in `state`, a bulk retry includes expired tasks, only an action by filter
/// heeds `max_revision`, and a forced delete takes only what it names.
pub fn lower(state: &State, mut request: Request) -> Result<Request, Rejection> {
    match &mut request {
        Request::WithCaller { request, .. } => **request = lower(state, Request::clone(request))?,
        Request::Write(Command::ConfigureQueue(set)) => set.change = state.resolve_settings(set)?,
        Request::Write(Command::Schedule(change)) => {
            *change = state.resolve_schedule(change.clone())?
        }
        Request::Write(Command::Act(act)) => (act.seen, act.action) = (None, lowered(act.action)),
        Request::Local(LocalRequest::Search {
            purpose: Purpose::Act(action) | Purpose::Count(Some(action)),
            ..
        }) => *action = lowered(*action),
        Request::ForceDeleteQueue { namespace, queue } => {
            let (namespace, queue) = (namespace.clone(), queue.clone());
            request = Request::DeleteQueue {
                namespace,
                queue,
                with_tasks: true,
            };
        }
        _ => {}
    }
    Ok(request)
}

fn lowered(action: Action) -> Action {
    match of_action(action) {
        Level::FIRST_SERVED => action,
        _ => action.kind(),
    }
}

/// Whether the store has the level and the budgets that serving requires. A sealed store takes no budgets.
pub fn is_prepared(state: &State) -> bool {
    state.feature_level() >= Level::FIRST_SERVED
        && (state.tables().capacity.is_some() || state.takeover_summary().is_sealed())
}

/// Judges by the log that this member has applied.
pub struct LevelGate {
    state: Arc<SharedState>,
    /// A store stays prepared, so commands need not wait for the state's lock.
    is_prepared: AtomicBool,
}

impl LevelGate {
    pub fn new(state: Arc<SharedState>) -> LevelGate {
        let is_prepared = AtomicBool::default();
        LevelGate { state, is_prepared }
    }

    /// Checks only for later levels, because a member is not ready until the store is prepared.
    pub fn admit_request(&self, request: &Request) -> Result<(), Error> {
        self.require(of_request(request))
    }

    /// Until the store is prepared, admits only the commands that prepare it.
    pub fn admit_command(&self, command: &Command) -> Result<(), Error> {
        if self.is_prepared.load(Ordering::Relaxed) {
            return self.require(of_command(command));
        }
        let read = |state: &State| (state.feature_level(), is_prepared(state));
        match (self.state.read(read), command) {
            ((_, true), _) => {
                self.is_prepared.store(true, Ordering::Relaxed);
                self.require(of_command(command))
            }
            (_, Command::SetLevel(_)) => Ok(()),
            ((level, _), Command::SetBudgets(_)) if level >= Level::FIRST_SERVED => Ok(()),
            _ => Err(unavailable(
                UnavailableCause::NotReady,
                "the leader has not set the store's feature level and budgets yet",
            )),
        }
    }

    fn require(&self, level: Level) -> Result<(), Error> {
        match level <= Level::FIRST_SERVED || level <= self.state.read(State::feature_level) {
            true => Ok(()),
            false => Err(Error::Rejected(Rejection::FeatureNotActive { level })),
        }
    }
}
