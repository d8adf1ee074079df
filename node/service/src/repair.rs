//! Repairs damaged payloads, and dead-letters the tasks whose payloads no member has.
//!
//! ```text
//! damaged ─▶ a peer's copy ─▶ the older checkpoint ─▶ the log ─▶ on the leader, if no member has it: dead-letter
//! ```
//!
//! A member that does not respond may have a copy, so no task is dead-lettered until it responds or is removed.

use std::collections::BTreeSet;
use std::io;
use std::sync::{Arc, Weak};
use std::time::Duration;

use bytes::Bytes;
use tokio::time::{Instant, timeout};

use crate::leader::Leader;
use crate::metrics::Metrics;
use crate::peer::query_member;
use crate::reader::Repairs;
use crate::request::{PayloadCopy, Request, Response};
use limits::{BATCH_ITEMS_MAX, PAYLOAD_BYTES_MAX};
use state::commands::{Command, Outcome};
use state::model::PayloadFacts;
use storage::log_store::LogStore;
use storage::shared_state::SharedState;

/// How often to look for damage that a backup or the scrub has found, and to ask peers again.
const INTERVAL: Duration = Duration::from_secs(1);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);

pub async fn copies(state: &SharedState, seqs: &[u64]) -> io::Result<Vec<PayloadCopy>> {
    let payloads = state.payloads_of(seqs.iter().copied()).await?;
    let copy = |(seq, payload): (&u64, Option<Bytes>)| match payload {
        Some(payload) => PayloadCopy::Intact(payload),
        None if state.is_beyond_repair(*seq) => PayloadCopy::Missing,
        None if state.read(|it| it.tables().payload(*seq).is_some()) => PayloadCopy::Searching,
        None => PayloadCopy::Missing,
    };
    Ok(seqs.iter().zip(payloads).map(copy).collect())
}

/// Runs on every member, until the service is dropped.
pub async fn run(
    member: Weak<Leader>,
    repairs: Arc<Repairs>,
    log: LogStore,
    metrics: Arc<Metrics>,
) {
    loop {
        let _ = timeout(INTERVAL, repairs.wanted.notified()).await;
        let Some(member) = member.upgrade() else {
            return;
        };
        if let Err(error) = member.repair(&log, &metrics).await {
            tracing::warn!(%error, "cannot repair damaged payloads; will retry");
        }
        repairs.attempted.notify_waiters();
    }
}

impl Leader {
    async fn repair(&self, log: &LogStore, metrics: &Metrics) -> io::Result<()> {
        let damaged = self.state.damaged_payloads().await?;
        metrics.gauges.damaged_payloads.set(damaged.len() as u64);
        let (mut repaired, mut nowhere) = (0, Vec::new());
        for batch in batches(&damaged) {
            let (copies, missing) = self.ask_peers(batch).await;
            repaired += self.state.repair(copies).await?;
            nowhere.extend(missing);
        }
        repaired += self.state.repair_locally(log, &damaged).await?;
        if repaired > 0 {
            tracing::warn!(
                payloads = repaired,
                "repaired damaged payloads; check the disk"
            );
            metrics.payloads_repaired.inc_by(repaired);
        }
        nowhere.retain(|seq| self.state.is_beyond_repair(*seq));
        if self.consensus.role().is_leader() {
            for seqs in nowhere.chunks(BATCH_ITEMS_MAX) {
                self.give_up(seqs, metrics).await;
            }
        }
        Ok(())
    }

    /// Returns the copies that peers have, and the payloads that all of them lack.
    async fn ask_peers(
        &self,
        damaged: &[PayloadFacts],
    ) -> (Vec<(PayloadFacts, Bytes)>, BTreeSet<u64>) {
        let (mut wanted, mut found) = (damaged.to_vec(), Vec::new());
        let mut missing = BTreeSet::from_iter(damaged.iter().map(|it| it.seq));
        for peer in self.consensus.others() {
            if wanted.is_empty() {
                break;
            }
            let request = Request::GetPayloads(wanted.iter().map(|it| it.seq).collect());
            let until = Instant::now() + REQUEST_TIMEOUT;
            let response = query_member(&self.consensus, &self.peers, peer, request, until).await;
            let mut copies = match response {
                Some(Response::Payloads(copies)) => copies.into_iter(),
                _ => Vec::new().into_iter(),
            };
            wanted.retain(|facts| {
                let copy = copies.next();
                if copy != Some(PayloadCopy::Missing) {
                    missing.remove(&facts.seq);
                }
                let Some(PayloadCopy::Intact(payload)) = copy else {
                    return true;
                };
                found.push((*facts, payload));
                false
            });
        }
        (found, missing)
    }

    async fn give_up(&self, seqs: &[u64], metrics: &Metrics) {
        let tasks = self
            .state
            .read(|state| Vec::from_iter(seqs.iter().filter_map(|seq| state.get_by_seq(*seq))));
        let lose = Command::LosePayloads(seqs.to_vec());
        if let Ok(Outcome::Done) = self.write(&lose, Instant::now() + REQUEST_TIMEOUT).await {
            metrics.payloads_lost.inc_by(tasks.len() as u64);
            for task in tasks.into_iter().map(|it| it.task) {
                let (namespace, queue, id) = (task.namespace, task.queue, task.id);
                tracing::error!(
                    namespace,
                    queue,
                    id,
                    "dead-lettered a task whose payload is damaged on every member"
                );
            }
        }
    }
}

/// Splits payloads so that each response has at most two of the largest size.
fn batches(payloads: &[PayloadFacts]) -> Vec<&[PayloadFacts]> {
    let (mut count, mut bytes) = (0, 0);
    let batches = payloads.split_inclusive(move |payload| {
        (count, bytes) = (count + 1, bytes + payload.bytes);
        let is_full = count == BATCH_ITEMS_MAX || bytes >= PAYLOAD_BYTES_MAX;
        if is_full {
            (count, bytes) = (0, 0);
        }
        is_full
    });
    batches.collect()
}
