//! The steps that repair this member's damaged payloads. The service decides when to take them.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::atomic::Ordering;

use bytes::Bytes;
use openraft::LogIdOptionExt;
use openraft::storage::RaftLogStorage;

use super::{SharedState, payloads_of};
use crate::background::blocking;
use crate::files::is_damage;
use crate::log::disk::Disk;
use crate::log_store::LogStore;
use crate::snapshot::{LocalCopy, SnapshotHandle};
use crate::tiers::Cold;
use limits::APPEND_BYTES_MAX;
use state::model::PayloadFacts;

impl SharedState {
    pub(super) fn base(&self) -> Option<SnapshotHandle> {
        self.shared.data().payloads.cold.base()
    }

    fn cold(&self) -> Cold {
        self.shared.data().payloads.cold.clone()
    }

    /// Whether a read has found this payload damaged, and it has not been repaired since.
    pub fn is_damaged(&self, seq: u64) -> bool {
        self.shared.data().payloads.cold.is_damaged(seq)
    }

    /// Whether the payload is damaged, and this member has searched for another copy in vain.
    pub fn is_beyond_repair(&self, seq: u64) -> bool {
        let local_copy = self
            .base()
            .and_then(|base| base.damage.lock().damaged.get(&seq).copied());
        local_copy == Some(LocalCopy::Missing)
    }

    /// Whether a checkpoint is due even if the state is unchanged.
    pub fn needs_checkpoint(&self) -> bool {
        self.shared.is_checkpoint_damaged.load(Ordering::Relaxed) || self.has_resolved_damage()
    }

    /// Whether all damage has been dealt with, but the newest checkpoint may still refer to it.
    pub(super) fn has_resolved_damage(&self) -> bool {
        self.base().is_some_and(|base| {
            let findings = base.damage.lock();
            findings.needs_checkpoint && findings.seqs().next().is_none()
        })
    }

    /// Verifies the files in which reads have found damage, and returns all damaged payloads that tasks still need.
    pub async fn damaged_payloads(&self) -> io::Result<Vec<PayloadFacts>> {
        Ok([
            self.damaged_in_snapshot().await?,
            self.damaged_in_spills().await?,
        ]
        .concat())
    }

    async fn damaged_in_spills(&self) -> io::Result<Vec<PayloadFacts>> {
        let (tables, tiers) = {
            let data = self.shared.data();
            if data.payloads.cold.spill_damage().is_empty() {
                return Ok(Vec::new());
            }
            (data.state.tables().clone(), data.payloads.clone())
        };
        blocking(move || {
            let cold = &tiers.cold;
            let mut suspects = cold.spill_damage().clone();
            let is_spilled =
                |it: &PayloadFacts| !cold.is_in_snapshot(it.seq) && tiers.fresh(it.seq).is_none();
            let mut damaged = Vec::new();
            for wanted in tables.payloads().filter(is_spilled) {
                if cold.intact_payload(&wanted)?.is_none() {
                    suspects.remove(&wanted.seq);
                    damaged.push(wanted);
                }
            }
            // The remaining suspects are intact, or no longer needed.
            cold.spill_damage().retain(|seq| !suspects.contains(seq));
            Ok(damaged)
        })
        .await
    }

    async fn damaged_in_snapshot(&self) -> io::Result<Vec<PayloadFacts>> {
        let Some(base) = self
            .base()
            .filter(|it| it.damage.lock().seqs().next().is_some())
        else {
            return Ok(Vec::new());
        };
        let tables = self.read(|state| state.tables().clone());
        blocking(move || {
            let suspects = base.damage.lock().suspects.clone();
            let files = BTreeSet::from_iter(suspects.iter().filter_map(|seq| base.file_of(*seq)));
            let is_suspect = |it: &PayloadFacts| {
                base.file_of(it.seq)
                    .is_some_and(|file| files.contains(&file))
            };
            let mut found = Vec::new();
            let payloads = (!files.is_empty()).then(|| tables.payloads());
            for wanted in payloads.into_iter().flatten().filter(is_suspect) {
                match base.payload(&wanted) {
                    Ok(Some(payload)) if wanted.check(&payload).is_ok() => {}
                    Err(error) if !is_damage(&error) => return Err(error),
                    _ => found.push(wanted.seq),
                }
            }
            let mut findings = base.damage.lock();
            for seq in found {
                findings.damaged.entry(seq).or_insert(LocalCopy::Unknown);
            }
            findings.suspects.retain(|seq| !suspects.contains(seq));
            findings
                .damaged
                .retain(|seq, _| tables.payload(*seq).is_some());
            Ok(Vec::from_iter(
                findings
                    .damaged
                    .keys()
                    .filter_map(|seq| tables.payload(*seq)),
            ))
        })
        .await
    }

    /// Writes back the copies that match their hashes, and returns their number.
    pub async fn repair(&self, copies: Vec<(PayloadFacts, Bytes)>) -> io::Result<u64> {
        if copies.is_empty() {
            return Ok(0);
        }
        let cold = self.cold();
        blocking(move || {
            let (in_snapshot, spilled): (Vec<_>, _) = copies
                .into_iter()
                .partition(|(it, _)| cold.is_in_snapshot(it.seq));
            let mut repaired = cold
                .base()
                .map_or(Ok(0), |base| repair(&base, in_snapshot))?;
            for (facts, payload) in spilled {
                repaired += u64::from(
                    facts.check(&payload).is_ok() && cold.repair_spilled(facts.seq, &payload)?,
                );
            }
            Ok(repaired)
        })
        .await
    }

    /// Repairs what the older checkpoint or the log still has, and returns how many. Each payload is searched for once.
    pub async fn repair_locally<D: Disk>(
        &self,
        log: &LogStore<D>,
        damaged: &[PayloadFacts],
    ) -> io::Result<u64> {
        let is_wanted =
            |it: &&PayloadFacts| self.is_damaged(it.seq) && !self.is_beyond_repair(it.seq);
        let (in_snapshot, spilled) = damaged
            .iter()
            .filter(is_wanted)
            .partition(|it| self.cold().is_in_snapshot(it.seq));
        Ok(
            self.repair_spills(log, spilled).await?
                + self.repair_snapshot(log, in_snapshot).await?,
        )
    }

    /// A spilled payload is never lost, because a start creates it again from the log. So the process exits if one cannot
    /// be copied, such as that of a scheduled task, which no entry contains.
    async fn repair_spills<D: Disk>(
        &self,
        log: &LogStore<D>,
        mut wanted: Vec<PayloadFacts>,
    ) -> io::Result<u64> {
        if wanted.is_empty() {
            return Ok(0);
        }
        let repaired = self.repair_from_log(log.clone(), wanted.clone()).await;
        let cold = {
            let data = self.shared.data();
            let cold = data.payloads.cold.clone();
            wanted.retain(|it| {
                !cold.is_in_snapshot(it.seq) && data.state.tables().payload(it.seq).is_some()
            });
            cold
        };
        let verify = move || wanted.iter().try_for_each(|it| cold.payload(it).map(drop));
        self.shared.read_payloads(verify).await?;
        repaired
    }

    async fn repair_snapshot<D: Disk>(
        &self,
        log: &LogStore<D>,
        wanted: Vec<PayloadFacts>,
    ) -> io::Result<u64> {
        let Some(base) = self.base().filter(|_| !wanted.is_empty()) else {
            return Ok(0);
        };
        let seqs = BTreeSet::from_iter(wanted.iter().map(|it| it.seq));
        let (older, newest, searched) = (self.snapshots().older(), base.clone(), seqs.clone());
        let from_older = blocking(move || {
            let mut repaired = 0;
            let take = |facts, payload| {
                repair(&newest, vec![(facts, payload)]).map(|count| repaired += count)
            };
            match older.map_or(Ok(()), |older| older.find_payloads(&searched, take)) {
                Err(error) if !is_damage(&error) => Err(error),
                _ => Ok(repaired),
            }
        });
        let repaired = from_older.await? + self.repair_from_log(log.clone(), wanted).await?;
        let mut findings = base.damage.lock();
        for seq in seqs {
            findings
                .damaged
                .entry(seq)
                .and_modify(|it| *it = LocalCopy::Missing);
        }
        Ok(repaired)
    }

    async fn repair_from_log<D: Disk>(
        &self,
        mut log: LogStore<D>,
        wanted: Vec<PayloadFacts>,
    ) -> io::Result<u64> {
        let mut by_hash: BTreeMap<[u8; 16], Vec<PayloadFacts>> = BTreeMap::new();
        for facts in wanted.into_iter().filter(|it| self.is_damaged(it.seq)) {
            by_hash.entry(facts.hash).or_default().push(facts);
        }
        let end = self.read_at(|_| ()).0.next_index();
        let (mut next, mut repaired) = (0, 0);
        while !by_hash.is_empty() {
            // The log may be purged meanwhile.
            next = next.max(log.get_log_state().await?.last_purged_log_id.next_index());
            if next >= end {
                break;
            }
            let entries = log.entries(next..end, APPEND_BYTES_MAX).await?;
            next = entries.last().map_or(next, |last| last.log_id.index) + 1;
            let mut copies = Vec::new();
            for entry in entries {
                for (hash, payload) in payloads_of(entry)? {
                    let tasks = by_hash.remove(&hash).into_iter().flatten();
                    copies.extend(tasks.map(|facts| (facts, payload.clone())));
                }
            }
            repaired += self.repair(copies).await?;
        }
        Ok(repaired)
    }
}

fn repair(base: &SnapshotHandle, mut copies: Vec<(PayloadFacts, Bytes)>) -> io::Result<u64> {
    copies.retain(|(facts, payload)| {
        base.damage.lock().damaged.contains_key(&facts.seq) && facts.check(payload).is_ok()
    });
    copies.sort_by_key(|(facts, _)| facts.seq);
    base.overwrite(&copies)?;
    let mut findings = base.damage.lock();
    for (facts, _) in &copies {
        findings.damaged.remove(&facts.seq);
    }
    Ok(copies.len() as u64)
}
