//! Applies a log entry: advances the clocks, then executes each command.

use std::sync::Arc;

use super::{Command, Entry, Outcome};
use crate::data::{PayloadEffect, State};
use crate::model::{Caller, Feature, LeaseTime, Level, LogPosition, Seq, Token, WallTime};

/// Continuing would make this member diverge from the others, so the process must exit.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum FatalError {
    #[error("feature level {level} is not supported: this version supports up to {known}")]
    UnknownLevel { level: Level, known: Level },
}

impl State {
    /// On error nothing was applied, and no later entry may be applied either.
    pub fn apply(
        &mut self,
        at: LogPosition,
        entry: Entry,
        effects: &mut Vec<PayloadEffect>,
    ) -> Result<Vec<Outcome>, FatalError> {
        let mut outcomes = Vec::with_capacity(entry.commands.len());
        self.apply_with(at, entry, effects, &mut |outcome| outcomes.push(outcome))?;
        Ok(outcomes)
    }

    /// Like `apply`, but passes on each outcome before the next command runs, so that they need not pile up.
    pub fn apply_with(
        &mut self,
        at: LogPosition,
        entry: Entry,
        effects: &mut Vec<PayloadEffect>,
        on_outcome: &mut dyn FnMut(Outcome),
    ) -> Result<(), FatalError> {
        let known = self.limits.feature_level_max;
        if let Some(level) = entry.feature_level().filter(|level| *level > known) {
            return Err(FatalError::UnknownLevel { level, known });
        }
        if self.is_sealed() {
            let execute = |command: Command| match command.is_maintenance() {
                true => self.execute(command, None),
                false => Outcome::Sealed,
            };
            entry.commands.into_iter().map(execute).for_each(on_outcome);
            return Ok(());
        }
        std::mem::swap(&mut self.effects, effects);
        self.new_token = at.token();
        self.steps_moved = 0;
        self.next_revision(at);
        self.advance(LeaseTime(entry.lease_time_ms), WallTime(entry.wall_time_ms));
        let mut expirations_left = self.limits.tick_items_max;
        self.expire_tasks(&mut expirations_left);
        for command in entry.commands {
            self.next_revision(at);
            on_outcome(match self.ownership() {
                Some(row) if command.check_owner(row).is_err() => Outcome::Sealed,
                _ => self.execute(command, None),
            });
            self.advance_workflows();
            // The command may have created a task that has already expired.
            self.expire_tasks(&mut expirations_left);
            self.enforce_budgets();
        }
        self.seal_if_drained(at);
        self.new_token = Token::default();
        std::mem::swap(&mut self.effects, effects);
        Ok(())
    }

    /// Executes a command. With a caller, it first checks the permissions that only the state can resolve.
    fn execute(&mut self, command: Command, by: Option<&Caller>) -> Outcome {
        match command {
            Command::Tick => Outcome::Done,
            Command::Create(create) => {
                // Up to feature level 3, a task with links counts as identical to one without.
                let ignores_options = !self.feature_level().has(Feature::ResendComparesOptions);
                Outcome::Created(self.create(by, create.into(), ignores_options))
            }
            Command::Claim(claim) => Outcome::Claimed(self.claim(&claim)),
            Command::Settle(settles) => {
                let settled = settles.into_iter().map(|settle| self.settle(by, settle));
                Outcome::Settled(settled.collect())
            }
            Command::Extend(extend) => Outcome::Extended(self.extend(by, extend, String::new())),
            Command::ReserveMembers(reserve) => Outcome::Reserved(self.reserve_members(reserve)),
            Command::SetLevel(level) => {
                self.raise_feature_level(level);
                Outcome::Done
            }
            Command::Act(act) => self.act(by, act),
            Command::CreateUnique(create)
            | Command::CreateLinked(create)
            | Command::CreateTasks(create) => self.create_batch(by, create),
            Command::Write(write) => {
                let checked = self.check_write(by, &write);
                Outcome::Written(checked.and_then(|()| self.write(&write)))
            }
            Command::ConfigureQueue(set) => self.configure(&set),
            Command::Schedule(change) => match self.check_schedule(by, &change) {
                Ok(()) => self.change_schedules(change),
                Err(rejection) => Outcome::Schedule(rejection),
            },
            Command::Report(extend, progress) => {
                Outcome::Extended(self.extend(by, extend, progress))
            }
            Command::SetAccess(row) => {
                self.set_access(row.map(|row| *row));
                Outcome::Done
            }
            Command::WithCaller(inner) => self.execute(*inner.command, Some(&inner.by)),
            Command::SetTakeover(destination) => {
                self.set_takeover(destination.map(|destination| destination.0));
                Outcome::Done
            }
            Command::Evict(evict) => {
                self.evict(evict);
                Outcome::Done
            }
            Command::SetBudgets(budgets) => {
                self.set_budgets(budgets);
                Outcome::Done
            }
            Command::SetQuotas(quotas) => {
                self.tables.quotas = Arc::new(quotas);
                Outcome::Done
            }
            Command::LosePayloads(seqs) => {
                seqs.into_iter().for_each(|seq| self.lose_payload(Seq(seq)));
                Outcome::Done
            }
            Command::Drain(drain) => {
                self.drain(drain);
                Outcome::Done
            }
            Command::DeleteNamespace(namespace) => {
                Outcome::NamespaceDeleted(self.delete_namespace(namespace))
            }
        }
    }

    /// Every command gets its own revision, as do the timers that run first, so that two changes in one entry are
    /// distinguishable.
    fn next_revision(&mut self, entry: LogPosition) {
        let meta = &mut self.tables.meta;
        meta.revision = match meta.feature_level.has(Feature::RevisionPerCommand) {
            false => entry.revision(),
            true => entry.revision().max(meta.revision + 1),
        };
    }
}
