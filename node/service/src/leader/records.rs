//! Serves transactions and batches on the leader.

use std::time::Duration;

use tokio::time::Instant;

use super::{Leader, with_caller};
use crate::error::AttemptError;
use crate::long_poll::Turn;
use crate::request::{Error, Response};
use state::commands::{Command, Effect, HeldLease, Outcome, Write, WriteForecast};
use state::model::{Caller, Key, Name, Rejection};

impl Leader {
    /// Runs a transaction once it is no longer blocked, or after `wait_ms` at the latest.
    pub(super) async fn write_records(
        &self,
        write: &Write,
        wait_ms: u64,
        by: Option<&Caller>,
        deadline: Instant,
    ) -> Result<Response, AttemptError> {
        // Authorize first, so that an unauthorized transaction never waits.
        let checked = self.state.read(|state| state.check_write(by, write));
        if let Err(rejected) = checked {
            return Ok(Response::Outcome(Outcome::Written(Err(rejected))));
        }
        let until = deadline.min(Instant::now() + Duration::from_millis(wait_ms));
        let ticket = self.long_polls.ticket();
        let (mut permit, mut turn): (_, Option<Turn>) = (None, None);
        loop {
            let may_wait = Instant::now() < until;
            let forecast = match may_wait {
                true => self.state.read(|state| state.forecast_write(write)),
                false => WriteForecast::Rejected,
            };
            if let WriteForecast::Waits(records) = forecast {
                if permit.is_none() {
                    permit = Some(self.long_polls.transaction_permit()?);
                }
                let waits = self
                    .long_polls
                    .turn(ticket, write, records, turn.take(), until);
                turn = waits.await?;
                continue;
            }
            let waits = forecast == WriteForecast::Done;
            let command = Command::Write(Write {
                waits,
                ..write.clone()
            });
            let command = with_caller(command, by);
            match self.write(&command, deadline).await? {
                // Another transaction won the race.
                Outcome::Written(Ok(written)) if waits && !written.done => {}
                outcome => return Ok(self.acquired(write, outcome)),
            }
        }
    }

    /// Adds the remaining lease time to the outcome of a lone acquire. A retry may find less time left than it
    /// requested, or none.
    fn acquired(&self, write: &Write, outcome: Outcome) -> Response {
        match (&write.effects[..], outcome) {
            ([Effect::Acquire(acquire)], Outcome::Written(Ok(written))) if written.done => {
                let lease_ms = self.lease_left(&write.namespace, &acquire.key, written.revision);
                Response::Acquired { written, lease_ms }
            }
            (_, outcome) => Response::Outcome(outcome),
        }
    }

    /// Proposes the commands together, and returns the outcome of each.
    pub(super) async fn write_each(
        &self,
        commands: &[Command],
        by: Option<&Caller>,
        deadline: Instant,
    ) -> Result<Response, AttemptError> {
        let writes = commands.iter().map(|command| async {
            if let Err(rejection) = self.gate.check_item(command) {
                return Ok(Outcome::Settled(vec![Err(rejection)]));
            }
            let outcome = self
                .write(&with_caller(command.clone(), by), deadline)
                .await?;
            Ok(self.extended(command, outcome))
        });
        let outcomes = futures::future::join_all(writes).await;
        let is_partly_done = outcomes.iter().any(Result::is_ok);
        let outcomes = outcomes.into_iter().map(|outcome| match outcome {
            // Failing the whole request would claim that nothing was applied.
            Err(AttemptError::Final(
                Error::Overloaded { bound, .. } | Error::TooLarge { bound },
            )) if is_partly_done => Ok(Outcome::Settled(vec![Err(Rejection::Quota { bound })])),
            outcome => outcome,
        });
        Ok(Response::Outcomes(outcomes.collect::<Result<_, _>>()?))
    }

    /// Converts the outcome of a lone record lease extension into that of an extend.
    fn extended(&self, command: &Command, outcome: Outcome) -> Outcome {
        let (Command::Write(write), Outcome::Written(written)) = (command, &outcome) else {
            return outcome;
        };
        let [Effect::Extend(extend)] = &write.effects[..] else {
            return outcome;
        };
        let HeldLease::Record { key, token } = &extend.held else {
            return outcome;
        };
        Outcome::Extended(match (written, extend.lease_ms) {
            (Err(rejected), _) => Err(rejected.rejection.clone()),
            (Ok(_), 0) => Ok(self.lease_left(&write.namespace, key, token.0)),
            (Ok(_), requested) => Ok(requested),
        })
    }

    /// The remaining milliseconds of a record lease, or 0 if it has ended.
    fn lease_left(&self, namespace: &Name, key: &Key, token: u64) -> u64 {
        let found = self.state.read(|state| state.record(namespace, key));
        let held = found.filter(|found| found.lease_token == token);
        held.map_or(0, |held| held.lease_ms)
    }

    /// Whether a command may add rows or bytes. Such commands are rejected while a voter's disk is nearly full.
    pub(super) fn may_grow(&self, command: &Command) -> bool {
        match command.content() {
            Command::Write(write) => {
                write.adds_data() || self.state.read(|state| write.may_grow(state))
            }
            Command::Schedule(change) => self.may_grow_by(change),
            command => command.creates(),
        }
    }
}
