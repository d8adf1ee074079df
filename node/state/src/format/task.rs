//! The stored form of a task, which is hashed and written to snapshots.

use std::borrow::Cow;
use std::sync::Arc;

use serde::{Deserialize, Deserializer, Serialize, Serializer, de};

use super::phase::StoredPhase;
use crate::model::{
    AttemptStart, History, InitialPhase, LastSettle, QueueId, Seq, TaskId, TaskRow, TaskTexts,
    WallTime,
};

/// Persisted as postcard: only append fields.
#[derive(Serialize, Deserialize)]
struct StoredTask<'a> {
    seq: Seq,
    queue: QueueId,
    id: TaskId,
    kind: Cow<'a, str>,
    content_type: Cow<'a, str>,
    priority: u8,
    not_before_ms: WallTime,
    lease_ms: u64,
    max_attempts: u32,
    payload_bytes: u32,
    payload_hash: [u8; 16],
    created_ms: WallTime,
    phase: StoredPhase<'a>,
    failures: u16,
    lease_expirations: u16,
    token: u64,
    revision: u64,
    attempt: StoredAttempt<'a>,
    error: Option<Cow<'a, str>>,
}

/// The first two variants have the encoding of `Option<LastSettle>`, which is all that earlier levels store.
#[derive(Serialize, Deserialize)]
enum StoredAttempt<'a> {
    Unsettled,
    Settled(LastSettle),
    /// From feature level 8 on.
    Started(Cow<'a, Arc<AttemptStart>>, Option<LastSettle>),
    /// With excused lease expirations. From feature level 11 on.
    Excused(Option<Arc<AttemptStart>>, Option<LastSettle>, u16),
}

impl Serialize for TaskRow {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let history = self.history();
        let stored = StoredTask {
            seq: self.seq,
            queue: self.queue,
            id: self.id.clone(),
            kind: Cow::Borrowed(&self.texts.kind),
            content_type: Cow::Borrowed(&self.texts.content_type),
            priority: self.priority,
            not_before_ms: self.not_before_ms,
            lease_ms: self.lease_ms.into(),
            max_attempts: self.max_attempts.into(),
            payload_bytes: self.payload_bytes,
            payload_hash: self.payload_hash,
            created_ms: self.created_ms,
            phase: StoredPhase::of(&history.phase, history.has_payload),
            failures: history.failures,
            lease_expirations: history.lease_expirations,
            token: history.token,
            revision: self.revision,
            attempt: match (&history.start, history.last_settle) {
                (start, settle) if history.excused_expirations > 0 => {
                    StoredAttempt::Excused(start.clone(), settle, history.excused_expirations)
                }
                (None, None) => StoredAttempt::Unsettled,
                (None, Some(settle)) => StoredAttempt::Settled(settle),
                (Some(start), settle) => StoredAttempt::Started(Cow::Borrowed(start), settle),
            },
            error: history.error.as_deref().map(Cow::Borrowed),
        };
        stored.serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for TaskRow {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<TaskRow, D::Error> {
        let stored = StoredTask::deserialize(deserializer)?;
        let (start, last_settle, excused_expirations) = match stored.attempt {
            StoredAttempt::Unsettled => (None, None, 0),
            StoredAttempt::Settled(settle) => (None, Some(settle), 0),
            StoredAttempt::Started(start, settle) => (Some(start.into_owned()), settle, 0),
            StoredAttempt::Excused(start, settle, excused) => (start, settle, excused),
        };
        let (phase, has_payload) = stored.phase.into_phase();
        let history = History {
            start,
            phase,
            has_payload,
            failures: stored.failures,
            lease_expirations: stored.lease_expirations,
            excused_expirations: excused_expirations.min(stored.lease_expirations),
            token: stored.token,
            last_settle,
            error: stored.error.map(|text| text.into()),
        };
        let texts = TaskTexts {
            kind: stored.kind.into(),
            content_type: stored.content_type.into(),
        };
        let mut row = TaskRow {
            seq: stored.seq,
            revision: stored.revision,
            created_ms: stored.created_ms,
            not_before_ms: stored.not_before_ms,
            payload_hash: stored.payload_hash,
            hash: [0; 16],
            id: stored.id,
            texts: Arc::new(texts),
            history: None,
            extras: None,
            lease_ms: stored.lease_ms.try_into().map_err(de::Error::custom)?,
            queue: stored.queue,
            payload_bytes: stored.payload_bytes,
            max_attempts: stored.max_attempts.try_into().map_err(de::Error::custom)?,
            priority: stored.priority,
            fresh: InitialPhase::Available,
        };
        row.set_history(history);
        Ok(row)
    }
}
