//! Evicts history when the store is above a budget: from the namespace that has most, and there from the queue that has
//! most and can spare its recent tasks. All tombstones together count as one namespace.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BinaryHeap};

use crate::data::State;
use crate::index::first_until;
use crate::model::charge::ERROR_BYTES_KEPT;
use crate::model::{Evicted, Feature, NamespaceId, QueueId, Resource, Seq, WallTime};
use crate::queue::QueueIndex;

/// A round scans all queues, so it frees this much more than it must.
const SLACK_BYTES_MAX: u64 = 1 << 20;
/// Limits how long a round blocks apply. The next command continues it.
const ROUND_ROWS_MAX: usize = 20_000;
const ELLIPSIS: &str = "…";

/// Largest first. Ties go to the lowest id, so that all members agree.
type Ranking<T> = BinaryHeap<(u64, Reverse<T>)>;
/// Likewise, but queues that have only recent tasks to lose go last.
type QueueRanking = BinaryHeap<(bool, u64, Reverse<QueueId>)>;

impl State {
    /// Runs after each command.
    #[inline]
    pub(crate) fn enforce_budgets(&mut self) {
        let totals = Resource::ALL.map(|resource| self.total_bytes(resource));
        let Some(row) = &mut self.tables.capacity else {
            return;
        };
        let spare_bytes = row
            .budgets
            .storage
            .bytes
            .saturating_sub(totals[Resource::Storage as usize]);
        let smaller_bytes = row.budgets.memory.bytes.min(row.budgets.storage.bytes);
        let slack_bytes = SLACK_BYTES_MAX.min(smaller_bytes / 64);
        let mut excess_bytes = 0;
        for (resource, total) in Resource::ALL.into_iter().zip(totals) {
            let (budget, inherited) = (
                row.budgets[resource].bytes,
                &mut row.inherited_bytes[resource],
            );
            *inherited = if total > budget {
                total.min(*inherited)
            } else {
                0
            };
            // Each round on an inherited size lowers it by the slack, so the store shrinks as fast as it is written.
            if total > budget.max(*inherited + slack_bytes) {
                excess_bytes = excess_bytes.max(total - budget.max(*inherited));
            }
        }
        // History always keeps a sixteenth, so that results stay readable while a full store drains.
        let (history_bytes, kept_bytes) = (self.index.accounts.total.history(), smaller_bytes / 16);
        if excess_bytes > 0 && history_bytes > kept_bytes + slack_bytes {
            let wanted_bytes = history_bytes.saturating_sub(excess_bytes + slack_bytes);
            self.evict_down_to(wanted_bytes.max(kept_bytes));
        }
        if self.index.kept_payloads.bytes > spare_bytes {
            self.evict_kept_payloads(spare_bytes);
        }
    }

    fn evict_kept_payloads(&mut self, bytes_max: u64) {
        for _ in 0..ROUND_ROWS_MAX {
            let kept = &self.index.kept_payloads;
            let Some(seq) = kept.next_to_evict().filter(|_| kept.bytes > bytes_max) else {
                return;
            };
            self.drop_payload(seq);
        }
    }

    fn evict_down_to(&mut self, history_bytes: u64) {
        let mut queues: BTreeMap<NamespaceId, QueueRanking> = BTreeMap::new();
        for (id, queue) in (0..).map(QueueId).zip(&self.index.queues) {
            if let Some(rank) = self.rank_queue(id) {
                queues.entry(queue.namespace).or_default().push(rank);
            }
        }
        let rank =
            |state: &State, owner| (state.index.accounts.get(owner).history(), Reverse(owner));
        let owners = queues.keys().copied().map(Some).chain([None]);
        let mut owners: Ranking<_> = owners.map(|owner| rank(self, owner)).collect();
        for _ in 0..ROUND_ROWS_MAX {
            let is_done = self.index.accounts.total.history() <= history_bytes;
            let Some((_, Reverse(owner))) = owners.pop().filter(|_| !is_done) else {
                return;
            };
            let evicted = match owner.and_then(|id| queues.get_mut(&id)) {
                Some(queues) => self.evict_from_first(queues),
                None => {
                    self.drop_oldest_tombstone();
                    Some(Evicted::Tombstones)
                }
            };
            if let Some(what) = evicted {
                self.count_eviction(owner, what);
                owners.push(rank(self, owner));
            }
        }
    }

    /// `None` if the queue has no history, or was removed with its last task.
    fn rank_queue(&self, id: QueueId) -> Option<(bool, u64, Reverse<QueueId>)> {
        let queue = self
            .index
            .queues
            .get(id.0 as usize)
            .filter(|it| it.history_bytes > 0)?;
        let has_errors = !queue.error_histories.is_empty() || !queue.long_errors.is_empty();
        let spares_recent = self.feature_level().has(Feature::EvictOldFirst)
            && (has_errors || self.has_old_task(queue));
        Some((spares_recent, queue.history_bytes, Reverse(id)))
    }

    fn has_old_task(&self, queue: &QueueIndex) -> bool {
        let minute_ago = self
            .wall_time_ms()
            .saturating_sub(self.limits.finished_age_ms_min);
        first_until(&queue.finished, WallTime(minute_ago)).is_some()
    }

    fn evict_from_first(&mut self, queues: &mut QueueRanking) -> Option<Evicted> {
        let (.., Reverse(id)) = queues.pop()?;
        let evicted = self.evict_from(id);
        queues.extend(self.rank_queue(id));
        evicted
    }

    /// Tasks that finished in the last minute go last, because a caller that lost a response retries and must find the
    /// result.
    fn evict_from(&mut self, id: QueueId) -> Option<Evicted> {
        let queue = &self.index.queues[id];
        if !self.has_old_task(queue) {
            let with_history = queue.error_histories.after(0).next();
            let with_long_error = queue.long_errors.after(0).next();
            if let Some(seq) = with_history {
                self.take_errors(seq);
                return Some(Evicted::Errors);
            }
            if let Some(seq) = with_long_error {
                self.truncate_error(seq);
                return Some(Evicted::Errors);
            }
        }
        let (_, oldest) = *queue.finished.first()?;
        self.delete(oldest);
        Some(Evicted::Tasks)
    }

    fn truncate_error(&mut self, seq: Seq) {
        self.update(seq, |row| {
            if let Some(error) = &mut row.history_mut().error {
                let end = error.floor_char_boundary(ERROR_BYTES_KEPT - ELLIPSIS.len());
                *error = [&error[..end], ELLIPSIS].concat().into();
            }
        });
    }
}
