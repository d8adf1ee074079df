//! Parses absolute times, and times relative to now.

use jiff::{Span, Timestamp, Zoned};

#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("must be a duration such as 24h, or a timestamp such as 2026-01-31T08:00Z")]
pub struct InvalidTime;

/// Parses a timestamp, a duration before now, or the most recent such time of day, as Unix milliseconds.
pub fn parse_past(text: &str) -> Result<u64, InvalidTime> {
    parse_time(text, Span::negate)
        .or_else(|invalid| time_of_day(text, &Zoned::now()).ok_or(invalid))
}

fn time_of_day(text: &str, now: &Zoned) -> Option<u64> {
    let time = jiff::civil::Time::strptime("%H:%M", text).ok()?;
    let today = now.with().time(time).build().ok()?;
    let past = if today > *now {
        today.yesterday().ok()?
    } else {
        today
    };
    past.timestamp().as_millisecond().try_into().ok()
}

/// Parses a timestamp, or a duration after now, as Unix milliseconds.
pub fn parse_future(text: &str) -> Result<u64, InvalidTime> {
    parse_time(text, |span| span)
}

/// When a task may start, in milliseconds.
#[derive(Debug, Clone, Copy)]
pub enum Start {
    At(u64),
    After(u64),
}

/// Keeps a duration relative, so that a repeated create is the same request.
pub fn parse_start(text: &str) -> Result<Start, InvalidTime> {
    let at_ms = parse_future(text)?;
    Ok(match text.parse::<Timestamp>() {
        Ok(_) => Start::At(at_ms),
        Err(_) => Start::After(at_ms.saturating_sub(service::clock::now_ms())),
    })
}

fn parse_time(text: &str, direction: fn(Span) -> Span) -> Result<u64, InvalidTime> {
    let relative = || {
        let span = direction(text.parse().ok()?);
        Some(Zoned::now().checked_add(span).ok()?.timestamp())
    };
    let time = text.parse::<Timestamp>().ok().or_else(relative);
    let ms = time.and_then(|time| u64::try_from(time.as_millisecond()).ok());
    ms.ok_or(InvalidTime)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_time_is_absolute_or_relative_to_now() {
        let now = || Timestamp::now().as_millisecond() as u64;
        let before = now();
        let (past, future) = (parse_past("1h").unwrap(), parse_future("1h").unwrap());
        let now = before..=now();
        assert!(now.contains(&(past + 3_600_000)) && now.contains(&(future - 3_600_000)));
        assert_eq!(parse_future("1970-01-01T00:01Z"), Ok(60_000));
        assert_eq!(parse_future("60000"), Err(InvalidTime));
    }

    #[test]
    fn a_time_of_day_is_the_most_recent_one() {
        let now = "1970-01-02T10:00[UTC]".parse().unwrap();
        assert_eq!(time_of_day("9:00", &now), Some(33 * 3_600_000));
        assert_eq!(time_of_day("14:00", &now), Some(14 * 3_600_000));
        assert_eq!(time_of_day("14", &now), None);
    }
}
