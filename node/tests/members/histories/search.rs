//! Decides whether a history is linearizable: whether all calls can have taken effect sequentially, each between
//! its sending and its response.
//!
//! The search of Wing and Gong tries all orders, and no point twice that was reached before with
//! the same calls and the same state.

use std::collections::HashSet;

use super::call::{Call, Event, Outcome};
use super::register::Register;

pub fn is_linearizable(calls: &[Call]) -> bool {
    let mut calls: Vec<&Call> = calls.iter().collect();
    calls.sort_by_key(|call| call.until());
    let mut search = Search {
        taken: vec![false; calls.len()],
        calls,
        reached: HashSet::new(),
    };
    search.explains_rest(&Register::default())
}

struct Search<'a> {
    /// The calls in the order of their responses. Those without a response come last.
    calls: Vec<&'a Call>,
    /// For each call whether it has taken effect.
    taken: Vec<bool>,
    reached: HashSet<(Vec<bool>, Register)>,
}

impl Search<'_> {
    fn explains_rest(&mut self, state: &Register) -> bool {
        let Some(first) = self.taken.iter().position(|taken| !taken) else {
            return true;
        };
        let until = self.calls[first].until();
        if until == u64::MAX {
            // The remaining calls have no response, so they may never have taken effect.
            return true;
        }
        for next in first..self.calls.len() {
            // A call that was sent after another's response cannot have come before it.
            if self.taken[next] || self.calls[next].sent > until {
                continue;
            }
            self.taken[next] = true;
            for after in state.after(self.calls[next]) {
                let is_new = self.reached.insert((self.taken.clone(), after.clone()));
                if is_new && self.explains_rest(&after) {
                    return true;
                }
            }
            self.taken[next] = false;
        }
        false
    }
}

/// Shortens a history that is not linearizable: keeps its shortest wrong beginning, and of that only the calls that
/// make it wrong.
pub fn shortest(wrong: &[Call]) -> Vec<Call> {
    let mut ends: Vec<u64> = wrong.iter().map(|call| call.answered).collect();
    ends.sort_unstable();
    let right = ends.partition_point(|end| is_linearizable(&beginning(wrong, *end)));
    let mut shortest = beginning(wrong, ends.get(right).copied().unwrap_or(u64::MAX));
    shortest.sort_by_key(|call| call.sent);
    for place in (0..shortest.len()).rev() {
        // Only calls that changed nothing can be left out: the others explain what came later.
        let event = &shortest[place].event;
        if matches!(
            event,
            Event::Write(_, Outcome::Done { .. } | Outcome::Unknown)
        ) {
            continue;
        }
        let left_out = shortest.remove(place);
        if is_linearizable(&shortest) {
            shortest.insert(place, left_out);
        }
    }
    shortest
}

/// Returns what was known at a time. Writes without a response by then had an unknown outcome.
fn beginning(calls: &[Call], end: u64) -> Vec<Call> {
    let sent = calls.iter().filter(|call| call.sent <= end).cloned();
    let known = sent.filter_map(|mut call| {
        if call.answered > end {
            let Event::Write(_, outcome) = &mut call.event else {
                return None;
            };
            *outcome = Outcome::Unknown;
        }
        Some(call)
    });
    known.collect()
}

#[cfg(test)]
mod tests {
    use super::super::call::{Condition, Effect, Seen, Write};
    use super::*;

    const FREE: Condition = Condition::Free;
    const ACQUIRE: Effect = Effect::Acquire { lease_ms: 101 };

    fn call(sent: u64, answered: u64, event: Event) -> Call {
        Call {
            client: 0,
            sent,
            answered,
            event,
        }
    }

    fn write(sent: u64, condition: Condition, effect: Effect, outcome: Outcome) -> Call {
        let event = Event::Write(Write { condition, effect }, outcome);
        call(sent, sent + 10, event)
    }

    fn done(sent: u64, condition: Condition, effect: Effect, revision: u64) -> Call {
        let sum = None;
        write(sent, condition, effect, Outcome::Done { revision, sum })
    }

    fn added(sent: u64, by: i64, revision: u64, sum: i64) -> Call {
        let sum = Some(sum);
        let outcome = Outcome::Done { revision, sum };
        write(sent, FREE, Effect::Add(by), outcome)
    }

    fn read(sent: u64, value: i64, revision: u64, token: u64) -> Call {
        let value = Some(value);
        let seen = Seen {
            value,
            revision,
            token,
        };
        call(sent, sent + 10, Event::Read(Some(seen)))
    }

    #[track_caller]
    fn right(calls: &[Call]) {
        assert!(is_linearizable(calls), "{calls:#?}");
    }

    #[track_caller]
    fn wrong(calls: &[Call]) {
        assert!(!is_linearizable(calls), "{calls:#?}");
    }

    #[test]
    fn a_read_shows_the_last_write_or_one_that_runs_beside_it() {
        let two = [
            done(0, FREE, Effect::Put(1), 5),
            done(20, FREE, Effect::Put(2), 6),
        ];
        let then = |read: Call| [&two[..], &[read]].concat();
        right(&then(read(40, 2, 6, 0)));
        right(&then(read(25, 1, 5, 0)));
        wrong(&then(read(40, 1, 5, 0)));
        wrong(&then(read(40, 2, 5, 0)));
        wrong(&then(call(40, 50, Event::Read(None))));
        // Two readers beside the write disagree about its order.
        let mut readers = then(read(21, 2, 6, 0));
        readers[2].answered = 22;
        readers.push(call(23, 24, read(0, 1, 5, 0).event));
        wrong(&readers);
    }

    #[test]
    fn a_write_of_unknown_outcome_happens_once_or_never_and_maybe_late() {
        let first = done(0, FREE, Effect::Put(1), 5);
        let lost = write(20, FREE, Effect::Add(3), Outcome::Unknown);
        let history = |reads: &[Call]| [&[first.clone(), lost.clone()][..], reads].concat();
        right(&history(&[read(40, 1, 5, 0)]));
        right(&history(&[read(40, 1, 5, 0), read(60, 4, 9, 0)]));
        wrong(&history(&[read(40, 4, 9, 0), read(60, 1, 5, 0)]));
        wrong(&history(&[read(40, 7, 9, 0)]));
        wrong(&history(&[read(40, 4, 5, 0)]));
        right(&history(&[added(40, 1, 9, 5)]));
        wrong(&history(&[added(40, 1, 9, 8)]));
    }

    #[test]
    fn revisions_increase_and_conditions_are_enforced() {
        let first = done(0, FREE, Effect::Put(1), 5);
        let next = |next: Call| [first.clone(), next];
        let put = Effect::Put(2);
        wrong(&next(done(20, FREE, put, 4)));
        right(&next(done(20, Condition::Revision(5), put, 6)));
        wrong(&next(done(20, Condition::Revision(0), put, 6)));
        right(&next(write(
            20,
            Condition::Revision(0),
            put,
            Outcome::NotDone,
        )));
        wrong(&next(write(
            20,
            Condition::Revision(5),
            put,
            Outcome::NotDone,
        )));
        wrong(&next(write(20, FREE, put, Outcome::NotDone)));
    }

    #[test]
    fn a_lease_has_one_holder_and_never_ends_early() {
        let first = done(0, FREE, ACQUIRE, 5);
        let next = |next: Call| [first.clone(), next];
        wrong(&next(done(20, FREE, ACQUIRE, 6)));
        wrong(&next(done(20, FREE, Effect::Put(1), 6)));
        right(&next(write(20, FREE, ACQUIRE, Outcome::NotDone)));
        wrong(&next(done(99_980, FREE, ACQUIRE, 6)));
        right(&next(done(99_990, FREE, ACQUIRE, 6)));
        right(&next(done(20, Condition::Held(5), Effect::Put(1), 6)));
        wrong(&next(done(20, Condition::Held(4), Effect::Put(1), 6)));
        let lost = |sent| write(sent, Condition::Held(5), Effect::Put(1), Outcome::LeaseLost);
        wrong(&next(lost(20)));
        right(&next(lost(100_000)));
        let released = done(20, Condition::Held(5), Effect::Release, 6);
        right(&[first.clone(), released.clone(), done(40, FREE, ACQUIRE, 7)]);
        right(&[first.clone(), released.clone(), lost(40)]);
        let late = done(40, Condition::Held(5), Effect::Put(1), 7);
        wrong(&[first.clone(), released, late]);
    }

    #[test]
    fn a_record_that_never_had_a_value_goes_with_its_lease() {
        let acquired = done(0, FREE, ACQUIRE, 5);
        let released = |sent, revision| done(sent, Condition::Held(5), Effect::Release, revision);
        let gone = |sent| call(sent, sent + 10, Event::Read(None));
        wrong(&[acquired.clone(), gone(20)]);
        right(&[acquired.clone(), gone(100_000)]);
        right(&[acquired.clone(), released(20, 6), gone(40)]);
        let put = done(20, Condition::Held(5), Effect::Put(1), 6);
        wrong(&[acquired.clone(), put.clone(), gone(100_000)]);
        wrong(&[acquired, put, released(40, 7), gone(60)]);
    }

    #[test]
    fn a_wrong_history_is_shortened_to_what_makes_it_wrong() {
        let history = [
            done(0, FREE, Effect::Put(1), 5),
            read(20, 1, 5, 0),
            done(40, FREE, Effect::Put(2), 6),
            read(60, 1, 5, 0),
            done(80, FREE, Effect::Put(3), 7),
            read(100, 3, 7, 0),
        ];
        let sent: Vec<u64> = shortest(&history).iter().map(|call| call.sent).collect();
        assert_eq!(sent, [0, 40, 60]);
    }
}
