//! Decides whether a task gets another attempt after a failure or a lease expiration, and when.

use super::SettleAction;
use crate::data::State;
use crate::model::{Feature, TaskRow, sqs};
use limits::LEASE_EXPIRATIONS_MAX;

pub(super) enum AfterExpiration {
    Retry {
        wait_ms: u64,
    },
    /// The task has reached this number of lease expirations.
    TooMany(u32),
    /// An SQS message has outlived its retention period.
    TooLate,
}

impl State {
    pub(crate) fn is_finished_by(&self, row: &TaskRow, action: &SettleAction) -> bool {
        match action {
            SettleAction::Complete { .. } | SettleAction::Fail { discard: true, .. } => true,
            SettleAction::Fail { .. } if self.is_sqs_receive(row) => self.is_past_expiration(row),
            SettleAction::Fail { .. } => {
                row.history().failures.saturating_add(1) >= row.max_attempts
            }
            _ => false,
        }
    }

    pub(super) fn after_expiration(&self, row: &TaskRow) -> AfterExpiration {
        let expirations = u32::from(row.history().lease_expirations) + 1;
        let max = self.max_lease_expirations(row);
        match self.is_sqs_receive(row) {
            true if self.is_past_expiration(row) => AfterExpiration::TooLate,
            false if expirations >= max => AfterExpiration::TooMany(max),
            false if self.feature_level().has(Feature::LeaseExpirationBackoff) => {
                let wait_ms = self
                    .settings_of(row.seq)
                    .backoff
                    .wait_ms(expirations, row.seq);
                AfterExpiration::Retry { wait_ms }
            }
            _ => AfterExpiration::Retry { wait_ms: 0 },
        }
    }

    pub(super) fn max_lease_expirations(&self, row: &TaskRow) -> u32 {
        if !self.feature_level().has(Feature::LeaseExpirationBackoff) {
            return LEASE_EXPIRATIONS_MAX;
        }
        let set = self.index.queues[row.queue].settings.max_lease_expirations;
        set.unwrap_or(LEASE_EXPIRATIONS_MAX.max(row.max_attempts.into()))
    }

    /// Whether the task's latest attempt follows the rules of SQS, where only a redrive policy limits the receives.
    fn is_sqs_receive(&self, row: &TaskRow) -> bool {
        let start = row.history().start.as_ref();
        self.feature_level().has(Feature::SqsRedelivery)
            && start.is_some_and(|start| start.worker.as_str().starts_with(sqs::WORKER_PREFIX))
    }
}
