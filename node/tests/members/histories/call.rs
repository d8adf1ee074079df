//! One call on a record: the request, its timing and its response.

use std::fmt;

/// A call to the leader. Times are in microseconds since the test began.
#[derive(Debug, Clone)]
pub struct Call {
    pub client: usize,
    pub sent: u64,
    pub answered: u64,
    pub event: Event,
}

#[derive(Debug, Clone, PartialEq)]
pub enum Event {
    Read(Option<Seen>),
    Write(Write, Outcome),
}

/// A record as a client was shown it.
#[derive(Debug, Clone, PartialEq)]
pub struct Seen {
    /// `None` if the record was leased before anybody wrote a value. Such a record goes with its lease.
    pub value: Option<i64>,
    pub revision: u64,
    /// 0 while the record is free.
    pub token: u64,
}

#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Write {
    pub condition: Condition,
    pub effect: Effect,
}

#[derive(Debug, Clone, Copy, PartialEq)]
pub enum Condition {
    Free,
    /// The record is free and has this revision; 0 means that there is no record.
    Revision(u64),
    /// The lease with this token is held.
    Held(u64),
}

#[derive(Debug, Clone, Copy, PartialEq)]
pub enum Effect {
    Put(i64),
    Add(i64),
    Delete,
    Acquire { lease_ms: u64 },
    Release,
}

#[derive(Debug, Clone, Copy, PartialEq)]
pub enum Outcome {
    Done {
        revision: u64,
        sum: Option<i64>,
    },
    NotDone,
    LeaseLost,
    /// The write may take effect at any later time, or never.
    Unknown,
}

impl Call {
    /// The latest time at which the call can have taken effect.
    pub fn until(&self) -> u64 {
        match self.event {
            Event::Write(_, Outcome::Unknown) => u64::MAX,
            _ => self.answered,
        }
    }

    /// The write and its revision, if it was acknowledged.
    pub fn done(&self) -> Option<(Write, u64)> {
        match self.event {
            Event::Write(write, Outcome::Done { revision, .. }) => Some((write, revision)),
            _ => None,
        }
    }
}

impl fmt::Display for Call {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (sent, answered) = (self.sent, self.answered);
        write!(f, "{sent:>9} to {answered:>9} µs, client {}: ", self.client)?;
        match &self.event {
            Event::Read(None) => write!(f, "read: no record"),
            Event::Read(Some(seen)) => write!(f, "read: {seen:?}"),
            Event::Write(write, outcome) => {
                write!(
                    f,
                    "{:?} if {:?}: {outcome:?}",
                    write.effect, write.condition
                )
            }
        }
    }
}
