//! Leases tasks to a worker. Log order decides who gets which task, so two claims never get the same one.

use std::cell::LazyCell;
use std::collections::BTreeSet;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::outcome::{Claimed, TaskRef};
use crate::data::State;
use crate::model::{
    AttemptStart, Feature, LeaseHolder, Name, NamespaceId, Phase, QueueId, RunningLease, Seq,
    TaskRow, TaskState, TaskView, Token, Turn, TurnRow, failure,
};
use limits::{BATCH_ITEMS_MAX, RESPONSE_BYTES_MAX, RESPONSE_ROW_BYTES};

/// Up to this size, a forecast from the queue's average task is good enough.
const ESTIMATED_BYTES_MAX: u64 = 256 << 10;

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Claim {
    pub namespace: Name,
    /// Tried in order.
    pub queues: Vec<Name>,
    pub max_tasks: u32,
    /// The first task is returned even if it is larger.
    pub max_bytes: u64,
    /// 0 uses each task's own lease duration.
    pub lease_ms: u64,
    /// A retry with the same id gets the same tasks while they are running.
    pub claim_id: String,
    pub worker: String,
}

#[derive(Default)]
struct ClaimPlan {
    lease: Vec<Seq>,
    expire: Vec<Seq>,
    defer: Vec<Seq>,
}

impl State {
    /// Takes tasks from the queues in the given order. A retry gets the tasks still running under its claim id, and no
    /// new ones.
    pub(crate) fn claim(&mut self, claim: &Claim) -> Vec<Claimed> {
        let Some(namespace) = self.index.namespace(&claim.namespace) else {
            return Vec::new();
        };
        let mut seqs = self.repeated(namespace, claim);
        if seqs.is_empty() {
            let plan = self.choose(namespace, claim);
            plan.expire.into_iter().for_each(|seq| self.expire(seq));
            plan.defer.into_iter().for_each(|seq| self.defer(seq));
            self.lease(&plan.lease, claim);
            seqs = plan.lease;
        }
        let claimed = seqs.into_iter().filter_map(|seq| self.claimed(seq, claim));
        claimed.collect()
    }

    fn repeated(&self, namespace: NamespaceId, claim: &Claim) -> Vec<Seq> {
        // A caller without access to a queue could reuse another caller's claim id.
        let named = LazyCell::new(|| {
            let queues = claim.queues.iter();
            BTreeSet::from_iter(queues.filter_map(|name| self.index.queue(namespace, name)))
        });
        let is_per_queue = self.feature_level().has(Feature::ClaimIdPerQueue);
        let is_named = |seq: &Seq| {
            let row = self.tables.tasks.get(*seq);
            !is_per_queue || row.is_some_and(|row| named.contains(&row.queue))
        };
        let held = self.index.claimed(namespace, &claim.claim_id);
        held.filter(is_named).collect()
    }

    /// About the size of the claim's response, if it were applied now.
    pub fn forecast_claim_bytes(&self, claim: &Claim) -> u64 {
        let Some(namespace) = self.index.namespace(&claim.namespace) else {
            return 0;
        };
        let queues = claim.queues.iter();
        let queues = queues.filter_map(|name| self.index.queue(namespace, name));
        let by_average = queues.map(|id| {
            let queue = &self.index.queues[id];
            let tasks = queue.unfinished().min(claim.max_tasks.into());
            tasks * (RESPONSE_ROW_BYTES as u64 + queue.unfinished_bytes / queue.unfinished().max(1))
        });
        let by_average = by_average.max().unwrap_or(0);
        if by_average <= ESTIMATED_BYTES_MAX {
            return by_average;
        }
        let mut seqs = self.repeated(namespace, claim);
        if seqs.is_empty() {
            seqs = self.choose(namespace, claim).lease;
        }
        let rows = seqs
            .into_iter()
            .filter_map(|seq| self.tables.tasks.get(seq));
        rows.map(|row| self.response_bytes(row, true)).sum()
    }

    fn lease(&mut self, seqs: &[Seq], claim: &Claim) {
        let holder = Arc::new(LeaseHolder {
            claim_id: claim.claim_id.as_str().into(),
            worker: claim.worker.as_str().into(),
        });
        let (now, token) = (self.now().lease_time_ms, self.new_token);
        let keeps_length = self.feature_level().has(Feature::ExtendByClaimLength);
        let start = self.feature_level().has(Feature::AttemptStarts).then(|| {
            Arc::new(AttemptStart {
                started_ms: self.now().wall_time_ms,
                worker: self.worker_names.get(&claim.worker),
            })
        });
        for (position, seq) in seqs.iter().enumerate() {
            let leased = self.update(*seq, |row| {
                let since_ms = row.available_since_ms();
                let lease_ms = match claim.lease_ms {
                    0 => row.lease_ms.into(),
                    requested => requested,
                };
                let deadline_ms = now.after(lease_ms).min(row.start_timeout(now));
                let mut running = RunningLease::new(deadline_ms, holder.clone(), position as u32);
                // Remember the duration, which is the default for later extends.
                if keeps_length && lease_ms != u64::from(row.lease_ms) {
                    running.granted_ms = u32::try_from(lease_ms).unwrap_or(u32::MAX);
                }
                let history = row.history_mut();
                history.token = token.0;
                history
                    .error
                    .take_if(|error| **error == *failure::NO_HANDLER);
                history.start.clone_from(&start);
                history.phase = Phase::Running(running);
                (
                    row.queue,
                    since_ms,
                    row.group().cloned(),
                    row.step().is_some(),
                )
            });
            if let Some((queue, since_ms, group, is_step)) = leased {
                if is_step {
                    self.make_earlier_steps_final(*seq);
                }
                let waited_ms = self.now().wall_time_ms.since(since_ms);
                let times = self.index.queues[queue].times.get_or_insert_default();
                times.waits.record(waited_ms);
                self.count_start(queue, *seq);
                if let Some(group) = group {
                    let turn = Turn {
                        revision: self.revision(),
                        position: position as u32 + 1,
                    };
                    self.set_turn(TurnRow { queue, group, turn });
                }
            }
        }
    }

    fn choose(&self, namespace: NamespaceId, claim: &Claim) -> ClaimPlan {
        let max_tasks = (claim.max_tasks.max(1) as usize).min(BATCH_ITEMS_MAX);
        let max_tasks = (max_tasks as u64).min(self.lease_capacity(namespace)) as usize;
        let (mut bytes, mut response_bytes) = (0, 0);
        let (mut plan, mut suspects) = (ClaimPlan::default(), 0);
        let mut seen: Vec<QueueId> = Vec::new();
        for name in &claim.queues {
            let Some(queue) = self.index.queue(namespace, name) else {
                continue;
            };
            if seen.contains(&queue) {
                continue;
            }
            seen.push(queue);
            let start_capacity = self.start_capacity(queue).min(BATCH_ITEMS_MAX as u64);
            // A task that was claimed, cancelled and retried within this entry would get the same token twice.
            let dispatch_order =
                self.index.queues[queue].dispatch_order(&self.tables.tasks, self.new_token.0);
            for row in dispatch_order.take(start_capacity as usize) {
                if plan.lease.len() == max_tasks || plan.defer.len() == BATCH_ITEMS_MAX {
                    return plan;
                }
                if self.is_expired(row) {
                    plan.expire.push(row.seq);
                    continue;
                }
                if row.is_suspect() {
                    suspects += 1;
                    if suspects > self.suspect_capacity(namespace, &claim.worker) {
                        plan.defer.push(row.seq);
                        continue;
                    }
                }
                bytes += u64::from(row.payload_bytes);
                response_bytes += self.response_bytes(row, true);
                let over = bytes > claim.max_bytes || response_bytes > RESPONSE_BYTES_MAX as u64;
                if over && !plan.lease.is_empty() {
                    return plan;
                }
                plan.lease.push(row.seq);
            }
        }
        plan
    }

    fn claimed(&self, seq: Seq, claim: &Claim) -> Option<Claimed> {
        let row: &TaskRow = self.tables.tasks.get(seq)?;
        let history = row.history();
        let running = history.phase.running().filter(|it| !it.is_stopping)?;
        // Return the remaining time, because a retried claim counts from its own request.
        let lease_ms = running.deadline_ms.since(self.now().lease_time_ms);
        Some(Claimed {
            task: TaskRef {
                seq,
                namespace: claim.namespace.clone(),
                id: row.id.clone(),
            },
            token: Token(history.token),
            lease_ms,
        })
    }

    /// Returns a claimed task, unless a later command has ended its lease.
    pub fn view_claimed(&self, claimed: &Claimed) -> Option<Claimed<TaskView>> {
        let row = self.tables.tasks.get(claimed.task.seq)?;
        let is_held = row.state() == TaskState::Running && row.history().token == claimed.token.0;
        (is_held && !row.is_stopping()).then(|| claimed.clone().with(|_| self.view(row, false)))
    }
}
