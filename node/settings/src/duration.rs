//! Parses and formats durations such as `500ms`, `1h30m` and `7d`.

use std::time::Duration;

use jiff::{SignedDuration, Span, SpanRelativeTo};

use crate::size::in_largest_unit;

#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("must be a duration with a unit, such as 500ms, 90s, 15m or 7d")]
pub struct InvalidDuration;

/// Rejects a number without a unit as ambiguous.
pub fn parse(text: &str) -> Result<Duration, InvalidDuration> {
    let signed = |span: Span| span.to_duration(SpanRelativeTo::days_are_24_hours());
    let parsed = text.parse().and_then(signed);
    let parsed = parsed.and_then(|signed: SignedDuration| Duration::try_from(signed));
    parsed.map_err(|_| InvalidDuration)
}

/// Rounds up to whole milliseconds, because 0 means "unset" in a request.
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

pub fn format(ms: u64) -> String {
    in_largest_unit(ms, &UNITS, "ms")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_duration_needs_a_unit() {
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
            assert_eq!(parse(text), Err(InvalidDuration), "{text}");
        }
    }

    #[test]
    fn a_formatted_duration_parses_to_the_same_value() {
        for (length, written) in [
            (0, "0ms"),
            (1_500, "1500ms"),
            (90_000, "90s"),
            (3_600_000, "1h"),
            (172_800_000, "2d"),
        ] {
            assert_eq!(format(length), written);
            assert_eq!(parse(written).map(ms), Ok(length));
        }
    }
}
