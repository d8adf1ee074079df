//! The sequential specification of a record with a lease. For numbers that no client has seen, only a lower bound is
//! known.

use super::call::{Call, Condition, Effect, Event, Outcome, Seen, Write};

#[derive(Debug, Clone, Default, PartialEq, Eq, Hash)]
pub struct Register {
    /// The latest revision that a client has seen.
    latest: u64,
    record: Option<Record>,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash)]
struct Record {
    value: Option<i64>,
    revision: Number,
    lease: Option<Lease>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
struct Lease {
    token: Number,
    /// The earliest time at which the lease can end by itself.
    ends: u64,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
enum Number {
    Is(u64),
    GreaterThan(u64),
}

impl Number {
    fn can_be(self, given: u64) -> bool {
        match self {
            Number::Is(number) => number == given,
            Number::GreaterThan(number) => given > number,
        }
    }
}

impl Record {
    /// Returns the record after its lease. One that never had a value is there for the lease alone.
    fn free(self, revision: Number) -> Option<Record> {
        let lease = None;
        self.value.is_some().then_some(Record {
            revision,
            lease,
            ..self
        })
    }
}

impl Register {
    /// Returns the states that the register can have after this call; none if the response is wrong at this point.
    pub fn after(&self, call: &Call) -> impl Iterator<Item = Register> {
        let with_lease = Some(self.clone());
        let states = with_lease
            .into_iter()
            .chain(self.without_lease(call.until()));
        states.filter_map(|state| match &call.event {
            Event::Read(seen) => state.shown_as(seen.as_ref()),
            Event::Write(write, outcome) => state.written(*write, *outcome, call.sent),
        })
    }

    /// Returns the register after its lease has run out, if it can have done so by `now`.
    fn without_lease(&self, now: u64) -> Option<Register> {
        self.lease().filter(|lease| lease.ends <= now)?;
        let record = self.record.clone()?;
        Some(Register {
            latest: self.latest,
            record: record.free(Number::GreaterThan(self.latest)),
        })
    }

    fn shown_as(mut self, seen: Option<&Seen>) -> Option<Register> {
        let (Some(record), Some(seen)) = (&mut self.record, seen) else {
            return (self.record.is_none() && seen.is_none()).then_some(self);
        };
        let token = record.lease.map_or(Number::Is(0), |lease| lease.token);
        let is_right = record.value == seen.value
            && record.revision.can_be(seen.revision)
            && token.can_be(seen.token);
        record.revision = Number::Is(seen.revision);
        if let Some(lease) = &mut record.lease {
            lease.token = Number::Is(seen.token);
        }
        self.latest = self.latest.max(seen.revision);
        is_right.then_some(self)
    }

    fn written(self, write: Write, outcome: Outcome, sent: u64) -> Option<Register> {
        let revision = match outcome {
            Outcome::Done { revision, .. } if revision > self.latest => Number::Is(revision),
            Outcome::Done { .. } => return None,
            Outcome::Unknown => Number::GreaterThan(self.latest),
            Outcome::NotDone => return self.can_refuse(write.condition).then_some(self),
            Outcome::LeaseLost => return self.can_have_lost(write.condition).then_some(self),
        };
        if !self.can_meet(write.condition) {
            return None;
        }
        let latest = match revision {
            Number::Is(revision) => revision,
            Number::GreaterThan(latest) => latest,
        };
        let record = self.changed(write.effect, outcome, revision, sent)?;
        Some(Register { latest, record })
    }

    fn lease(&self) -> Option<Lease> {
        self.record.as_ref()?.lease
    }

    fn revision(&self) -> Number {
        let record = self.record.as_ref();
        record.map_or(Number::Is(0), |record| record.revision)
    }

    fn can_meet(&self, condition: Condition) -> bool {
        match condition {
            Condition::Free => self.lease().is_none(),
            Condition::Revision(given) => self.lease().is_none() && self.revision().can_be(given),
            Condition::Held(given) => self.lease().is_some_and(|lease| lease.token.can_be(given)),
        }
    }

    fn can_refuse(&self, condition: Condition) -> bool {
        match condition {
            Condition::Free => self.lease().is_some(),
            Condition::Revision(given) => {
                self.lease().is_some() || self.revision() != Number::Is(given)
            }
            Condition::Held(_) => false,
        }
    }

    fn can_have_lost(&self, condition: Condition) -> bool {
        let Condition::Held(given) = condition else {
            return false;
        };
        self.lease()
            .is_none_or(|lease| lease.token != Number::Is(given))
    }

    /// Returns the record after an effect that was allowed, or `None` if the effect cannot have had this
    /// outcome.
    fn changed(
        self,
        effect: Effect,
        outcome: Outcome,
        revision: Number,
        sent: u64,
    ) -> Option<Option<Record>> {
        let mut record = self.record.unwrap_or(Record {
            value: None,
            revision,
            lease: None,
        });
        record.revision = revision;
        match effect {
            Effect::Put(value) => record.value = Some(value),
            Effect::Add(by) => {
                record.value = Some(record.value.unwrap_or(0) + by);
                if matches!(outcome, Outcome::Done { sum, .. } if sum != record.value) {
                    return None;
                }
            }
            Effect::Delete => return Some(None),
            Effect::Acquire { lease_ms } => {
                // The store counts whole milliseconds, so the lease may end up to one earlier.
                let ends = sent + lease_ms.saturating_sub(1) * 1_000;
                let token = revision;
                record.lease = Some(Lease { token, ends });
            }
            Effect::Release => return Some(record.free(revision)),
        }
        Some(Some(record))
    }
}
