//! Text output for schedules.

use std::time::Duration;

use jiff::Timestamp;
use jiff::tz::TimeZone;
use taskstore_api::v1;

use service::schedules::next_tick::time_zone;

/// Describes a schedule in one line, with the local time of its next tick.
pub fn line(schedule: &v1::Schedule) -> String {
    let ticks = match schedule.every_ms {
        0 => format!("{} {}", schedule.cron, schedule.time_zone),
        every_ms => format!("every {:?}", Duration::from_millis(every_ms)),
    };
    let next = match schedule.next_ms {
        _ if schedule.paused => "paused".to_owned(),
        0 => "no next tick".to_owned(),
        next_ms => format!("next {}", local(next_ms, &schedule.time_zone)),
    };
    let (name, queue) = (&schedule.name, &schedule.queue);
    format!("{name}  {}  to {queue}, {next}", ticks.trim_end())
}

/// Formats a time in this time zone, with its UTC offset.
fn local(ms: u64, zone: &str) -> String {
    let time = Timestamp::from_millisecond(ms as i64).unwrap_or_default();
    let zone = time_zone(zone).unwrap_or(TimeZone::UTC);
    format!("{:.0}", time.display_with_offset(zone.to_offset(time)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_schedule_is_one_line_with_the_local_time_of_its_next_tick() {
        let nightly = v1::Schedule {
            name: "nightly".into(),
            queue: "reports".into(),
            cron: "30 2 * * *".into(),
            time_zone: "Europe/Berlin".into(),
            next_ms: 1_782_865_800_000,
            ..Default::default()
        };
        assert_eq!(
            line(&nightly),
            "nightly  30 2 * * * Europe/Berlin  to reports, next 2026-07-01T02:30:00+02:00"
        );
        let often = v1::Schedule {
            cron: String::new(),
            time_zone: String::new(),
            every_ms: 90_000,
            paused: true,
            ..nightly
        };
        assert_eq!(line(&often), "nightly  every 90s  to reports, paused");
    }
}
