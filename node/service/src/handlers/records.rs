//! Serves record reads, transactions and watches, and reads that wait for a revision or a result.

use std::time::{Duration, Instant};

use crate::long_poll::Turn;
use crate::request::{Error, ListRecords, LocalRequest, Records, Request, Response};
use crate::routing::with_caller;
use crate::{AttemptError, Service};
use limits::WRITE_BYTES_MAX;
use state::State;
use state::commands::{Command, Effect, HeldLease, Outcome, Write, WriteForecast};
use state::model::{Caller, Key, Name, Rejection};
use state::query::Record;

impl Service {
    /// Serves a request on the member that received it.
    pub(crate) async fn serve_local(
        &self,
        local: LocalRequest,
        deadline: Instant,
    ) -> Result<Response, Error> {
        let until = |wait_ms| deadline.min(Instant::now() + Duration::from_millis(wait_ms));
        match local {
            LocalRequest::Changes { query, wait_ms, by } => {
                self.check_serves_namespace(&query.namespace)?;
                let until = until(wait_ms);
                self.long_polls
                    .applied(query.after_revision, deadline)
                    .await?;
                let changes = self.long_polls.changes(&query, by.as_ref(), until).await?;
                Ok(Response::Changes(changes))
            }
            LocalRequest::Read {
                read,
                min_revision,
                wait_ms,
            } => {
                let until = until(wait_ms);
                loop {
                    let found = match min_revision {
                        Some(min_revision) => {
                            self.long_polls.applied(min_revision, deadline).await?;
                            self.read(&read).await.map_err(AttemptError::into_error)?
                        }
                        None => {
                            let read = Request::clone(&read);
                            self.route(read, deadline).await?
                        }
                    };
                    match &found {
                        Response::Task(found)
                            if found.task.finished_ms == 0 && Instant::now() < until =>
                        {
                            self.long_polls.finished(found, until).await?;
                        }
                        _ => return Ok(found),
                    }
                }
            }
        }
    }

    /// Runs a transaction once it is no longer blocked, or after `wait_ms` at the latest.
    pub(crate) async fn write_records(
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
                    let bytes = Command::Write(write.clone()).encode().len();
                    permit = Some(self.long_polls.permit(bytes)?);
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
    pub(crate) async fn write_each(
        &self,
        commands: &[Command],
        by: Option<&Caller>,
        deadline: Instant,
    ) -> Result<Response, AttemptError> {
        let writes = commands.iter().map(|command| async {
            if let Err(rejection) = self.check_item(command) {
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

    pub(crate) async fn list_records(&self, list: &ListRecords, by: Option<&Caller>) -> Records {
        let scan = |after: Option<&Key>| {
            self.state.read(|state| {
                let (records, last) = state.records(
                    by,
                    &list.namespace,
                    &list.prefix,
                    after,
                    list.descending,
                    list.page_size as usize,
                    WRITE_BYTES_MAX,
                );
                (records, last, state.revision())
            })
        };
        next_page(list.after.as_ref(), scan).await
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
    pub(crate) fn may_grow(&self, command: &Command) -> bool {
        match command.content() {
            Command::Write(write) => {
                write.adds_data() || self.state.read(|state| write.may_grow(state))
            }
            Command::Schedule(change) => self.may_grow_by(change),
            command => command.creates(),
        }
    }
}

/// Fails if the records exceed the response size limit.
pub(crate) fn get_records(state: &State, namespace: &Name, keys: &[Key]) -> Result<Records, Error> {
    let found = keys.iter().filter_map(|key| state.record(namespace, key));
    let records: Vec<_> = found.collect();
    let bytes: usize = records.iter().map(|record| record.value.len()).sum();
    if bytes > WRITE_BYTES_MAX {
        let bound = format!("{WRITE_BYTES_MAX} bytes of values per response; request fewer keys");
        return Err(Error::TooLarge { bound });
    }
    Ok(Records {
        records,
        more: false,
        revision: state.revision(),
    })
}

/// One scan: its records, the key to resume after if there may be more, and its revision.
type Scan = (Vec<Record>, Option<Key>, u64);

/// Returns the next non-empty page. Each `scan` is bounded and apply continues between scans, because millions of
/// records may have expired without being removed yet.
async fn next_page(after: Option<&Key>, scan: impl Fn(Option<&Key>) -> Scan) -> Records {
    // Return the first revision, so that a watch from it misses no change made between scans.
    let (mut records, mut last, revision) = scan(after);
    while let (true, Some(after)) = (records.is_empty(), &last) {
        tokio::task::yield_now().await;
        (records, last, _) = scan(Some(after));
    }
    Records {
        records,
        more: last.is_some(),
        revision,
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use super::*;
    use limits::LIST_SCAN_ROWS_MAX;
    use state::model::Limits;
    use state::testing::records::{put, put_for};
    use state::testing::{World, name};

    #[tokio::test]
    async fn a_page_is_empty_only_if_no_record_remains() {
        let mut world = World::of_records_with(Limits {
            tick_items_max: 1,
            ..Limits::default()
        });
        world.done(vec![put("a", ""), put("z", "")]);
        let ended: Vec<Effect> = (0..2 * LIST_SCAN_ROWS_MAX)
            .map(|ticket| put_for(&format!("b{ticket}"), "", 1_000))
            .collect();
        for ended in ended.chunks(1_000) {
            world.done(ended.to_vec());
        }
        world.wall_time_ms += 1_000;
        world.tick();
        let scans = Cell::new(0);
        let scan = |after: Option<&Key>| {
            scans.set(scans.get() + 1);
            let state = &world.state;
            let (records, last) = state.records(None, &name("ns"), "", after, false, 9, 1 << 20);
            (records, last, scans.get())
        };
        let (mut listed, mut after, mut more) = (Vec::new(), None, true);
        while more {
            let page = next_page(after.as_ref(), scan).await;
            assert!(!page.records.is_empty());
            assert_eq!(page.revision, listed.len() as u64 + 1, "of the first look");
            after = page.records.last().map(|last| last.key.clone());
            listed.extend(page.records.into_iter().map(|one| one.key.to_string()));
            more = page.more;
        }
        assert_eq!(listed, ["a", "z"]);
        assert_eq!(scans.get(), 3, "one found a, one nothing, one z");
    }
}
