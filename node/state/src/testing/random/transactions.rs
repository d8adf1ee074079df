//! Random transactions over records and tasks.

use taskstore_proto::v1;

use super::choices::any_variant;
use super::commands::Draw;
use super::creates::{Format, creation};
use super::topics::Topic::*;
use crate::commands::{
    Acquire, Add, Command, Condition, Delete, Effect, ExtendLease, HeldLease, Lease, Put, Release,
    ReportProgress, SettleTask, Write,
};
use crate::model::{CreateEffect, Creation, Feature, Key, Token};
use crate::testing::records::key;

impl Draw<'_> {
    pub fn write(&self, conditions: Vec<Condition>, effects: Vec<Effect>) -> Command {
        Command::Write(self.new_write(conditions, effects))
    }

    fn new_write(&self, conditions: Vec<Condition>, effects: Vec<Effect>) -> Write {
        Write {
            namespace: self.namespace.clone(),
            request_id: self.unique.clone(),
            body_hash: [1; 16],
            conditions,
            effects,
            waits: false,
        }
    }

    /// Settles a task and creates another one.
    pub fn successor(&self) -> Command {
        let settle = self.settle_effect();
        let mut next = self.unlinked_message();
        if next.id == settle.id.to_string() {
            next.id = self.unique.clone();
        }
        let create = Effect::CreateTask(CreateEffect {
            queue: self.queue(),
            new: Creation::new(next),
        });
        self.write(Vec::new(), vec![Effect::Settle(settle), create])
    }

    pub fn transaction(&self) -> Command {
        let conditions = match self.percent(25) {
            true => self.some(2, || self.condition()),
            false => Vec::new(),
        };
        let mut created = Vec::new();
        // A transaction with several random effects is usually rejected.
        let effects = self.some(self.one_of(&[1, 5]), || self.effect(&mut created));
        let mut write = self.new_write(conditions, effects);
        write.waits = self.percent(10);
        if self.percent(15) {
            write.request_id = "retried".into();
            write.body_hash[0] = self.one_of(&[1, 1, 2]);
        }
        Command::Write(write)
    }

    /// A key, with its record's revision and lease token, which may be outdated.
    fn record(&self) -> (Key, u64, Token) {
        self.record_leased_in(33)
    }

    fn record_leased_in(&self, percent: u32) -> (Key, u64, Token) {
        let index = &self.state.record_index;
        let known = match (self.percent(percent), self.coin()) {
            (true, _) => self.any(index.leases.iter()),
            (false, true) => self.any(index.changes.iter()),
            (false, false) => None,
        };
        let key = known.map_or_else(|| key(&self.below(12).to_string()), |row| key(row.key()));
        let found = self.state.record(&self.namespace, &key);
        let (revision, token) = found.map_or((0, 0), |row| (row.revision, row.lease_token));
        let outdated = |number: u64| number.saturating_sub(self.percent(10).into());
        (key, outdated(revision), Token(outdated(token)))
    }

    fn held(&self) -> HeldLease {
        any_variant!(self, HeldLease {
            HeldLease::Record { .. }, self.weight(Records, 1) => {
                let (key, _, token) = self.record_leased_in(85);
                HeldLease::Record { key, token }
            },
            HeldLease::Task { .. }, self.weight(Transactions, 1) => {
                let Lease { id, token, .. } = self.lease();
                HeldLease::Task { id, token }
            },
        })
    }

    fn condition(&self) -> Condition {
        any_variant!(self, Condition {
            Condition::Record { .. }, self.weight(Records, 1) => {
                let (key, revision, _) = self.record();
                Condition::Record { key, revision }
            },
            Condition::Lease(_), 1 => Condition::Lease(self.held()),
        })
    }

    fn settle_effect(&self) -> SettleTask {
        let Lease { id, token, .. } = self.lease();
        let action = self.settle_action();
        SettleTask { id, token, action }
    }

    /// `created` are the tasks of earlier effects.
    fn effect(&self, created: &mut Vec<v1::NewTask>) -> Effect {
        let (records, tasks) = (self.weight(Records, 1), self.weight(Transactions, 1));
        let at = |feature| tasks * usize::from(self.is_at(feature));
        let ttl_ms = || self.one_of(&[0, 0, 4_000]);
        let message = std::cell::OnceCell::new();
        let create = |format| CreateEffect {
            queue: self.queue(),
            new: creation(
                message.get_or_init(|| self.message(created)).clone(),
                format,
            ),
        };
        let effect = any_variant!(self, Effect {
            Effect::Put(_), 4 * records => Effect::Put(Put {
                key: self.record().0,
                value: self.text(self.one_of(&["7", " 41\n", "text", "9223372036854775807"])).into(),
                ttl_ms: ttl_ms(),
            }),
            Effect::Delete(_), 2 * records => Effect::Delete(Delete { key: self.record().0 }),
            Effect::Add(_), 3 * records => Effect::Add(Add {
                key: self.record().0,
                by: self.or_extreme(self.below(12) as i64 - 3, &[i64::MIN, i64::MAX]),
                max: self.one_of(&[None, Some(20)]),
                ttl_ms: ttl_ms(),
            }),
            Effect::Acquire(_), 3 * records => Effect::Acquire(Acquire {
                key: self.record().0,
                holder: "me".into(),
                lease_ms: 3_000,
                ephemeral: self.coin(),
            }),
            Effect::Release(_), records => {
                let (key, _, token) = self.record_leased_in(85);
                Effect::Release(Release { key, token })
            },
            Effect::Extend(_), 2 => Effect::Extend(ExtendLease { held: self.held(), lease_ms: self.lease_ms() }),
            Effect::Settle(_), 4 * tasks => Effect::Settle(self.settle_effect()),
            Effect::Progress(_), at(Feature::TransactionProgress) => {
                let Lease { id, token, .. } = self.lease();
                Effect::Progress(ReportProgress { id, token, lease_ms: self.lease_ms(), progress: self.text("step") })
            },
            Effect::Create(_), tasks => Effect::Create(create(Format::Unique)),
            Effect::CreateLinked(_), at(Feature::Links) => Effect::CreateLinked(create(Format::Linked)),
            Effect::CreateTask(_), 4 * at(Feature::TaskDetails) => Effect::CreateTask(create(Format::Message)),
        });
        created.extend(message.into_inner());
        effect
    }
}
