//! Parses durations such as `90s`, `5m` and `1h30m`.

use std::sync::LazyLock;

use jiff::SignedDuration;
use regex::Regex;

/// Matches everything that [`seconds`] accepts, and the empty string.
pub const PATTERN: &str = "^([0-9]{1,5}h)?([0-9]{1,5}m)?([0-9]{1,5}s)?$";

pub fn seconds(text: &str) -> Option<u64> {
    static SYNTAX: LazyLock<Regex> =
        LazyLock::new(|| Regex::new(PATTERN).expect("a valid pattern"));
    let duration: SignedDuration = SYNTAX.find(text)?.as_str().parse().ok()?;
    duration.as_secs().try_into().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_only_hours_minutes_and_seconds_in_order() {
        for (text, expected) in [
            ("10s", Some(10)),
            ("5m", Some(300)),
            ("1h30m", Some(5400)),
            ("1h0m1s", Some(3601)),
            ("24h", Some(86_400)),
            ("99999s", Some(99_999)),
            ("99999h99999m99999s", Some(99_999 * 3_661)),
            ("007m", Some(420)),
            ("0s", Some(0)),
            ("PT5M", None),
            ("100000s", None),
            ("", None),
            ("5", None),
            ("m", None),
            ("-5m", None),
            ("5m1h", None),
            ("1s1s", None),
            ("1.5h", None),
            ("500ms", None),
            (" 5m", None),
        ] {
            assert_eq!(seconds(text), expected, "{text:?}");
        }
    }
}
