//! Timers: leases expire, attempts time out and delayed tasks become due. They run at the start of each entry, for at
//! most `tick_items_max` items of each kind.

use super::attempts::AfterExpiration;
use super::settle::{Settle, SettleAction, SettlePlan};
use crate::data::State;
use crate::index::first_until;
use crate::model::{Feature, LeaseTime, Seq, TaskRow, WallTime, failure};

/// The earliest time on each clock at which a timer fires.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Deadlines {
    pub lease_time_ms: Option<LeaseTime>,
    pub wall_time_ms: Option<WallTime>,
    pub schedule_ms: Option<WallTime>,
}

impl State {
    pub(crate) fn advance(&mut self, lease_time_ms: LeaseTime, wall_time_ms: WallTime) {
        let meta = &mut self.tables.meta;
        let wall_time_before = meta.wall_time_ms;
        meta.lease_time_ms = meta.lease_time_ms.max(lease_time_ms);
        if meta.feature_level.has(Feature::DelayClock) {
            meta.delay_time_ms.0 += wall_time_ms.since(meta.wall_time_ms);
            meta.wall_time_ms = wall_time_ms;
        } else {
            meta.wall_time_ms = meta.wall_time_ms.max(wall_time_ms);
        }
        self.index_expired_keys(wall_time_before);
        self.expire_leases();
        self.release_due();
        self.reopen_rate_limited();
        self.expire_group_starts();
        self.end_group_pauses();
        self.close_due_workflows();
        self.enforce_retention();
        self.expire_record_leases();
        self.expire_records();
        self.expire_recent_writes();
    }

    pub fn next_deadlines(&self) -> Deadlines {
        if self.is_sealed() {
            return Deadlines::default();
        }
        let meta = &self.tables.meta;
        let index = &self.index;
        let discarded_ms_max = self.limits.discarded_age_ms_max;
        let with_payload = index.ended_with_payload.first();
        let delays = index.delays.first().map(|(until, _)| *until);
        let rate_limited = index.rate_limited.first().map(|(at, _)| *at);
        let expirations = self.record_index.expirations.first();
        let moments = [
            index.due.first().map(|(at, _)| *at),
            self.next_expiration().map(|(at, _)| at),
            self.next_closing().map(|(at, _)| at),
            delays.map(|until| meta.wall_time_at(until)),
            rate_limited.map(|at| meta.wall_time_at(at)),
            index
                .group_windows
                .first()
                .map(|(at, ..)| meta.wall_time_at(*at)),
            index
                .group_pauses
                .first()
                .map(|(at, ..)| meta.wall_time_at(*at)),
            expirations.map(|row| meta.wall_time_at(row.end_ms)),
            index.retained_until.first().map(|(until, _)| *until),
            with_payload.map(|(ended, _)| ended.after(discarded_ms_max)),
            (!self.overfull.is_empty()).then_some(WallTime(0)),
        ];
        let leases = [
            index.leases.first().map(|(deadline, _)| *deadline),
            self.record_index.first_deadline_ms(),
            self.recent_writes_expire_at(),
            self.seals_at(),
        ];
        Deadlines {
            lease_time_ms: leases.into_iter().flatten().min(),
            wall_time_ms: moments.into_iter().flatten().min(),
            schedule_ms: self.next_schedule_ms(),
        }
    }

    pub(crate) fn expire_leases(&mut self) {
        let now = self.now().lease_time_ms;
        for _ in 0..self.limits.tick_items_max {
            let Some(seq) = first_until(&self.index.leases, now).filter(|_| self.may_move_steps())
            else {
                return;
            };
            self.abandon(seq);
            self.advance_workflows();
        }
    }

    fn abandon(&mut self, seq: Seq) {
        if self.row(seq).is_some_and(TaskRow::is_stopping) {
            return self.let_go(seq);
        }
        if self.time_out(seq) {
            return;
        }
        let now = self.now();
        let Some(next) = self
            .tables
            .tasks
            .get(seq)
            .map(|row| self.after_expiration(row))
        else {
            return;
        };
        let ended = self.update(seq, |row| {
            let history = row.history_mut();
            history.lease_expirations = history.lease_expirations.saturating_add(1);
            let error: Option<Box<str>>;
            (history.phase, error) = match next {
                AfterExpiration::TooMany(max) => {
                    let error = failure::too_many_expirations(now.level, max);
                    (now.discarded(), Some(error.into()))
                }
                AfterExpiration::TooLate => (now.discarded(), Some(failure::LEASE_EXPIRED.into())),
                AfterExpiration::Retry { wait_ms } => {
                    let is_recorded = now.level.has(Feature::ExpirationErrors);
                    let error = is_recorded.then(|| failure::LEASE_EXPIRED.into());
                    (now.retryable(wait_ms), error)
                }
            };
            let error_before = error.map(|error| history.error.replace(error.into()));
            (row.queue, error_before)
        });
        let Some((queue, error_before)) = ended else {
            return;
        };
        if let Some(error_before) = error_before {
            self.end_attempt(seq, error_before, true);
        }
        self.totals(queue, |totals| totals.abandoned += 1);
        self.stop_if_result_is_missing(seq);
    }

    /// Fails the attempt if it has exceeded its timeout, and returns whether it did.
    pub(crate) fn time_out(&mut self, seq: Seq) -> bool {
        if self
            .row(seq)
            .is_none_or(|row| row.run_until_ms() > self.now().lease_time_ms)
        {
            return false;
        }
        let fail = SettlePlan::New {
            seq,
            action: SettleAction::Fail {
                error: failure::TIMED_OUT.into(),
                retry_after_ms: None,
                discard: false,
            },
        };
        Settle::act(self, fail);
        true
    }

    pub(crate) fn release_due(&mut self) {
        let now = self.now();
        for _ in 0..self.limits.tick_items_max {
            let due = first_until(&self.index.due, now.wall_time_ms);
            let delayed = || first_until(&self.index.delays, now.delay_time_ms);
            let Some(seq) = due.or_else(delayed) else {
                return;
            };
            self.update(seq, |row| row.release(now));
        }
    }
}
