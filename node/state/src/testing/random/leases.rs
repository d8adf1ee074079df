//! Random claims, settles and extends, with the tokens that the state has issued.

use super::choices::any_variant;
use super::commands::Draw;
use super::topics::Topic::*;
use crate::commands::{Claim, Extend, Lease, Settle, SettleAction};
use crate::model::{Feature, TaskRow, TaskState, Token};

impl Draw<'_> {
    pub fn claim(&self) -> Claim {
        let available = self.row(|row| row.state() == TaskState::Available);
        let available = available.and_then(|row| self.state.queue_names(row.queue));
        let mut queues = self.some(2, || self.queue());
        queues.extend(available.map(|(_, queue)| queue));
        Claim {
            namespace: self.namespace.clone(),
            queues,
            max_tasks: self.or_extreme(self.one_of(&[1, 1, 2, 3]), &[0, 1_000]),
            max_bytes: self.one_of(&[100, 100, 4, 0]),
            lease_ms: self.lease_ms(),
            claim_id: match self.option(StaleLeases, &["", "c", "d"]) {
                "" => self.unique.clone(),
                reused => reused.into(),
            },
            worker: self
                .option(Workers, &["w", "w", "w", "v", "", "sqs:w"])
                .into(),
        }
    }

    pub fn lease_ms(&self) -> u64 {
        self.or_extreme(self.one_of(&[0, 0, 700, 6_000]), &[100, 86_400_000])
    }

    /// Mostly that of a running task, and often one that has expired or was settled.
    pub fn lease(&self) -> Lease {
        let token = |row: &TaskRow| row.history().token;
        let kind = self.below(10);
        let row = self.row(|row| match kind {
            0..6 => row.state() == TaskState::Running,
            6..9 => token(row) > 0 && !row.history().is_settled(),
            _ => token(row) > 0,
        });
        let row = row.or_else(|| self.row(|row| token(row) > 0 && row.may_run()));
        let own = row.map_or(1, token);
        let next = Token::new(self.world.incarnation, self.world.index + 1).0;
        Lease {
            namespace: self.namespace.clone(),
            id: row.map_or_else(|| self.known_id(), |row| row.id.clone()),
            token: Token(match self.has(StaleLeases) && self.percent(20) {
                true => self.one_of(&[own - 1, own + 1, next]),
                false => own,
            }),
        }
    }

    pub fn extend(&self) -> Extend {
        Extend {
            lease: self.lease(),
            lease_ms: self.lease_ms(),
        }
    }

    pub fn settle(&self) -> Settle {
        Settle {
            lease: self.lease(),
            action: self.settle_action(),
        }
    }

    pub fn settle_action(&self) -> SettleAction {
        let delay_ms = || self.or_extreme(self.one_of(&[500, 2_500]), &[0, 1, 86_400_000]);
        any_variant!(self, SettleAction {
            SettleAction::Complete { .. }, 9 => SettleAction::Complete { result: self.text("fine").into() },
            SettleAction::Fail { .. }, 5 => SettleAction::Fail {
                error: self.text("no"),
                retry_after_ms: self.one_of(&[None, Some(0), Some(3_000)]),
                discard: self.percent(40),
            },
            SettleAction::Release, 1 => SettleAction::Release,
            SettleAction::ReleaseLater { .. }, usize::from(self.is_at(Feature::Snooze)) => SettleAction::ReleaseLater { delay_ms: delay_ms() },
            SettleAction::PauseGroup { .. }, self.weight(GroupOverrides, 2) => SettleAction::PauseGroup { delay_ms: delay_ms() },
            SettleAction::Unhandled { .. }, self.weight(Unhandled, 4) => SettleAction::Unhandled { delay_ms: delay_ms() },
        })
    }
}
