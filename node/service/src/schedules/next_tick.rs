//! Computes a schedule's next tick from a cron expression and time zone, or from a fixed interval.

use std::sync::LazyLock;

use cronexpr::{Crontab, parse_crontab};
use jiff::Timestamp;
use jiff::tz::{TimeZone, TimeZoneDatabase};
use taskstore_proto::v1;

use limits::{NOT_BEFORE_AHEAD_MS_MAX, SCHEDULE_EVERY_MS_MIN};
use settings::daylight_saving;
use state::validate::{Invalid, REQUEST};

/// The bundled time zone database. System databases differ between images, and some are incomplete.
static ZONES: LazyLock<TimeZoneDatabase> = LazyLock::new(TimeZoneDatabase::bundled);

const FIELDS: [&str; 5] = [
    "a minute (0-59)",
    "an hour (0-23)",
    "a day of the month (1-31 or L)",
    "a month (1-12 or JAN-DEC)",
    "a day of the week (0-7 or SUN-SAT)",
];

fn invalid<T>(field: &str, constraint: impl Into<String>) -> Result<T, Invalid> {
    Err(REQUEST.invalid(field, constraint))
}

/// Looks up a time zone. An empty name means UTC.
pub fn time_zone(name: &str) -> Option<TimeZone> {
    match name {
        "" => Some(TimeZone::UTC),
        name => ZONES.get(name).ok(),
    }
}

/// Returns the first tick after `after_ms`. Intervals are counted from the tick `tick_ms`.
pub fn next_tick(schedule: &v1::Schedule, tick_ms: u64, after_ms: u64) -> Result<u64, Invalid> {
    let every_ms = schedule.every_ms;
    match (schedule.cron.is_empty(), every_ms) {
        (true, 0) => invalid("cron", "or every_ms is required"),
        (false, 0) => Cron::parse(&schedule.cron, &schedule.time_zone)?.next(after_ms),
        (false, _) => invalid("every_ms", "cannot be combined with cron"),
        _ if !schedule.time_zone.is_empty() => {
            invalid("time_zone", "cannot be combined with every_ms")
        }
        _ if !(SCHEDULE_EVERY_MS_MIN..=NOT_BEFORE_AHEAD_MS_MAX).contains(&every_ms) => {
            let (min, max) = (SCHEDULE_EVERY_MS_MIN, NOT_BEFORE_AHEAD_MS_MAX);
            invalid(
                "every_ms",
                format!("must be {min} to {max}, got {every_ms}"),
            )
        }
        _ => {
            let since_tick = after_ms as i64 - tick_ms as i64;
            Ok(after_ms + every_ms - since_tick.rem_euclid(every_ms as i64) as u64)
        }
    }
}

struct Cron {
    /// The schedule in local time, parsed as if the zone were UTC.
    fields: Crontab,
    zone: TimeZone,
    hour: String,
}

impl Cron {
    fn parse(cron: &str, zone: &str) -> Result<Cron, Invalid> {
        let mut fields: Vec<String> = cron.split_whitespace().map(str::to_owned).collect();
        let [_, hour, day, _, weekday] = &mut fields[..] else {
            let constraint = "must have five fields, such as 30 2 * * *: minute, hour, day of the month, month and day \
                         of the week";
            return invalid("cron", constraint);
        };
        if weekday.contains('L') {
            return invalid("cron", "must not have L in the day of the week");
        }
        // cronexpr does not find the last day of a December.
        let days = day.split(',');
        let days = days.map(|day| if day == "L" { "L,31" } else { day });
        let days = days.collect::<Vec<&str>>().join(",");
        *day = days;
        let hour = hour.clone();
        let Some(zone) = time_zone(zone) else {
            let constraint = "must be an IANA time zone, such as Europe/Berlin, got";
            return invalid("time_zone", format!("{constraint} {zone}"));
        };
        match parse_crontab(&format!("{} UTC", fields.join(" "))) {
            Ok(fields) => Ok(Cron { fields, zone, hour }),
            Err(_) => invalid("cron", describe_malformed(&fields)),
        }
    }

    fn next(&self, after_ms: u64) -> Result<u64, Invalid> {
        let after = Timestamp::from_millisecond(after_ms as i64).ok();
        let in_utc = |after: Timestamp| Some(self.fields.find_next(after).ok()?.timestamp());
        let next = after
            .and_then(|after| daylight_saving::next_tick(&self.hour, &self.zone, after, in_utc));
        match next {
            Some(next) => Ok(next.as_millisecond() as u64),
            None => invalid("cron", "matches no date within the next four years"),
        }
    }
}

fn describe_malformed(fields: &[String]) -> String {
    let is_malformed = |index: &usize| {
        let mut alone = ["*"; 5];
        alone[*index] = &fields[*index];
        parse_crontab(&format!("{} UTC", alone.join(" "))).is_err()
    };
    let index = (0..FIELDS.len()).find(is_malformed).unwrap_or_default();
    let (found, expected) = (&fields[index], FIELDS[index]);
    format!("has {found} where {expected}, a range, a step or a list is expected")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn cron(cron: &str, time_zone: &str) -> v1::Schedule {
        v1::Schedule {
            cron: cron.into(),
            time_zone: time_zone.into(),
            ..Default::default()
        }
    }

    fn ms(text: &str) -> u64 {
        let moment: Timestamp = text.parse().unwrap();
        moment.as_millisecond() as u64
    }

    /// Checks that the ticks after the first instant are exactly the remaining ones.
    fn check(schedule: &v1::Schedule, moments: &[&str]) {
        let mut tick = ms(moments[0]);
        for moment in &moments[1..] {
            tick = next_tick(schedule, tick, tick).unwrap();
            let found = Timestamp::from_millisecond(tick as i64).unwrap();
            assert_eq!(tick, ms(moment), "{schedule:?}: {found}, not {moment}");
        }
    }

    #[test]
    fn skipped_and_repeated_local_times_fire_once() {
        // Clocks are changed at 1:00 UTC in Europe, from 2:00 to 3:00 and from 3:00 to 2:00.
        let night = cron("30 2 * * *", "Europe/Berlin");
        check(
            &night,
            &[
                "2026-03-28T01:30Z",
                "2026-03-29T01:00Z",
                "2026-03-30T00:30Z",
            ],
        );
        check(
            &night,
            &[
                "2026-10-24T00:30Z",
                "2026-10-25T00:30Z",
                "2026-10-26T01:30Z",
            ],
        );
        // From 2:00 to 3:00 at 7:00 UTC, and from 2:00 to 1:00 at 6:00 UTC.
        let night = cron("30 1,2 * * *", "America/New_York");
        check(
            &night,
            &[
                "2026-03-07T07:30Z",
                "2026-03-08T06:30Z",
                "2026-03-08T07:00Z",
                "2026-03-09T05:30Z",
            ],
        );
        check(
            &night,
            &[
                "2026-10-31T06:30Z",
                "2026-11-01T05:30Z",
                "2026-11-01T07:30Z",
                "2026-11-02T06:30Z",
            ],
        );
        // All skipped times together fire once.
        let often = cron("*/20 2 * * *", "Europe/Berlin");
        check(
            &often,
            &[
                "2026-03-28T01:40Z",
                "2026-03-29T01:00Z",
                "2026-03-30T00:00Z",
            ],
        );
    }

    #[test]
    fn wildcard_and_step_hours_follow_the_wall_clock() {
        let hourly = ["0 * * * *", "0 */1 * * *", "0 0/1 * * *"];
        for zone in ["Europe/Berlin", "America/New_York", "UTC", ""] {
            for (day, fields) in hourly.iter().flat_map(|fields| {
                ["2026-03-08", "2026-03-29", "2026-10-25", "2026-11-01"].map(|day| (day, fields))
            }) {
                let hours = (0..10).map(|hour| format!("{day}T0{hour}:00Z"));
                let hours: Vec<String> = hours.collect();
                let hours: Vec<&str> = hours.iter().map(String::as_str).collect();
                check(&cron(fields, zone), &hours);
            }
        }
        let each_second = cron("0 */2 * * *", "Europe/Berlin");
        check(
            &each_second,
            &[
                "2026-03-28T23:00Z",
                "2026-03-29T02:00Z",
                "2026-03-29T04:00Z",
            ],
        );
        check(
            &each_second,
            &[
                "2026-10-24T22:00Z",
                "2026-10-25T00:00Z",
                "2026-10-25T01:00Z",
                "2026-10-25T03:00Z",
            ],
        );
        // Clocks go back by half an hour there, at 15:00 UTC.
        let elsewhere = cron("0 */2 * * *", "Australia/Lord_Howe");
        check(&elsewhere, &["2026-04-04T13:00Z", "2026-04-04T15:30Z"]);
    }

    #[test]
    fn rare_days_are_found() {
        let last = cron("0 0 L * *", "");
        check(
            &last,
            &[
                "2026-11-30T00:00Z",
                "2026-12-31T00:00Z",
                "2027-01-31T00:00Z",
                "2027-02-28T00:00Z",
            ],
        );
        let leap = cron("0 */6 29 2 *", "Europe/Berlin");
        check(&leap, &["2024-03-01T00:00Z", "2028-02-28T23:00Z"]);
    }

    #[test]
    fn intervals_keep_their_phase_and_skip_missed_ticks() {
        let often = v1::Schedule {
            every_ms: 5_000,
            ..Default::default()
        };
        for (tick_ms, after_ms, expected) in [
            (100_000, 100_000, 105_000),
            (100_000, 100_017, 105_000),
            (100_000, 104_999, 105_000),
            (100_000, 105_000, 110_000),
            (100_000, 999_001, 1_000_000),
            // The clock was set back.
            (100_000, 51_000, 55_000),
        ] {
            assert_eq!(next_tick(&often, tick_ms, after_ms), Ok(expected));
        }
    }

    #[test]
    fn an_invalid_schedule_names_the_invalid_field() {
        let every = |every_ms, fields: &str, time_zone| v1::Schedule {
            every_ms,
            ..cron(fields, time_zone)
        };
        for (schedule, field, words) in [
            (every(0, "", ""), "cron", "or every_ms is required"),
            (
                every(5_000, "* * * * *", ""),
                "every_ms",
                "combined with cron",
            ),
            (
                every(5_000, "", "UTC"),
                "time_zone",
                "combined with every_ms",
            ),
            (every(999, "", ""), "every_ms", "must be 1000 to "),
            (cron("@daily", ""), "cron", "five fields"),
            (cron("0 30 2 * * *", ""), "cron", "five fields"),
            (cron("60 2 * * *", ""), "cron", "has 60 where a minute"),
            (cron("30 2 * * 5L", ""), "cron", "L in the day of the week"),
            (cron("30 22-6 * * *", ""), "cron", "has 22-6 where an hour"),
            (cron("30 2 30 2 *", ""), "cron", "matches no date"),
            (cron("30 2 * * *", "Berlin"), "time_zone", "got Berlin"),
        ] {
            let wrong = next_tick(&schedule, 0, ms("2026-01-01T00:00Z")).unwrap_err();
            assert_eq!(wrong.field, field, "{wrong:?}");
            assert!(wrong.bound.contains(words), "{wrong:?}");
        }
    }
}
