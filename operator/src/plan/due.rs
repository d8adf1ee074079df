//! Decides when a lost member is due for replacement.

use std::time::Duration;

use crds::cluster::OnDrain;
use crds::{MemberId, duration};
use jiff::Timestamp;

use super::draft::Draft;
use super::health::Disk;

/// A disk counts as stalled for 30 s after one slow call, which alone must not replace its member.
const STALLED_FOR_MIN: Duration = Duration::from_mins(1);

impl Draft<'_> {
    /// Whether a lost member is due for replacement. If it is not due yet, schedules a requeue.
    pub fn is_due_for_replacement(&mut self, member: MemberId) -> bool {
        let since = self.plan.health.member(member).lost_since();
        since.is_some_and(|since| self.is_due_at(self.due(member, since)))
    }

    /// Whether `onDrain: Replace` applies to the member.
    pub fn is_drained(&self, member: MemberId) -> bool {
        self.cluster.spec.replacement.on_drain == OnDrain::Replace
            && self.observed.is_unschedulable(member)
    }

    /// Returns when to replace a voter that has been lost since `since`.
    pub fn due(&self, member: MemberId, since: Timestamp) -> Timestamp {
        if self.is_drained(member) {
            return since;
        }
        let after = duration::seconds(&self.cluster.spec.replacement.after);
        let after = after.map(Duration::from_secs).map(|after| {
            match self.plan.health.member(member).disk {
                Disk::Fine => after,
                Disk::Stalled | Disk::Hung => after.max(STALLED_FOR_MIN),
            }
        });
        let due = after.and_then(|after| since.checked_add(after).ok());
        due.unwrap_or(Timestamp::MAX)
    }

    /// Schedules a requeue for when status must drop the timer of a loss that stays unconfirmed.
    pub fn wake_when_timer_expires(&mut self) {
        let ends = self
            .plan
            .health
            .members()
            .filter_map(|(_, it)| it.timer?.expires_at());
        if let Some(at) = ends.min() {
            self.wake_at(at);
        }
    }
}
