//! A reference model of records: plain maps that are copied for each transaction.

use std::collections::BTreeMap;

use super::*;
use crate::commands::ExclusiveTarget;
use crate::model::LogPosition;

#[derive(Debug, Clone, Default)]
pub struct Kept {
    /// `None` in a record that only holds a lock, which ends with its lease.
    pub value: Option<String>,
    pub revision: u64,
    pub ends: u64,
    pub lease: Option<Lease>,
}

#[derive(Debug, Clone, Copy)]
pub struct Lease {
    pub token: u64,
    pub until: u64,
    ms: u64,
    ephemeral: bool,
}

#[derive(Debug, Clone, Default)]
pub struct Tables {
    pub records: BTreeMap<String, Kept>,
    pub removed: BTreeMap<String, u64>,
    /// By id: the position in the queue, the lease token, and whether the task is done.
    pub tasks: BTreeMap<String, (Position, Option<u64>, bool)>,
}

/// Since when a task is available, and its creation order.
type Position = (u64, usize);

/// Why a transaction is not applied: the blocking records, or an error.
enum NotApplied {
    Blocked(Vec<String>),
    Rejected(String),
}

#[derive(Default)]
pub struct Model {
    pub now: Tables,
    pub revision: u64,
    pub lease: u64,
    pub records_max: usize,
    pub wall: u64,
    /// Request id, body, time and outcome. A blocked transaction has no outcome.
    pub sent: Vec<(String, [u8; 16], u64, Option<String>)>,
}

impl Model {
    pub fn apply(&mut self, at: LogPosition, entry: &Entry) -> Vec<String> {
        self.lease = self.lease.max(entry.lease_time_ms);
        self.wall = self.wall.max(entry.wall_time_ms);
        self.revision = at.token().0.max(self.revision + 1);
        for (key, mut kept) in self.now.records.clone() {
            let ran_out = kept.lease.take_if(|lease| lease.until <= self.lease);
            let ends = kept.lease.is_none() && kept.ends != 0 && kept.ends <= self.wall;
            if ends || ran_out.is_some_and(|lease| lease.ephemeral || kept.value.is_none()) {
                self.now.remove(key, self.revision);
            } else if ran_out.is_some() {
                kept.revision = self.revision;
                self.now.put(key, kept);
            }
        }
        self.sent.retain(|sent| sent.2 + 180_000 > self.lease);
        let commands = entry.commands.iter().map(|command| {
            self.revision = at.token().0.max(self.revision + 1);
            match command {
                Command::Write(write) => self.write(at, write),
                Command::Claim(_) => self.claim(at),
                _ => String::new(),
            }
        });
        commands.collect()
    }

    fn claim(&mut self, at: LogPosition) -> String {
        let tasks = self.now.tasks.iter_mut();
        let waiting = tasks.filter(|(_, task)| task.1.is_none() && !task.2);
        let first = waiting.min_by_key(|(_, task)| task.0);
        let claimed = first.map(|(id, task)| {
            task.1 = Some(at.token().0);
            id
        });
        format!("claimed {:?}", Vec::from_iter(claimed))
    }

    fn write(&mut self, at: LogPosition, write: &Write) -> String {
        let decided = self.decide(at, write);
        let first = self.sent.iter().find(|sent| sent.0 == write.request_id);
        let (actual, response) = match (first, decided) {
            (Some(first), _) if first.1 != write.body_hash => return "REUSED None".into(),
            (Some((.., Some(response))), _) => return response.clone(),
            (Some(_), Err(NotApplied::Blocked(keys))) => return self.not_done(keys),
            (Some(_), _) => return self.not_done(Vec::new()),
            (None, Ok((after, added))) => {
                self.now = after;
                let actual = format!("done {} {added:?}", self.revision);
                (actual.clone(), Some(actual))
            }
            (None, Err(NotApplied::Blocked(keys))) if write.waits => return self.not_done(keys),
            (None, Err(NotApplied::Blocked(keys))) => (self.not_done(keys), None),
            (None, Err(NotApplied::Rejected(rejection))) => (rejection.clone(), Some(rejection)),
        };
        let id = write.request_id.clone();
        self.sent.push((id, write.body_hash, self.lease, response));
        actual
    }

    fn not_done(&self, mut keys: Vec<String>) -> String {
        keys.retain(|key| self.get(key).is_some());
        keys.sort();
        keys.dedup();
        format!("not done {keys:?}")
    }

    fn decide(&self, at: LogPosition, write: &Write) -> Result<(Tables, Vec<i64>), NotApplied> {
        let subjects: Vec<_> = write.effects.iter().map(target).collect();
        let twice = (0..subjects.len()).find(|at| subjects[..*at].contains(&subjects[*at]));
        if let Some(position) = twice {
            return Err(NotApplied::Rejected(format!(
                "CONTRADICTION Some(Effect({position}))"
            )));
        }
        let (mut mine, mut blocking) = (Vec::new(), Vec::new());
        for (position, condition) in write.conditions.iter().enumerate() {
            match condition {
                Condition::Record { key, revision } => {
                    let found = self.get(key.as_str());
                    if found.map_or(0, |kept| kept.revision) != *revision {
                        blocking.push(key.to_string());
                    }
                }
                Condition::Lease(held) => {
                    let rejection = |rejection| {
                        NotApplied::Rejected(format!("{rejection} Some(Condition({position}))"))
                    };
                    self.check_held(at, held).map_err(rejection)?;
                    mine.push(held.clone());
                }
            }
        }
        let (mut after, mut added, mut wrong) = (self.now.clone(), Vec::new(), None);
        for (position, effect) in write.effects.iter().enumerate() {
            let result = match target(effect) {
                ExclusiveTarget::Task(id) => self.task(at, effect, id.to_string(), &mut after),
                ExclusiveTarget::Record(key) => {
                    let is_mine = |held: &HeldLease| matches!(held, HeldLease::Record { key: of, .. } if of == key);
                    let is_mine = mine.iter().any(is_mine);
                    self.record(at, effect, key.to_string(), is_mine, &mut after, &mut added)
                }
                ExclusiveTarget::Unique { .. } => unreachable!("a unique key comes with its task"),
            };
            match result {
                Ok(()) => {}
                Err(NotApplied::Blocked(keys)) => blocking.extend(keys),
                Err(NotApplied::Rejected(rejection)) => {
                    wrong.get_or_insert(format!("{rejection} Some(Effect({position}))"));
                }
            }
        }
        let count = after.records.len();
        match wrong {
            _ if !blocking.is_empty() => Err(NotApplied::Blocked(blocking)),
            Some(wrong) => Err(NotApplied::Rejected(wrong)),
            None if count > self.records_max.max(self.now.records.len()) => {
                Err(NotApplied::Rejected("FULL".into()))
            }
            None => Ok((after, added)),
        }
    }

    /// A record whose lease ended after its TTL is gone at once.
    pub fn get(&self, key: &str) -> Option<&Kept> {
        let kept = self.now.records.get(key)?;
        (kept.lease.is_some() || kept.ends == 0 || kept.ends > self.wall).then_some(kept)
    }

    fn check_held(&self, at: LogPosition, held: &HeldLease) -> Result<(), &'static str> {
        let (given, token) = match held {
            HeldLease::Record { key, token } => {
                let kept = self.get(key.as_str());
                (
                    kept.and_then(|kept| kept.lease).map(|lease| lease.token),
                    token,
                )
            }
            HeldLease::Task { id, token } => {
                let task = self.now.tasks.get(&id.to_string()).ok_or("NO TASK")?;
                (task.1.filter(|token| *token != at.token().0), token)
            }
        };
        (given == Some(token.0)).then_some(()).ok_or("LOST")
    }

    fn record(
        &self,
        at: LogPosition,
        effect: &Effect,
        key: String,
        is_mine: bool,
        after: &mut Tables,
        added: &mut Vec<i64>,
    ) -> Result<(), NotApplied> {
        let before = self.get(&key);
        let end = |ttl_ms: u64| if ttl_ms == 0 { 0 } else { self.wall + ttl_ms };
        let mut kept = before.cloned().unwrap_or_default();
        let needs = match effect {
            Effect::Extend(ExtendLease { held, .. }) => Some(held.clone()),
            Effect::Release(Release { key, token }) => {
                let (key, token) = (key.clone(), *token);
                Some(HeldLease::Record { key, token })
            }
            _ => None,
        };
        match needs {
            Some(held) => self
                .check_held(at, &held)
                .map_err(|rejection| NotApplied::Rejected(rejection.into()))?,
            None if kept.lease.is_some() && !is_mine => return Err(NotApplied::Blocked(vec![key])),
            None => {}
        }
        if !matches!(effect, Effect::Extend(_)) {
            kept.revision = self.revision;
        }
        match effect {
            Effect::Put(Put { value, ttl_ms, .. }) => {
                kept.value = Some(String::from_utf8_lossy(value).into());
                kept.ends = end(*ttl_ms);
            }
            Effect::Add(Add {
                by, max, ttl_ms, ..
            }) => {
                let value = kept.value.as_deref().unwrap_or("0");
                let value: i64 = value
                    .parse()
                    .map_err(|_| NotApplied::Rejected("NAN".into()))?;
                if *by > 0 && max.is_some_and(|max| value + by > max) {
                    return Err(NotApplied::Blocked(vec![key]));
                }
                kept.value = Some((value + by).to_string());
                kept.ends = before.map_or(end(*ttl_ms), |before| before.ends);
                added.push(value + by);
            }
            Effect::Acquire(Acquire {
                lease_ms,
                ephemeral,
                ..
            }) => {
                let (token, until) = (self.revision, self.lease + lease_ms);
                let (ms, ephemeral) = (*lease_ms, *ephemeral);
                kept.lease = Some(Lease {
                    token,
                    until,
                    ms,
                    ephemeral,
                });
            }
            Effect::Extend(ExtendLease { lease_ms, .. }) => {
                let lease = kept.lease.as_mut().expect("held");
                lease.until = self.lease + if *lease_ms == 0 { lease.ms } else { *lease_ms };
            }
            Effect::Release(_)
                if kept.lease.take().is_some_and(|lease| !lease.ephemeral)
                    && kept.value.is_some() => {}
            _ if before.is_some() => {
                after.remove(key, self.revision);
                return Ok(());
            }
            _ => return Ok(()),
        }
        after.put(key, kept);
        Ok(())
    }

    fn task(
        &self,
        at: LogPosition,
        effect: &Effect,
        id: String,
        after: &mut Tables,
    ) -> Result<(), NotApplied> {
        let (held, action) = match effect {
            Effect::Settle(SettleTask { id, token, action }) => {
                let (id, token) = (id.clone(), *token);
                (HeldLease::Task { id, token }, Some(action))
            }
            Effect::Extend(ExtendLease { held, .. }) => (held.clone(), None),
            _ if self.now.tasks.contains_key(&id) => {
                return Err(NotApplied::Rejected("DUPLICATE".into()));
            }
            _ => {
                let order = (self.wall, after.tasks.len());
                after.tasks.insert(id, (order, None, false));
                return Ok(());
            }
        };
        self.check_held(at, &held)
            .map_err(|rejection| NotApplied::Rejected(rejection.into()))?;
        let task = after.tasks.get_mut(&id).expect("held");
        if let Some(action) = action {
            let is_done = matches!(action, SettleAction::Complete { .. });
            *task = ((self.wall, task.0.1), None, is_done);
        }
        Ok(())
    }
}

fn target(effect: &Effect) -> ExclusiveTarget<'_> {
    let mut exclusive_targets = effect.rule().target().exclusive_targets();
    exclusive_targets
        .next()
        .expect("each effect changes something")
}

impl Tables {
    fn put(&mut self, key: String, kept: Kept) {
        self.removed.remove(&key);
        self.records.insert(key, kept);
    }

    fn remove(&mut self, key: String, revision: u64) {
        self.records.remove(&key);
        self.removed.insert(key, revision);
    }
}
