//! Durations as people write them: `500ms`, `90s`, `15m`, `1h30m`, `7d`.

use std::time::Duration;

use jiff::{SignedDuration, Span, SpanRelativeTo};

/// Reads a duration for clap. A number without a unit is refused, because nobody can tell which is meant.
pub fn parse(text: &str) -> Result<Duration, String> {
    let signed = |span: Span| span.to_duration(SpanRelativeTo::days_are_24_hours());
    let read = text.parse().and_then(signed);
    let read = read.and_then(|signed: SignedDuration| Duration::try_from(signed));
    read.map_err(|_| "must be a time with its unit, such as 500ms, 90s, 15m or 7d".to_owned())
}

/// Returns whole milliseconds, at least 1 for a duration above 0: in requests 0 means none.
pub fn ms(duration: Duration) -> u64 {
    u64::try_from(duration.as_nanos().div_ceil(1_000_000)).unwrap_or(u64::MAX)
}

const UNITS: [(u64, &str); 5] = [
    (86_400_000, "d"),
    (3_600_000, "h"),
    (60_000, "m"),
    (1_000, "s"),
    (1, "ms"),
];

/// Writes milliseconds as `parse` reads them, in the largest unit that needs no fraction.
pub fn exact(ms: u64) -> String {
    let mut units = UNITS.into_iter();
    let unit = units.find(|(size, _)| ms > 0 && ms.is_multiple_of(*size));
    let (size, unit) = unit.unwrap_or((1, "ms"));
    format!("{}{unit}", ms / size)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_people_write_is_read_and_a_bare_number_is_refused() {
        for (text, expected) in [
            ("500ms", 500),
            ("90s", 90_000),
            ("15m", 900_000),
            ("1h30m", 5_400_000),
            ("7d", 604_800_000),
            ("1.5h", 5_400_000),
            ("0s", 0),
            ("10us", 1),
        ] {
            assert_eq!(parse(text).map(ms), Ok(expected), "{text}");
        }
        for text in ["", "90", "-5m", "5m ago", "soon", "1mo"] {
            let refused = parse(text).expect_err(text);
            assert!(refused.contains("with its unit"), "{text}: {refused}");
        }
    }

    #[test]
    fn what_is_written_reads_as_the_same() {
        for (length, written) in [
            (0, "0ms"),
            (1_500, "1500ms"),
            (90_000, "90s"),
            (3_600_000, "1h"),
            (172_800_000, "2d"),
        ] {
            assert_eq!(exact(length), written);
            assert_eq!(parse(written).map(ms), Ok(length));
        }
    }
}
