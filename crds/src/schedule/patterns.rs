//! Regular expressions for the CEL rules on schedules. They accept what `Schedule::parse` accepts, plus dates that
//! never occur. Rules refer to them as `$fields`, `$backwards` and `$zones`.

use std::collections::BTreeMap;

use jiff::tz::TimeZoneDatabase;

const MONTHS: [&str; 12] = [
    "jan", "feb", "mar", "apr", "may", "jun", "jul", "aug", "sep", "oct", "nov", "dec",
];
const DAYS: [&str; 7] = ["sun", "mon", "tue", "wed", "thu", "fri", "sat"];

/// Expands the placeholders in a rule. No pattern contains a quote or a backslash, which CEL would interpret.
pub fn expand_patterns(rule: &str) -> String {
    let mut rule = rule.to_owned();
    for name in ["$fields", "$backwards", "$zones"] {
        if rule.contains(name) {
            let pattern = match name {
                "$fields" => fields(),
                "$backwards" => backwards(),
                _ => zones(),
            };
            rule = rule.replace(name, &pattern);
        }
    }
    rule
}

/// Matches five cron fields, each within its range.
pub fn fields() -> String {
    let day = "0*([1-9]|[12][0-9]|3[01])";
    let month = "0*([1-9]|1[0-2])";
    let named_month = format!("({month}|(?i:{}))", MONTHS.join("|"));
    let weekday = format!("(0*[0-7]|(?i:{}))", DAYS.join("|"));
    let five = [
        field("0*[0-5]?[0-9]", "0*([1-9]|[1-5][0-9])", ""),
        field("0*(1?[0-9]|2[0-3])", "0*([1-9]|1[0-9]|2[0-3])", ""),
        field(day, day, &format!("|L|{day}W")),
        field(&named_month, month, ""),
        field(&weekday, "0*[1-7]", &format!("|{weekday}(L|#0*[1-5])")),
    ];
    let space = "[[:space:]]";
    format!("^{space}*{}{space}*$", five.join(&format!("{space}+")))
}

/// Matches one field: a list of values, ranges and steps. `more` adds forms specific to the field.
fn field(value: &str, step: &str, more: &str) -> String {
    let item = format!("(([*]|{value}(-{value})?)(/{step})?{more})");
    format!("{item}(,{item})*")
}

/// Matches a descending range, such as `22-6` or `FRI-MON`, which cron does not allow.
pub fn backwards() -> String {
    let mut numbers = vec!["[1-9][0-9]-0*[0-9]".to_owned()];
    for tens in 2..=5 {
        numbers.push(format!("{tens}[0-9]-0*[1-{}][0-9]", tens - 1));
    }
    for tens in ["", "1", "2", "3", "4", "5"] {
        for unit in 1..=9 {
            numbers.push(format!("{tens}{unit}-0*{tens}[0-{}]", unit - 1));
        }
    }
    let mut ranges = vec![format!("0*({})", numbers.join("|"))];
    for names in [&MONTHS[..], &DAYS[..]] {
        for (at, name) in names.iter().enumerate().skip(1) {
            ranges.push(format!("{name}-({})", names[..at].join("|")));
        }
    }
    let ranges = ranges.join("|");
    format!("(?i)(^|[,[:space:]])({ranges})([,/[:space:]]|$)")
}

/// Matches every name in the bundled time zone database.
pub fn zones() -> String {
    let mut areas = BTreeMap::<String, Vec<String>>::new();
    let mut alone = Vec::new();
    for name in TimeZoneDatabase::bundled().available() {
        let name = name.as_str().replace('+', "[+]");
        match name.split_once('/') {
            Some((area, place)) => areas.entry(area.into()).or_default().push(place.into()),
            None => alone.push(name),
        }
    }
    let areas = areas
        .into_iter()
        .map(|(area, places)| format!("{area}/({})", places.join("|")));
    let all: Vec<String> = areas.chain(alone).collect();
    format!("(?i)^({})$", all.join("|"))
}

#[cfg(test)]
mod tests {
    use regex::Regex;

    use super::super::{Schedule, ScheduleError};
    use super::*;

    /// Whether the API server accepts the schedule.
    fn is_accepted(schedule: &str) -> bool {
        let matches = |pattern: String| Regex::new(&pattern).unwrap().is_match(schedule);
        matches(fields()) && !matches(backwards())
    }

    #[test]
    fn patterns_agree_with_the_parser() {
        for (schedule, expected) in [
            ("0 3 * * *", true),
            ("*/5 0-6 1,15 JAN-jun mon", true),
            ("00 23 31 12 7", true),
            ("59/7 3-9/2 L,15W */3 FRI#2,5L", true),
            ("  0 \t3 * * *\n", true),
            ("60 3 * * *", false),
            ("0 24 * * *", false),
            ("0 3 0 * *", false),
            ("0 3 32 * *", false),
            ("0 3 * 13 *", false),
            ("0 3 * * 8", false),
            ("0 3 * * 1#6", false),
            ("0 3 * * MOON", false),
            ("0 3 * MON *", false),
            ("H 3 * * *", false),
            ("*/0 3 * * *", false),
            ("*/60 3 * * *", false),
            ("0,, 3 * * *", false),
            ("0 22-6 * * *", false),
            ("0 3 * * FRI-MON", false),
            ("0 3 * DEC-FEB *", false),
            ("0 3 * *", false),
            ("0 0 3 * * *", false),
            ("@daily", false),
            ("", false),
        ] {
            assert_eq!(is_accepted(schedule), expected, "{schedule:?}");
            let parsed = Schedule::parse(schedule, "UTC");
            assert_eq!(parsed.is_ok(), expected, "{schedule:?}");
        }
    }

    /// Tries the numbers from 0 to 99 in each field: alone, with a leading zero, as a step and as the start of ranges.
    #[test]
    fn patterns_agree_with_the_parser_on_all_numbers() {
        let (fields, backwards) = (
            Regex::new(&fields()).unwrap(),
            Regex::new(&backwards()).unwrap(),
        );
        let agree = |place: usize, value: &str| {
            let mut five = ["*"; 5];
            five[place] = value;
            let schedule = five.join(" ");
            let is_accepted = fields.is_match(&schedule) && !backwards.is_match(&schedule);
            // The patterns accept dates that never occur, so compare with the parser alone.
            let line = cronexpr::parse_crontab(&format!("{schedule} UTC"));
            assert_eq!(is_accepted, line.is_ok(), "{schedule}");
        };
        for place in 0..5 {
            for number in 0..100 {
                for value in [
                    format!("{number}"),
                    format!("0{number}"),
                    format!("*/{number}"),
                ] {
                    agree(place, &value);
                }
                for end in 0..62 {
                    agree(place, &format!("{number}-{end}"));
                }
            }
        }
    }

    #[test]
    fn zone_pattern_agrees_with_the_database() {
        let zones = Regex::new(&zones()).unwrap();
        for (zone, expected) in [
            ("UTC", true),
            ("Europe/Berlin", true),
            ("europe/berlin", true),
            ("America/Argentina/Buenos_Aires", true),
            ("Etc/GMT+3", true),
            ("EST5EDT", true),
            ("Mars/Base", false),
            ("Europe/Berln", false),
            ("Europe", false),
            ("Berlin", false),
            ("UTC; 1", false),
        ] {
            assert_eq!(zones.is_match(zone), expected, "{zone}");
            let parsed = Schedule::parse("0 3 * * *", zone);
            let rejected = (!expected).then_some(ScheduleError::Zone);
            assert_eq!(parsed.err(), rejected, "{zone}");
        }
    }

    #[test]
    fn patterns_need_no_cel_escaping() {
        let rule = expand_patterns("'$fields' '$backwards' '$zones'");
        assert_eq!(rule.matches('\'').count(), 6);
        assert!(!rule.contains('\\'));
    }
}
