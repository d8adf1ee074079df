//! Places a cron schedule's local times on the time line, for task schedules and backup schedules alike.
//!
//! Each local time fires once: a skipped time right after the change, and a repeated time on its first occurrence. With
//! `*` or a step in the hour field, the schedule follows the wall clock instead: skipped times do not fire, and repeated
//! times fire twice.

use jiff::civil::DateTime;
use jiff::tz::{AmbiguousOffset, Offset, TimeZone};
use jiff::{Timestamp, ToSpan};

/// Ends the search, after decades, for a schedule whose times are all skipped by daylight saving.
const CLOCK_CHANGES_MAX: usize = 64;

/// Returns the first tick after `after`. `next_in_utc` does the same for the schedule as if its zone were UTC.
pub fn next_tick(
    hour_field: &str,
    zone: &TimeZone,
    after: Timestamp,
    next_in_utc: impl Fn(Timestamp) -> Option<Timestamp>,
) -> Option<Timestamp> {
    let next_local = |after: DateTime| {
        let next = next_in_utc(Offset::UTC.to_timestamp(after).ok()?)?;
        Some(Offset::UTC.to_datetime(next))
    };
    match hour_field.contains(['*', '/']) {
        true => by_wall_clock(zone, after, next_local),
        false => once_each(zone, after, next_local),
    }
}

fn once_each(
    zone: &TimeZone,
    after: Timestamp,
    next_local: impl Fn(DateTime) -> Option<DateTime>,
) -> Option<Timestamp> {
    let mut local = zone.to_datetime(after);
    loop {
        local = next_local(local)?;
        let moments = zone.to_ambiguous_timestamp(local);
        let mut moment = moments.earlier().ok()?;
        if let AmbiguousOffset::Gap { .. } = moments.offset() {
            // The earlier instant precedes the change that skips this local time.
            moment = zone.following(moment).next()?.timestamp();
        }
        if moment > after {
            return Some(moment);
        }
    }
}

fn by_wall_clock(
    zone: &TimeZone,
    after: Timestamp,
    next_local: impl Fn(DateTime) -> Option<DateTime>,
) -> Option<Timestamp> {
    let mut changes = zone.following(after);
    let mut offset = zone.to_offset(after);
    let mut local = offset.to_datetime(after);
    for _ in 0..CLOCK_CHANGES_MAX {
        let moment = offset.to_timestamp(next_local(local)?).ok()?;
        match changes.next() {
            Some(change) if change.timestamp() <= moment => {
                offset = change.offset();
                // The local time right after the change can match too.
                local = offset.to_datetime(change.timestamp()) - 1.second();
            }
            _ => return Some(moment),
        }
    }
    None
}
