//! Where the state's payloads are stored.
//!
//! | Task created | Payload |
//! |---|---|
//! | before the newest snapshot | in a payload file, or in the snapshot itself |
//! | after it | in memory; beyond a limit, the oldest move to a spill |
//!
//! A finished task has no payload, but its bytes may stay in a file until that is compacted.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use bytes::Bytes;

use super::files::{corrupt, is_damage};
use super::pacing::pace;
use super::snapshot::{Content, NewFile, PayloadSource, SnapshotHandle};
use super::spill::Spill;
use limits::{BufferPlan, PAYLOADS_SPILL_BYTES};
use state::data::PayloadEffect;
use state::format::Tables;
use state::model::{Feature, PayloadFacts};

/// Assumed memory overhead per payload.
const PAYLOAD_BYTES: usize = 64;
/// This many consecutive rounds of a scrub verify every payload.
const SCRUB_ROUNDS: u64 = 24;
/// Consecutive tasks in the same round, so that its reads are mostly sequential.
const SCRUB_RUN_TASKS: u64 = 4_096;

/// The payloads of a state. They change together with its rows.
#[derive(Clone, Default)]
pub struct Tiers {
    /// Payloads in memory, by the number of their task.
    fresh: BTreeMap<u64, Bytes>,
    fresh_bytes: usize,
    pub cold: Cold,
}

/// The payloads that are not in memory. A clone stays valid while the store changes.
#[derive(Clone, Default)]
pub struct Cold {
    snapshot: Option<SnapshotHandle>,
    /// The current spill and the previous one, which the next snapshot replaces.
    spills: [Option<Arc<Spill>>; 2],
    /// The tasks whose spilled payloads a read has found damaged.
    spill_damage: Arc<Mutex<BTreeSet<u64>>>,
}

impl Tiers {
    pub fn of(snapshot: SnapshotHandle) -> Tiers {
        let mut tiers = Tiers::default();
        tiers.cold.snapshot = Some(snapshot);
        tiers
    }

    pub fn note(&mut self, effects: impl IntoIterator<Item = PayloadEffect>) {
        for effect in effects {
            match effect {
                PayloadEffect::Keep { seq, payload } => {
                    self.fresh_bytes += payload.len() + PAYLOAD_BYTES;
                    self.fresh.insert(seq, payload);
                }
                PayloadEffect::Drop { seq } => self.forget(seq),
            }
        }
    }

    pub fn fresh(&self, seq: u64) -> Option<Bytes> {
        self.fresh.get(&seq).cloned()
    }

    pub fn payload(&self, wanted: &PayloadFacts) -> io::Result<Bytes> {
        match self.fresh(wanted.seq) {
            Some(payload) => Ok(payload),
            None => self.cold.payload(wanted),
        }
    }

    /// Removes all payloads from memory, and returns the numbers of their tasks.
    pub fn take_fresh(&mut self) -> impl Iterator<Item = u64> + use<> {
        self.fresh_bytes = 0;
        std::mem::take(&mut self.fresh).into_keys()
    }

    /// Returns the oldest payloads to spill, if memory holds too many. Those that are also in the snapshot are just
    /// dropped.
    pub fn excess(&mut self, buffers: &BufferPlan) -> Option<Vec<(u64, Bytes)>> {
        while self.has_excess(buffers)
            && let Some((seq, _)) = self.fresh.first_key_value()
            && self.cold.snapshot_of(*seq).is_some()
        {
            let seq = *seq;
            self.forget(seq);
        }
        if !self.has_excess(buffers) {
            return None;
        }
        let mut bytes = 0;
        let oldest = self.fresh.iter().take_while(|(_, payload)| {
            let takes = bytes < PAYLOADS_SPILL_BYTES;
            bytes += payload.len() + PAYLOAD_BYTES;
            takes
        });
        let oldest = oldest.map(|(seq, payload)| (*seq, payload.clone()));
        Some(oldest.collect())
    }

    pub fn has_excess(&self, buffers: &BufferPlan) -> bool {
        self.fresh_bytes >= buffers.fresh_payload_bytes + PAYLOADS_SPILL_BYTES
    }

    /// Whether spilling has fallen so far behind that apply waits for it.
    pub fn is_spilling_behind(&self, buffers: &BufferPlan) -> bool {
        self.fresh_bytes >= buffers.fresh_payload_bytes * 3 / 2 + PAYLOADS_SPILL_BYTES
    }

    /// Whether memory holds its limit of payloads, so that apply has to wait.
    pub fn are_full(&self, buffers: &BufferPlan) -> bool {
        self.fresh_bytes >= buffers.unspilled_payload_bytes
    }

    /// Drops payloads from memory after they were spilled.
    pub fn spilled(&mut self, payloads: &[(u64, Bytes)]) {
        payloads.iter().for_each(|(seq, _)| self.forget(*seq));
    }

    /// Reads payloads from this snapshot from now on, unless it is older. Returns the obsolete tiers: discarding
    /// them removes large files, which must not happen under a lock.
    pub fn rebase(&mut self, snapshot: SnapshotHandle) -> Option<Cold> {
        let before = self.cold.snapshot.as_ref().map(SnapshotHandle::position);
        (before <= Some(snapshot.position())).then(|| {
            let [newest, _] = &self.cold.spills;
            let cold = Cold {
                snapshot: Some(snapshot),
                spills: [None, newest.clone()],
                spill_damage: self.cold.spill_damage.clone(),
            };
            std::mem::replace(&mut self.cold, cold)
        })
    }

    fn forget(&mut self, seq: u64) {
        if let Some(payload) = self.fresh.remove(&seq) {
            self.fresh_bytes -= payload.len() + PAYLOAD_BYTES;
        }
    }
}

impl PayloadSource for Tiers {
    fn payload(&mut self, wanted: &PayloadFacts) -> io::Result<Bytes> {
        Tiers::payload(self, wanted)
    }

    fn base(&self) -> Option<SnapshotHandle> {
        self.cold.base()
    }

    fn spilled_files(&self) -> Vec<NewFile> {
        let oldest_first = self.cold.spills.iter().rev().flatten();
        oldest_first.flat_map(|it| it.closed_files()).collect()
    }

    fn spilled_offset(&self, seq: u64) -> io::Result<Option<u64>> {
        let position = self.cold.in_spills(|spill| spill.position(seq))?;
        Ok(position.map(|(offset, _)| offset))
    }
}

/// Fails if the payload is missing or does not match its hash.
pub fn checked(wanted: &PayloadFacts, found: Option<Bytes>) -> io::Result<Bytes> {
    let missing = || corrupt(format!("the payload of task {} is missing", wanted.seq));
    let payload = found.ok_or_else(missing)?;
    wanted.check(&payload)?;
    Ok(payload)
}

impl Cold {
    /// Reads and checks a payload that is not in memory.
    pub fn payload(&self, wanted: &PayloadFacts) -> io::Result<Bytes> {
        crate::step::before_read();
        let Some(snapshot) = self.snapshot_of(wanted.seq) else {
            let found = self.in_spills(|spill| spill.payload(wanted.seq));
            let read = found.and_then(|found| checked(wanted, found));
            if read.as_ref().is_err_and(is_damage) {
                self.spill_damage().insert(wanted.seq);
            }
            return read;
        };
        let found = snapshot.payload(wanted);
        snapshot.note_read(wanted.seq, found.and_then(|found| checked(wanted, found)))
    }

    /// Returns a payload if it is intact in the page cache, so that an async thread may call this.
    pub fn cached_payload(&self, wanted: &PayloadFacts) -> Option<Bytes> {
        // The simulator does not control the page cache.
        let snapshot = self.snapshot_of(wanted.seq).filter(|_| !host::IS_SIMULATED);
        let payload = snapshot?.cached_payload(wanted)?;
        wanted.check(&payload).is_ok().then_some(payload)
    }

    /// Whether a read has found this payload damaged. The member then continues without it.
    pub fn is_damaged(&self, seq: u64) -> bool {
        match self.snapshot_of(seq) {
            Some(snapshot) => snapshot.damage.lock().contains(seq),
            None => self.spill_damage().contains(&seq),
        }
    }

    pub fn spill_damage(&self) -> MutexGuard<'_, BTreeSet<u64>> {
        self.spill_damage
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
    }

    /// Writes back a verified payload, if it is damaged in a spill. Returns whether it did.
    pub fn repair_spilled(&self, seq: u64, payload: &[u8]) -> io::Result<bool> {
        Ok(self.is_damaged(seq)
            && self
                .in_spills(|spill| spill.overwrite(seq, payload))?
                .is_some()
            && self.spill_damage().remove(&seq))
    }

    pub fn is_in_snapshot(&self, seq: u64) -> bool {
        self.snapshot_of(seq).is_some()
    }

    /// Like `payload`, but a damaged payload is `None`.
    pub fn intact_payload(&self, wanted: &PayloadFacts) -> io::Result<Option<Bytes>> {
        match self.payload(wanted) {
            Err(error) if is_damage(&error) && self.can_repair(wanted.seq) => Ok(None),
            read => read.map(Some),
        }
    }

    pub fn can_repair(&self, seq: u64) -> bool {
        self.snapshot_of(seq)
            .is_none_or(|it| it.header.meta.feature_level.has(Feature::Checkpoints))
    }

    /// Verifies one round's share of the payload files, because a payload may wait for weeks before anything reads it.
    pub fn scrub(&self, tables: Tables, round: u64) -> io::Result<()> {
        let Some(
            checkpoint @ SnapshotHandle {
                content: Content::Checkpoint { .. },
                ..
            },
        ) = &self.snapshot
        else {
            return Ok(());
        };
        let in_files = tables
            .payloads()
            .take_while(|it| self.snapshot_of(it.seq).is_some());
        let due = Vec::from_iter(
            in_files.filter(|it| it.seq / SCRUB_RUN_TASKS % SCRUB_ROUNDS == round % SCRUB_ROUNDS),
        );
        // A copy of the rows takes more memory the longer it is held.
        drop(tables);
        checkpoint.drop_cached_payloads()?;
        due.iter()
            .try_for_each(|payload| self.intact_payload(payload).map(|_| pace(payload.bytes)))
    }

    pub fn base(&self) -> Option<SnapshotHandle> {
        self.snapshot.clone()
    }

    fn snapshot_of(&self, seq: u64) -> Option<&SnapshotHandle> {
        let snapshot = self.snapshot.as_ref();
        snapshot.filter(|snapshot| seq <= snapshot.header.meta.last_seq)
    }

    fn in_spills<T>(
        &self,
        find: impl Fn(&Spill) -> io::Result<Option<T>>,
    ) -> io::Result<Option<T>> {
        let mut spills = self.spills.iter().flatten();
        spills.find_map(|spill| find(spill).transpose()).transpose()
    }

    /// Lets the next checkpoint use everything that was spilled so far.
    pub fn close_spilled_files(&self) {
        self.spills.iter().flatten().for_each(|it| it.close_file());
    }

    /// Removes the spills that nothing else uses.
    pub fn discard(self) -> io::Result<()> {
        let spills = self.spills.into_iter().flatten();
        spills
            .filter_map(Arc::into_inner)
            .try_for_each(Spill::remove)
    }

    pub fn newest_spill(&self) -> Option<Arc<Spill>> {
        self.spills[0].clone()
    }

    pub fn begin_spill(&mut self, spill: Arc<Spill>) {
        self.spills[0] = Some(spill);
    }
}
