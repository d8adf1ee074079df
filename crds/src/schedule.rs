//! Backup schedules: a cron expression in a time zone.

use cronexpr::{Crontab, parse_crontab};
use jiff::civil::date;
use jiff::tz::TimeZone;
use jiff::{SignedDuration, Timestamp, Zoned};
use settings::daylight_saving;

pub mod patterns;

#[derive(Clone, Debug)]
pub struct Schedule {
    /// The schedule in local time, parsed as if the zone were UTC.
    table: Crontab,
    fields: String,
    zone: TimeZone,
}

/// Far enough ahead to include a 29 February.
const YEARS_AHEAD: i16 = 4;

/// The part of a schedule that is invalid.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ScheduleError {
    /// Not five valid cron fields, or a date that never occurs, such as 30 February.
    Fields,
    /// Not an IANA time zone.
    Zone,
}

impl Schedule {
    pub fn parse(fields: &str, zone: &str) -> Result<Self, ScheduleError> {
        let in_utc = parse_crontab(&format!("{fields} UTC"))
            .ok()
            .map(|table| Self {
                table,
                fields: fields.to_owned(),
                zone: TimeZone::UTC,
            });
        let occurs = |it: &Self| it.next_after(Timestamp::UNIX_EPOCH).is_some();
        let in_utc = in_utc.filter(occurs).ok_or(ScheduleError::Fields)?;
        let zone = TimeZone::get(zone).map_err(|_| ScheduleError::Zone)?;
        Ok(Self { zone, ..in_utc })
    }

    /// Returns the first run after `after`, or `None` if there is none within four years.
    pub fn next_after(&self, after: Timestamp) -> Option<Timestamp> {
        let hour = self.fields.split_whitespace().nth(1)?;
        daylight_saving::next_tick(hour, &self.zone, after, |after| self.next_in_utc(after))
    }

    fn next_in_utc(&self, after: Timestamp) -> Option<Timestamp> {
        let usual = self.table.find_next(after).ok();
        let usual = usual.map(|next| next.timestamp());
        let last = self.next_last_of_december(after);
        usual.into_iter().chain(last).min()
    }

    /// Works around `cronexpr`, which misses last days (`L`) in December.
    fn next_last_of_december(&self, after: Timestamp) -> Option<Timestamp> {
        let fields: Vec<&str> = self.fields.split_whitespace().collect();
        let [minute, hour, days, months, weekdays] = fields.as_slice() else {
            return None;
        };
        if !days
            .split(',')
            .chain(weekdays.split(','))
            .any(|day| day.ends_with('L'))
        {
            return None;
        }
        let zone = "UTC";
        let find = |table: String, year: i16| -> Option<Zoned> {
            let begins = date(year, 12, 1).at(0, 0, 0, 0).in_tz(zone).ok()?;
            let from = after.max(begins.timestamp() - SignedDuration::from_secs(1));
            let next = parse_crontab(&table).ok()?.find_next(from).ok()?;
            (next.year() == year && next.month() == 12).then_some(next)
        };
        let first = after.in_tz(zone).ok()?.year();
        (first..=first + YEARS_AHEAD).find_map(|year| {
            let weekday = |day: &str| match day.strip_suffix('L') {
                None => day.to_owned(),
                // The last such weekday is the fifth if there is one, else the fourth.
                Some(day) => match find(format!("59 23 * 12 {day}#5 {zone}"), year) {
                    Some(_) => format!("{day}#5"),
                    None => format!("{day}#4"),
                },
            };
            let days: Vec<&str> = days
                .split(',')
                .map(|day| if day == "L" { "31" } else { day })
                .collect();
            let weekdays: Vec<String> = weekdays.split(',').map(weekday).collect();
            let (days, weekdays) = (days.join(","), weekdays.join(","));
            let next = find(
                format!("{minute} {hour} {days} {months} {weekdays} {zone}"),
                year,
            )?;
            Some(next.timestamp())
        })
    }

    /// Returns the last run in `(since, now]`. Missed runs are coalesced into that one.
    pub fn last_between(&self, since: Timestamp, now: Timestamp) -> Option<Timestamp> {
        let mut window = SignedDuration::from_hours(1);
        // Search backwards in doubling windows, so that a long outage does not enumerate every missed run.
        loop {
            let from = now
                .checked_sub(window)
                .map_or(since, |from| from.max(since));
            let times = std::iter::successors(self.next_after(from), |time| self.next_after(*time));
            if let Some(last) = times.take_while(|time| *time <= now).last() {
                return Some(last);
            }
            if from == since {
                return None;
            }
            window = window.saturating_mul(2);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(text: &str) -> Timestamp {
        text.parse().unwrap()
    }

    #[test]
    fn requires_five_valid_fields_and_a_known_zone() {
        for (fields, zone, expected) in [
            ("0 3 * * *", "UTC", None),
            ("*/5 0-6 1,15 JAN-JUN mon", "Europe/Berlin", None),
            ("0 3 L * *", "America/New_York", None),
            ("0 3 29 2 *", "UTC", None),
            ("0 3 30 2 *", "UTC", Some(ScheduleError::Fields)),
            ("60 3 * * *", "UTC", Some(ScheduleError::Fields)),
            ("0 3 * *", "UTC", Some(ScheduleError::Fields)),
            ("0 3 * * * *", "UTC", Some(ScheduleError::Fields)),
            ("0 3 * * *", "Mars/Base", Some(ScheduleError::Zone)),
        ] {
            let rejected = Schedule::parse(fields, zone).err();
            assert_eq!(rejected, expected, "{fields} {zone}");
        }
    }

    #[test]
    fn finds_last_days_in_december() {
        for (fields, after, expected) in [
            ("0 3 L * *", "2026-11-30T03:00:00Z", "2026-12-31T03:00:00Z"),
            ("0 3 L * *", "2026-12-31T03:00:00Z", "2027-01-31T03:00:00Z"),
            ("0 3 L 12 *", "2026-12-31T03:00:00Z", "2027-12-31T03:00:00Z"),
            (
                "0 3 15,L * *",
                "2026-11-30T03:00:00Z",
                "2026-12-15T03:00:00Z",
            ),
            ("0 3 * * 1L", "2026-11-30T03:00:00Z", "2026-12-28T03:00:00Z"),
            (
                "0 3 * * THUL",
                "2026-12-01T03:00:00Z",
                "2026-12-31T03:00:00Z",
            ),
            (
                "0 3 L JAN-JUN *",
                "2026-07-01T00:00:00Z",
                "2027-01-31T03:00:00Z",
            ),
        ] {
            let next = Schedule::parse(fields, "UTC")
                .unwrap()
                .next_after(at(after));
            assert_eq!(next, Some(at(expected)), "{fields} after {after}");
        }
        let berlin = Schedule::parse("30 0 L * *", "Europe/Berlin").unwrap();
        let next = berlin.next_after(at("2026-12-30T23:29:00Z"));
        assert_eq!(next, Some(at("2026-12-30T23:30:00Z")));
    }

    #[test]
    fn missed_runs_coalesce_into_the_last() {
        let rows = [
            // The columns are: fields, zone, since, now, last.
            (
                "0 3 * * *",
                "UTC",
                "2026-03-01T03:00:00Z",
                "2026-03-02T02:59:59Z",
                None,
            ),
            (
                "0 3 * * *",
                "UTC",
                "2026-03-01T03:00:00Z",
                "2026-03-02T03:00:00Z",
                Some("2026-03-02T03:00:00Z"),
            ),
            (
                "0 3 * * *",
                "UTC",
                "2026-03-01T03:00:00Z",
                "2026-03-09T12:00:00Z",
                Some("2026-03-09T03:00:00Z"),
            ),
            (
                "* * * * *",
                "UTC",
                "2020-01-01T00:00:00Z",
                "2026-03-09T12:00:30Z",
                Some("2026-03-09T12:00:00Z"),
            ),
            (
                "0 0 1 1 *",
                "UTC",
                "2024-06-01T00:00:00Z",
                "2026-03-09T12:00:00Z",
                Some("2026-01-01T00:00:00Z"),
            ),
            // Summer time has begun, so three in the morning is an hour earlier in UTC.
            (
                "0 3 * * *",
                "Europe/Berlin",
                "2026-03-28T02:00:00Z",
                "2026-03-29T01:00:00Z",
                Some("2026-03-29T01:00:00Z"),
            ),
            // The clocks skip half past two on that day, so it runs right after the change.
            (
                "30 2 * * *",
                "Europe/Berlin",
                "2026-03-28T01:30:00Z",
                "2026-03-29T23:59:00Z",
                Some("2026-03-29T01:00:00Z"),
            ),
            // The clocks repeat it on that day, and it has run the first time.
            (
                "30 2 * * *",
                "Europe/Berlin",
                "2026-10-25T00:30:00Z",
                "2026-10-25T23:59:00Z",
                None,
            ),
            // The clock was set back.
            (
                "* * * * *",
                "UTC",
                "2026-03-09T12:00:00Z",
                "2026-03-09T11:00:00Z",
                None,
            ),
        ];
        for (fields, zone, since, now, expected) in rows {
            let schedule = Schedule::parse(fields, zone).unwrap();
            let last = schedule.last_between(at(since), at(now));
            assert_eq!(
                last,
                expected.map(at),
                "{fields} {zone} from {since} to {now}"
            );
        }
    }
}
