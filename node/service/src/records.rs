//! How the service reads and writes records, and the requests that the asked member serves by itself.

use std::time::{Duration, Instant};

use super::leading::called;
use super::waits::Turn;
use super::{Miss, Service};
use crate::request::{Error, Here, ListRecords, Records, Request, Response};
use limits::WRITE_BYTES_MAX;
use state::State;
use state::commands::{Command, Effect, HeldLease, Outcome, Write, WriteForecast};
use state::model::{Caller, Key, Name, Rejection};
use state::query::Record;

impl Service {
    /// Serves a request that is not forwarded as a whole.
    pub(super) async fn here(&self, here: Here, deadline: Instant) -> Result<Response, Error> {
        let until = |wait_ms| deadline.min(Instant::now() + Duration::from_millis(wait_ms));
        match here {
            Here::Changes { ask, wait_ms, by } => {
                let until = until(wait_ms);
                self.waits.applied(ask.after_revision, deadline).await?;
                let changes = self.waits.changes(&ask, by.as_ref(), until).await?;
                Ok(Response::Changes(changes))
            }
            Here::Read {
                read,
                min_revision,
                wait_ms,
            } => {
                let until = until(wait_ms);
                loop {
                    let found = match min_revision {
                        Some(min_revision) => {
                            self.waits.applied(min_revision, deadline).await?;
                            self.read(&read).await.map_err(Miss::into_error)?
                        }
                        None => {
                            let read = Request::clone(&read);
                            self.find_leader(read, deadline).await?
                        }
                    };
                    match &found {
                        Response::Task(found)
                            if found.task.finished_ms == 0 && Instant::now() < until =>
                        {
                            self.waits.finished(found, until).await?;
                        }
                        _ => return Ok(found),
                    }
                }
            }
        }
    }

    /// Writes as soon as it can be done, and answers at `wait_ms` at the latest.
    pub(super) async fn write_records(
        &self,
        write: &Write,
        wait_ms: u64,
        by: Option<&Caller>,
        deadline: Instant,
    ) -> Result<Response, Miss> {
        // A task that the caller may not touch must not make it wait.
        let checked = self.state.read(|state| state.check_write(by, write));
        if let Err(refused) = checked {
            return Ok(Response::Outcome(Outcome::Written(Err(refused))));
        }
        let until = deadline.min(Instant::now() + Duration::from_millis(wait_ms));
        let number = self.waits.number();
        let (mut place, mut turn): (_, Option<Turn>) = (None, None);
        loop {
            let may_wait = Instant::now() < until;
            let verdict = match may_wait {
                true => self.state.read(|state| state.forecast_write(write)),
                false => WriteForecast::Rejected,
            };
            if let WriteForecast::Waits(records) = verdict {
                if place.is_none() {
                    let bytes = Command::Write(write.clone()).encode().len();
                    place = Some(self.waits.place(bytes).map_err(Miss::Final)?);
                }
                let waits = self.waits.turn(number, write, records, turn.take(), until);
                turn = waits.await?;
                continue;
            }
            let waits = verdict == WriteForecast::Done;
            let command = Command::Write(Write {
                waits,
                ..write.clone()
            });
            let command = called(command, by);
            match self.write(&command, deadline).await? {
                // Another write was faster.
                Outcome::Written(Ok(written)) if waits && !written.done => {}
                outcome => return Ok(self.acquired(write, outcome)),
            }
        }
    }

    /// Adds what is left of the lease to the outcome of a write that only acquires a record. A copy of an earlier write
    /// finds less left than it asks for, or nothing.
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
    ) -> Result<Response, Miss> {
        let writes = commands.iter().map(|command| async {
            let outcome = self.write(&called(command.clone(), by), deadline).await?;
            Ok(self.extended(command, outcome))
        });
        let outcomes = futures::future::join_all(writes).await;
        let is_partly_done = outcomes.iter().any(Result::is_ok);
        let outcomes = outcomes.into_iter().map(|outcome| match outcome {
            // As the error of the whole request, this would say that nothing was done.
            Err(Miss::Final(Error::Overloaded { bound, .. } | Error::TooLarge { bound }))
                if is_partly_done =>
            {
                Ok(Outcome::Settled(vec![Err(Rejection::Quota { bound })]))
            }
            outcome => outcome,
        });
        Ok(Response::Outcomes(outcomes.collect::<Result<_, _>>()?))
    }

    pub(super) async fn list_records(&self, list: &ListRecords, by: Option<&Caller>) -> Records {
        let look = |after: Option<&Key>| {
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
        next_page(list.after.as_ref(), look).await
    }

    /// Turns the outcome of a write that only extends the lease on a record into that of an extend.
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
            (Err(refused), _) => Err(refused.why.clone()),
            (Ok(_), 0) => Ok(self.lease_left(&write.namespace, key, token.0)),
            (Ok(_), asked) => Ok(asked),
        })
    }

    /// Returns what is left of the lease on a record, in milliseconds. 0: the lease is over.
    fn lease_left(&self, namespace: &Name, key: &Key, token: u64) -> u64 {
        let found = self.state.read(|state| state.record(namespace, key));
        let held = found.filter(|found| found.lease_token == token);
        held.map_or(0, |held| held.lease_ms)
    }

    /// Returns whether a command may add rows or bytes to the store. A voter with a full disk refuses those.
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

/// Returns the records of these keys. Fails if they are larger than one answer may be.
pub(super) fn get_records(state: &State, namespace: &Name, keys: &[Key]) -> Result<Records, Error> {
    let found = keys.iter().filter_map(|key| state.record(namespace, key));
    let records: Vec<_> = found.collect();
    let bytes: usize = records.iter().map(|record| record.value.len()).sum();
    if bytes > WRITE_BYTES_MAX {
        let bound =
            format!("{WRITE_BYTES_MAX} bytes of values per response; request fewer keys");
        return Err(Error::TooLarge { bound });
    }
    Ok(Records {
        records,
        more: false,
        revision: state.revision(),
    })
}

/// A page of records, the key after which there may be more, and the revision at which the page was read.
type Look = (Vec<Record>, Option<Key>, u64);

/// Returns the next page that has records. `look` reads those after a key at one moment. Apply goes on between two looks,
/// because there may be millions of records that are past their end.
async fn next_page(after: Option<&Key>, look: impl Fn(Option<&Key>) -> Look) -> Records {
    // With the first revision, callers who follow the changes from there on miss none between the looks.
    let (mut records, mut last, revision) = look(after);
    while let (true, Some(after)) = (records.is_empty(), &last) {
        tokio::task::yield_now().await;
        (records, last, _) = look(Some(after));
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
    async fn a_page_is_empty_only_where_no_record_is_left() {
        let mut world = World::of_records_with(Limits {
            tick_items_max: 1,
            ..Limits::default()
        });
        world.done(vec![put("a", ""), put("z", "")]);
        let ended: Vec<Effect> = (0..2 * LIST_SCAN_ROWS_MAX)
            .map(|number| put_for(&format!("b{number}"), "", 1_000))
            .collect();
        for ended in ended.chunks(1_000) {
            world.done(ended.to_vec());
        }
        world.wall_time_ms += 1_000;
        world.tick();
        let looks = Cell::new(0);
        let look = |after: Option<&Key>| {
            looks.set(looks.get() + 1);
            let state = &world.state;
            let (records, last) = state.records(None, &name("ns"), "", after, false, 9, 1 << 20);
            (records, last, looks.get())
        };
        let (mut listed, mut after, mut more) = (Vec::new(), None, true);
        while more {
            let page = next_page(after.as_ref(), look).await;
            assert!(!page.records.is_empty());
            assert_eq!(page.revision, listed.len() as u64 + 1, "of the first look");
            after = page.records.last().map(|last| last.key.clone());
            listed.extend(page.records.into_iter().map(|one| one.key.to_string()));
            more = page.more;
        }
        assert_eq!(listed, ["a", "z"]);
        assert_eq!(looks.get(), 3, "one found a, one nothing, one z");
    }
}
