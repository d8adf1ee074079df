//! Tasks and queue counters as members exchange them up to feature level 4: the fields of level 1, by position. The
//! service's `legacy` module assembles responses from them.

use std::mem::take;

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use taskstore_proto::v1::{self, QueueStatsResponse};

use crate::model::{Name, TaskId, TaskState, TaskView};

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LegacyTask {
    pub seq: u64,
    pub namespace: Name,
    pub queue: Name,
    pub id: TaskId,
    pub kind: String,
    pub content_type: String,
    pub priority: u8,
    pub not_before_ms: u64,
    pub lease_ms: u64,
    pub attempts_max: u32,
    pub state: TaskState,
    pub attempts: u32,
    pub abandonments: u32,
    pub created_ms: u64,
    pub finished_ms: u64,
    pub token: u64,
    pub result: Bytes,
    pub error: String,
    pub payload_bytes: u64,
    /// No release reads this field.
    pub payload_hash: [u8; 16],
    pub revision: u64,
}

impl LegacyTask {
    /// Moves the level 1 fields out of a task, leaving its payload and all later fields.
    pub fn take(TaskView { seq, task, .. }: &mut TaskView) -> LegacyTask {
        let state = take(&mut task.state);
        let matches = |one: &TaskState| v1::TaskState::from(*one) as i32 == state;
        LegacyTask {
            seq: *seq,
            namespace: Name::unchecked(&take(&mut task.namespace)),
            queue: Name::unchecked(&take(&mut task.queue)),
            id: TaskId::unchecked(&take(&mut task.id)),
            kind: take(&mut task.kind),
            content_type: take(&mut task.content_type),
            priority: take(&mut task.priority) as u8,
            not_before_ms: take(&mut task.not_before_ms),
            lease_ms: take(&mut task.lease_ms),
            attempts_max: take(&mut task.attempts_max),
            state: TaskState::ALL
                .into_iter()
                .find(matches)
                .expect("a valid task state"),
            attempts: take(&mut task.attempts),
            abandonments: take(&mut task.abandonments),
            created_ms: take(&mut task.created_ms),
            finished_ms: take(&mut task.finished_ms),
            token: take(&mut task.lease_token),
            result: take(&mut task.result),
            error: take(&mut task.error),
            payload_bytes: take(&mut task.payload_bytes),
            payload_hash: [0; 16],
            revision: take(&mut task.revision),
        }
    }

    /// Reverses `take`.
    pub fn join(self, rest: v1::Task) -> TaskView {
        let task = v1::Task {
            namespace: self.namespace.to_string(),
            queue: self.queue.to_string(),
            id: self.id.to_string(),
            kind: self.kind,
            content_type: self.content_type,
            priority: self.priority.into(),
            not_before_ms: self.not_before_ms,
            lease_ms: self.lease_ms,
            attempts_max: self.attempts_max,
            state: v1::TaskState::from(self.state).into(),
            attempts: self.attempts,
            abandonments: self.abandonments,
            created_ms: self.created_ms,
            finished_ms: self.finished_ms,
            lease_token: self.token,
            result: self.result,
            error: self.error,
            payload_bytes: self.payload_bytes,
            revision: self.revision,
            ..rest
        };
        let (seq, carried) = (self.seq, Default::default());
        TaskView { seq, task, carried }
    }
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LegacyCounters(pub [u64; 13]);

impl LegacyCounters {
    /// Moves the level 1 counters and level 2's cancelled count out of `stats`, leaving all later counters.
    pub fn take(stats: &mut QueueStatsResponse) -> (LegacyCounters, u64) {
        let cancelled = take(&mut stats.cancelled);
        let counters = LegacyCounters(positional_fields(stats).map(take));
        (counters, cancelled)
    }

    /// Reverses `take`.
    pub fn join(self, cancelled: u64, rest: Option<QueueStatsResponse>) -> QueueStatsResponse {
        let mut stats = rest.unwrap_or_default();
        let fields = positional_fields(&mut stats).into_iter().zip(self.0);
        fields.for_each(|(field, count)| *field = count);
        QueueStatsResponse { cancelled, ..stats }
    }
}

fn positional_fields(stats: &mut QueueStatsResponse) -> [&mut u64; 13] {
    [
        &mut stats.scheduled,
        &mut stats.available,
        &mut stats.running,
        &mut stats.retryable,
        &mut stats.completed,
        &mut stats.discarded,
        &mut stats.created_total,
        &mut stats.completed_total,
        &mut stats.failed_total,
        &mut stats.abandoned_total,
        &mut stats.discarded_total,
        &mut stats.payload_bytes,
        &mut stats.oldest_available_ms,
    ]
}
