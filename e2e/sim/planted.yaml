# Bugs that the simulator must find. `cargo verify planted` makes these edits in a copy of the workspace. `BUG` becomes
# a condition that holds while the bug is selected, so one build serves all of them. `violates` names the invariant
# whose check must find it. `seed` found it last time, and is tried first. If the check reports another, record that.
- name: ack-before-sync
  seed: 2
  edits:
    - file: node/storage/src/log/writer.rs
      find: let frame_bytes = bytes.len();
      replace: |
        let frame_bytes = bytes.len();
        let early = if BUG { self.segments.sync(Step::FrameSync, generation) } else { Ok(()) };
        early.map_err(|e| ("log fsync", e))?;
    - file: node/storage/src/log/writer.rs
      find: let synced = self.segments.sync(Step::FrameSync, generation);
      replace: let synced = if BUG { Ok(()) } else { self.segments.sync(Step::FrameSync, generation) };
- name: snapshot-rename-not-synced
  seed: 10
  edits:
    - file: node/storage/src/snapshot.rs
      find: sync_directory(Step::PublishSync, &self.dir)?;
      replace: if !BUG { sync_directory(Step::PublishSync, &self.dir)?; }
- name: read-without-quorum
  seed: 159
  edits:
    - file: node/service/src/leader/mod.rs
      find: let confirmed = Box::pin(self.consensus.confirm_leadership());
      replace: if BUG { return Ok(()); } let confirmed = Box::pin(self.consensus.confirm_leadership());
- name: clearance-not-checked-again
  seed: 146
  edits:
    - file: node/service/src/leader/mod.rs
      find: match self.gate.has_lost_clearance() {
      replace: match !BUG && self.gate.has_lost_clearance() {
- name: cancelled-claim-releases-tasks
  seed: 82
  edits:
    - file: node/service/src/claims/grant.rs
      find: if !tasks.is_empty() && !self.call.is_repeat {
      replace: |
        if BUG && !tasks.is_empty() {
            release(&self.call.calls.proposer, &tasks);
        } else if !tasks.is_empty() && !self.call.is_repeat {
- name: drain-after-failover
  seed: 199
  edits:
    - file: node/member/src/takeover/successor.rs
      find: is_awaited.unwrap_or(false) &&
      replace: (BUG || is_awaited.unwrap_or(false)) &&
- name: slow-bucket-hides-successor
  seed: 34
  edits:
    - file: node/member/src/takeover/successor.rs
      find: match find(archive, last).await? {
      replace: |
        let limit = Duration::from_secs(if BUG { 5 } else { 3_600 });
        match timeout(limit, find(archive, last)).await.map_err(std::io::Error::other)?? {
- name: clearance-survives-suspend
  seed: 146
  edits:
    - file: node/service/src/gate/clearance.rs
      find: pub fn now() -> Moment {
      replace: |
        pub fn now() -> Moment {
            static ORIGIN: std::sync::OnceLock<tokio::time::Instant> = std::sync::OnceLock::new();
            if BUG {
                let origin = ORIGIN.get_or_init(|| tokio::time::Instant::now() - Duration::from_hours(1));
                return Moment { since_boot: origin.elapsed(), since_epoch: Duration::ZERO };
            }
- name: late-claim-revokes-lease
  seed: 82
  edits:
    - file: node/service/src/claims.rs
      find: waiter.call.is_repeat = held;
      replace: waiter.call.is_repeat = held && !BUG;
- name: full-log-holds-writes-without-quorum
  seed: 127
  edits:
    # A second after the proposer, the router would reject the writes too.
    - file: node/service/src/router.rs
      find: self.consensus.liveness().is_leaderless() &&
      replace: self.consensus.liveness().is_leaderless() && !(self.consensus.role().is_leader() && BUG) &&
    - file: node/service/src/router.rs
      find: cannot_lead() =>
      replace: cannot_lead(), if !BUG =>
    - file: node/service/src/proposer.rs
      find: if !leads || consensus.has_lost_quorum(QUORUM_TIMEOUT) {
      replace: |
        if BUG && !leads { break; }
        if !leads || (!BUG && consensus.has_lost_quorum(QUORUM_TIMEOUT)) {
- name: payload-file-not-synced
  violates: NoCrash
  seed: 10
  edits:
    - file: node/storage/src/snapshot/payload_files.rs
      find: file.sync(Step::PayloadsSync)?;
      replace: if !BUG { file.sync(Step::PayloadsSync)?; }

- name: replay-stops-early
  seed: 7
  edits:
    - file: node/backup/src/log/replay.rs
      find: reached.segments += 1;
      replace: |
        if BUG && reached.segments == 3 { break; }
        reached.segments += 1;

- name: voter-removed-without-quorum
  seed: 173
  edits:
    - file: operator/src/world/quorum.rs
      find: (alive < needed).then_some((alive, needed))
      replace: (alive < needed && !BUG).then_some((alive, needed))

- name: stop-ships-nothing
  seed: 29
  edits:
    - file: node/member/src/shipping/mod.rs
      find: let at_stop = lock(&self.at_stop).take().or_else(of_job);
      replace: let at_stop = lock(&self.at_stop).take().or_else(of_job).filter(|_| !BUG);

- name: old-volumes-adopted
  seed: 31
  edits:
    - file: operator/src/plan/init/start/decision.rs
      find: match newer.is_empty() {
      replace: match newer.is_empty() || BUG {

- name: resent-add-applied-again
  violates: Counters
  seed: 3
  edits:
    - file: node/state/src/commands/transaction/execute.rs
      find: if !is_stored {
      replace: if !is_stored || BUG && matches!(write.effects[..], [Effect::Add(_)]) {

- name: blocked-transaction-partly-applied
  violates: Atomicity
  seed: 3
  edits:
    - file: node/state/src/commands/transaction/execute.rs
      find: Err(EffectError::Blocked(key)) => _ = blocked.insert(key),
      replace: |
        Err(EffectError::Blocked(_)) if BUG && index > 0 => plans.push(PlannedEffect::Nothing),
        Err(EffectError::Blocked(key)) => _ = blocked.insert(key),

- name: stale-lock-token-accepted
  violates: Locks
  seed: 15
  edits:
    - file: node/state/src/commands/transaction/context.rs
      find: lease.token == token.0
      replace: lease.token == token.0 || BUG

- name: watch-skips-deletes
  violates: Watches
  seed: 7
  edits:
    - file: node/state/src/query/records.rs
      find: (row.removed || row.is_live(&self.tables.meta))
      replace: (if row.removed { !BUG } else { row.is_live(&self.tables.meta) })

- name: set-postpones-tick
  violates: Schedules
  seed: 117
  edits:
    - file: node/state/src/commands/schedules.rs
      find: "&& has_same_ticks(before, &row)"
      replace: "&& has_same_ticks(before, &row) && !BUG"

- name: schedules-stop-after-failover
  violates: Liveness
  seed: 182
  edits:
    - file: node/service/src/leader/schedules.rs
      find: let wait_ms = due_ms.map(
      replace: let wait_ms = due_ms.filter(|_| !(BUG && now.term > 1)).map(

- name: running-task-frees-unique-key
  violates: UniqueTasks
  seed: 13
  edits:
    - file: node/state/src/data/unique_keys.rs
      find: (unique.running.then(
      replace: ((unique.running && !BUG).then(

- name: parts-deleted-before-manifest
  violates: WholeBackups
  seed: 54
  edits:
    - file: node/backup/src/delete.rs
      find: archive.bucket.delete(&archive.manifest(name)).await?;
      replace: if !BUG { archive.bucket.delete(&archive.manifest(name)).await?; }

- name: log-pruned-to-newest-backup
  violates: Retention
  seed: 133
  edits:
    - file: node/backup/src/delete.rs
      find: oldest = oldest.min(manifest.log_id.index),
      replace: oldest = if BUG { manifest.log_id.index } else { oldest.min(manifest.log_id.index) },

- name: restore-window-ahead-of-log
  violates: RestoreWindow
  seed: 133
  edits:
    - file: operator/src/status/backups.rs
      find: last.index <= shipped_index
      replace: last.index <= shipped_index || BUG

- name: rollout-does-not-wait
  violates: Quorum
  seed: 54
  edits:
    - file: operator/src/plan/rollout/mod.rs
      find: (!by.is_empty()).then_some(by)
      replace: (!by.is_empty() && !BUG).then_some(by)
    - file: operator/src/world/quorum.rs
      find: others.all(is_up)
      replace: (others.all(is_up) || BUG)

- name: budget-allows-two-evictions
  violates: DisruptionBudget
  seed: 3
  edits:
    - file: operator/src/plan/budget.rs
      find: voters.len().saturating_sub(1)
      replace: voters.len().saturating_sub(1 + usize::from(BUG))
- name: snapshots-carry-every-payload
  violates: CatchUp
  seed: 24
  edits:
    - file: node/storage/src/snapshot/delta.rs
      find: self.header.meta.feature_level.has(Feature::Checkpoints)
      replace: self.header.meta.feature_level.has(Feature::Checkpoints) && !BUG
- name: lag-counted-in-entries
  violates: Lag
  seed: 16
  edits:
    - file: node/member/src/replication/follower.rs
      find: "!self.is_stalled"
      replace: BUG && self.matched + 1_000 >= commits.last() || !self.is_stalled
- name: resize-counts-before-it-is-done
  violates: Autoscaling
  seed: 43
  edits:
    - file: operator/src/plan/maintenance/resize.rs
      find: pod.resize == Resize::Done
      replace: BUG || pod.resize == Resize::Done
- name: stalled-leader-stays
  violates: Failover
  seed: 12
  edits:
    - file: node/app/src/background/stalled_leader.rs
      find: if !successors.is_empty() &&
      replace: if !BUG && !successors.is_empty() &&
- name: hung-store-stays-ready
  violates: Readiness
  seed: 113
  edits:
    - file: operator/src/status/conditions.rs
      find: if let Some(stall) = view.plan.health.commit_stall {
      replace: if let Some(stall) = view.plan.health.commit_stall.filter(|_| !BUG) {
- name: idle-disk-not-probed
  violates: HungDisk
  seed: 17
  edits:
    - file: node/app/src/background/disk_watchdog.rs
      find: if !watchdog.is_probe_due() {
      replace: if BUG || !watchdog.is_probe_due() {
- name: budget-ignores-hung-disk
  violates: DisruptionBudget
  seed: 17
  edits:
    - file: operator/src/plan/budget.rs
      find: .is_healthy() ||
      replace: .is_healthy() && !BUG ||
- name: recovered-disk-blocks-handover
  violates: Handover
  seed: 9
  edits:
    - file: node/app/src/background/stalled_leader.rs
      find: DiskReport::Fast => Some(Choice::First),
      replace: |
        DiskReport::Recovered if BUG => None,
        DiskReport::Fast => Some(Choice::First),
- name: outage-replaces-a-member
  violates: HeldReplacement
  seed: 33
  edits:
    - file: operator/src/plan/health.rs
      find: Fault::None => Verdict::NotLost,
      replace: |
        Fault::None => Verdict::NotLost,
        Fault::Down | Fault::Sick if BUG => Verdict::Lost,
    - file: operator/src/plan/health.rs
      find: self.commit_stall.is_none()
      replace: BUG || self.commit_stall.is_none()
- name: cancelled-replacement-counts
  violates: Replacement
  seed: 105
  edits:
    - file: operator/src/plan/replace/mod.rs
      find: if *step == JoinStep::Reserve
      replace: if !BUG && *step == JoinStep::Reserve
- name: pause-restarts-loss-timer
  violates: Replacement
  seed: 73
  edits:
    - file: operator/src/plan/loss.rs
      find: Verdict::NotLost => None,
      replace: |
        Verdict::NotLost => None,
        Verdict::Unconfirmed if BUG => None,
- name: slow-learner-discarded
  violates: NewMember
  seed: 41
  edits:
    - file: operator/src/plan/health.rs
      find: if is_advancing =>
      replace: if is_advancing && !BUG =>
- name: drain-waits-for-hourly-limit
  violates: Drains
  seed: 57
  edits:
    - file: operator/src/plan/replace/mod.rs
      find: "&& is_cordoned"
      replace: "&& is_cordoned && !BUG"
- name: zones-stay-skewed
  violates: Zones
  seed: 49
  edits:
    - file: operator/src/plan/replace/spread.rs
      find: "|| in_skewed_zone(draft, leader)"
      replace: "|| in_skewed_zone(draft, leader).filter(|_| !BUG)"
- name: small-lag-throttles
  violates: Throttle
  seed: 65
  edits:
    - file: node/member/src/replication/follower.rs
      find: behind.may_throttle = behind
      replace: behind.may_throttle = BUG || behind
- name: ready-before-first-backup
  seed: 27
  edits:
    - file: operator/src/plan/restore/recovery.rs
      find: "awaits_backup: true,"
      replace: "awaits_backup: !BUG,"
- name: cleanup-hides-a-failure
  violates: Workflows
  seed: 3
  edits:
    - file: node/state/src/data/workflows.rs
      find: if step.when == When::Cleanup {
      replace: if step.when == When::Cleanup && !BUG {
- name: cancel-does-not-wait-for-the-worker
  violates: Workflows
  seed: 3
  edits:
    - file: node/state/src/model/task/step.rs
      find: (Phase::Running(lease), ..) =>
      replace: (Phase::Running(lease), ..) if !BUG =>
- name: no-leader-after-proposal
  violates: Rejection
  seed: 14
  edits:
    - file: node/service/src/router.rs
      find: Some(reason) => Error::OutcomeUnknown { reason },
      replace: |
        Some(_) if BUG => no_leader(),
        Some(reason) => Error::OutcomeUnknown { reason },
- name: client-forgets-unknown-outcome
  violates: Rejection
  seed: 14
  edits:
    - file: node/clients/rust/src/error.rs
      find: if !self.is_inconclusive() {
      replace: if BUG || !self.is_inconclusive() {
- name: client-outlasts-deadline
  violates: Deadline
  seed: 14
  edits:
    - file: node/clients/rust/src/client.rs
      find: let deadline = deadline.min(DEADLINE_MAX);
      replace: let deadline = deadline.min(DEADLINE_MAX) * if BUG { 2 } else { 1 };
- name: backoff-does-not-grow
  violates: EarlyTimer
  seed: 46
  edits:
    - file: node/state/src/model/queue_settings.rs
      find: .saturating_mul(1 << doublings)
      replace: .saturating_mul(if BUG { 1 } else { 1 << doublings })
- name: leases-expire-without-quorum
  violates: EarlyTimer
  seed: 46
  edits:
    - file: node/service/src/clock.rs
      find: if !self.is_isolated {
      replace: if BUG || !self.is_isolated {
- name: clock-jump-trusted
  violates: EarlyTimer
  seed: 46
  edits:
    - file: node/service/src/clock.rs
      find: let trusted = if ahead > JUMP_MAX {
      replace: let trusted = if !BUG && ahead > JUMP_MAX {
- name: request-id-forgotten-early
  violates: EarlyTimer
  seed: 46
  edits:
    - file: node/state/src/data/recent_writes.rs
      find: row.lease_time_ms.after(WRITE_RETENTION_MS)
      replace: row.lease_time_ms.after(WRITE_RETENTION_MS / if BUG { 2 } else { 1 })
- name: idle-store-misses-delay
  violates: LateTimer
  seed: 46
  edits:
    - file: node/state/src/commands/timers.rs
      find: index.due.first().map(|(at, _)| *at),
      replace: index.due.first().map(|(at, _)| *at).filter(|_| !BUG),
- name: extend-outlasts-timeout
  violates: LateTimer
  seed: 46
  edits:
    - file: node/state/src/commands/settle.rs
      find: now_ms.after(plan.lease_ms).min(row.run_until_ms());
      replace: if BUG { now_ms.after(plan.lease_ms) } else { now_ms.after(plan.lease_ms).min(row.run_until_ms()) };
- name: replacement-comes-early
  violates: ReplacementWait
  seed: 78
  edits:
    - file: operator/src/plan/due.rs
      find: duration::seconds(&self.cluster.spec.replacement.after)
      replace: duration::seconds(&self.cluster.spec.replacement.after).map(|it| if BUG { it * 3 / 4 } else { it })
- name: stalled-disk-replaced-early
  violates: ReplacementWait
  seed: 78
  edits:
    - file: operator/src/plan/due.rs
      find: after.max(STALLED_FOR_MIN)
      replace: if BUG { after } else { after.max(STALLED_FOR_MIN) }
- name: one-replacement-too-many
  violates: ReplacementLimit
  seed: 78
  edits:
    - file: operator/src/plan/replace/mod.rs
      find: progress.replacements.iter().nth_back(
      replace: progress.replacements.iter().nth_back(usize::from(BUG) +
- name: failover-unsets-ready
  violates: GracePeriod
  seed: 78
  edits:
    - file: operator/src/status/debounce.rs
      find: Self::Ready => Self::HeldUntil(now + GRACE_PERIOD),
      replace: |
        Self::Ready if BUG => Self::NotReady,
        Self::Ready => Self::HeldUntil(now + GRACE_PERIOD),
- name: recovery-offered-at-once
  violates: RecoveryOffer
  seed: 78
  edits:
    - file: operator/src/plan/recover/survivors.rs
      find: if offer.since.0 + OFFER_AFTER > draft.now {
      replace: if !BUG && offer.since.0 + OFFER_AFTER > draft.now {
- name: failover-does-not-wait
  violates: TakeoverWait
  seed: 5
  edits:
    - file: node/backup/src/standby/promotion.rs
      find: if facts.has_waited && facts.is_complete
      replace: if (BUG || facts.has_waited) && facts.is_complete
- name: recovery-does-not-wait
  violates: TakeoverWait
  seed: 29
  edits:
    - file: node/backup/src/standby/liveness.rs
      find: silent_polls > SILENT_POLLS
      replace: silent_polls > if BUG { 1 } else { SILENT_POLLS }
- name: checkpoint-not-synced
  violates: NoCrash
  seed: 10
  edits:
    - file: node/storage/src/snapshot.rs
      find: file.sync(Step::SnapshotSync)?;
      replace: if !BUG { file.sync(Step::SnapshotSync)?; }
- name: install-not-marked
  violates: NoCrash
  seed: 26
  edits:
    - file: node/storage/src/snapshot.rs
      find: rename(Step::MarkerRename, &arrived.marker, &marker)?;
      replace: if !BUG { rename(Step::MarkerRename, &arrived.marker, &marker)?; }
