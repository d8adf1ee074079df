//! The snapshot policy: when a snapshot is due, how much of the log may be purged, and the rate limit on creates.

use std::time::Duration;

use limits::FREE_BYTES_MIN;
use storage::log_store::LogDisk;

/// Above this log usage, entries are no longer retained for log shipping or followers.
const RETAIN_PERCENT_MAX: u64 = 70;
/// Less log than this never triggers a snapshot, however small the state is.
const LOG_BYTES_MIN: u64 = 256 << 20;
/// The minimum expected duration of a snapshot, which caps the create rate.
const SNAPSHOT_DURATION_MIN: Duration = Duration::from_millis(100);

pub fn due(bytes_since_snapshot: u64, state_bytes: u64, usable_bytes: u64) -> bool {
    let threshold = LOG_BYTES_MIN.max(2 * state_bytes).min(usable_bytes / 4);
    bytes_since_snapshot > threshold
}

/// Whether a new snapshot would free much disk space, because the retained ones and the space reserved for the next
/// were sized for a much larger state.
pub fn has_state_shrunk(snapshot_bytes: u64, now_bytes: u64) -> bool {
    snapshot_bytes > FREE_BYTES_MIN + 2 * now_bytes
}

/// Returns the index up to which the log may be purged. `kept` has the indexes of the valid snapshots, newest first.
/// `newest_half` returns the first index in the newest half of the log's budget. Entries after `retained_after` are
/// still needed for log shipping or by a follower. If they are purged anyway, the follower gets a snapshot, and log
/// shipping starts a new chain.
pub fn purge_index(
    kept: &[u64],
    disk: LogDisk,
    newest_half: impl Fn() -> u64,
    retained_after: u64,
) -> Option<u64> {
    let needed_behind = match disk.is_high() {
        true => *kept.first()?,
        false if disk.used_bytes >= disk.usable_bytes / 2 => *kept.get(1)?,
        false => return None,
    };
    let needed_behind = match can_retain(disk) {
        true => retained_after.min(needed_behind),
        false => needed_behind,
    };
    Some(newest_half().saturating_sub(1).min(needed_behind))
}

/// Whether the log has space to retain entries for log shipping and followers.
pub fn can_retain(disk: LogDisk) -> bool {
    disk.used_bytes * 100 < disk.usable_bytes * RETAIN_PERCENT_MAX
}

/// Returns how many bytes creates may still append. This includes what the next purge would free, unless the log is so
/// full that it must have been purged already.
pub fn left_for_creates(disk: LogDisk, bytes_since_snapshot: u64, creates_bytes_max: u64) -> u64 {
    // A purge frees only whole segments, so a partial one may remain.
    let segment_bytes = disk.budget_bytes - disk.usable_bytes;
    let needed = bytes_since_snapshot.max(disk.usable_bytes / 2) + segment_bytes;
    let taken = match disk.is_high() {
        true => disk.used_bytes,
        false => disk.used_bytes.min(needed),
    };
    creates_bytes_max.saturating_sub(taken)
}

/// Returns the bytes per second that the log can accept until the next snapshot completes. It has been due for `since`,
/// and the previous one took `took`.
pub fn create_rate(left_bytes: u64, since: Duration, took: Duration) -> u64 {
    let expected = (took * 5 / 4).saturating_sub(since);
    // A late snapshot may take longer still, so creates slow down over time but never stop.
    let expected = expected.max(since / 2).max(SNAPSHOT_DURATION_MIN);
    (left_bytes as f64 / expected.as_secs_f64()) as u64
}

#[cfg(test)]
mod tests {
    use super::*;

    const MIB: u64 = 1 << 20;

    #[test]
    fn a_snapshot_is_due_when_enough_log_has_accumulated() {
        let rows = [
            // Columns: log after the snapshot, state and usable log, in MiB; whether a snapshot is due.
            (0, 0, 4_096, false),
            (256, 0, 4_096, false),
            (257, 0, 4_096, true),
            // A large state raises the threshold to twice its size.
            (800, 400, 4_096, false),
            (801, 400, 4_096, true),
            // A small log lowers it to a quarter of the log, whatever the state.
            (14, 0, 56, false),
            (15, 0, 56, true),
            (15, 1_000, 56, true),
        ];
        for (retain_after, state, usable, expected) in rows {
            assert_eq!(
                due(retain_after * MIB, state * MIB, usable * MIB),
                expected,
                "{retain_after} MiB behind a state of {state} in {usable}"
            );
        }
    }

    #[test]
    fn a_shrunken_state_triggers_a_snapshot_when_disk_is_low() {
        let rows = [
            (64, 0, false),
            (65, 0, true),
            (500, 200, true),
            (464, 200, false),
        ];
        for (snapshot, now, expected) in rows {
            let found = has_state_shrunk(snapshot * MIB, now * MIB);
            assert_eq!(found, expected, "{snapshot} MiB, now {now}");
        }
    }

    #[test]
    fn creates_get_slower_the_later_a_snapshot_is() {
        let rows = [
            // Columns: seconds due, seconds the last snapshot took; MiB per second with 1,000 MiB left.
            (0, 0, 10_000),
            (0, 8, 100),
            (5, 8, 200),
            (8, 8, 250),
            (20, 8, 100),
            (200, 8, 10),
        ];
        for (since, took, expected) in rows {
            let [since, took] = [since, took].map(Duration::from_secs);
            let found = create_rate(1_000 * MIB, since, took);
            assert_eq!(found / MIB, expected, "{since:?} after {took:?}");
        }
    }

    #[test]
    fn creates_may_use_what_a_purge_can_free_until_the_log_is_nearly_full() {
        let rows = [
            // Columns, in MiB: used, log since the snapshot, left out of 90.
            (30, 30, 60),
            (70, 30, 30),
            (70, 65, 20),
            (79, 30, 30),
            (80, 30, 10),
            (95, 95, 0),
        ];
        for (used, retain_after, expected) in rows {
            let disk = LogDisk {
                budget_bytes: 110 * MIB,
                usable_bytes: 100 * MIB,
                used_bytes: used * MIB,
                filesystem_free_bytes: 0,
            };
            let left = left_for_creates(disk, retain_after * MIB, 90 * MIB);
            assert_eq!(left / MIB, expected, "{used} MiB, {retain_after} behind");
        }
    }

    #[test]
    fn purge_retains_half_the_log_and_what_snapshots_and_shipping_need() {
        const MAX: u64 = u64::MAX;
        let rows = [
            // Columns: snapshots, percent used, start of the newest half, retained after, purged up to.
            (&[][..], 10, 0, MAX, None),
            (&[][..], 95, 45, MAX, None),
            (&[90][..], 10, 0, MAX, None),
            (&[90][..], 60, 10, MAX, None),
            (&[90, 50][..], 49, 0, MAX, None),
            (&[90, 50][..], 50, 0, MAX, Some(0)),
            (&[90, 50][..], 60, 31, MAX, Some(30)),
            // An old snapshot, or lagging log shipping below 70%, retains more than the newest half.
            (&[90, 20][..], 60, 31, MAX, Some(20)),
            (&[90, 50][..], 60, 31, 25, Some(25)),
            (&[90, 50][..], 70, 41, 25, Some(40)),
            // In a nearly full log only the newest snapshot and the newest half count.
            (&[90][..], 80, 51, MAX, Some(50)),
            (&[40][..], 80, 51, MAX, Some(40)),
            (&[90, 20][..], 80, 51, 25, Some(50)),
        ];
        for (kept, percent, half, retained_after, expected) in rows {
            let disk = LogDisk {
                budget_bytes: 110 * MIB,
                usable_bytes: 100 * MIB,
                used_bytes: percent * MIB,
                filesystem_free_bytes: 0,
            };
            let up_to = purge_index(kept, disk, || half, retained_after);
            assert_eq!(up_to, expected, "{kept:?} at {percent} %, half from {half}");
        }
    }
}
