//! Parses and formats byte sizes such as `4096`, `200MiB` and `5GB`.

#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("must be a number with an optional unit, such as 4096, 200MiB or 1.5GB")]
pub struct InvalidSize;

/// Largest first.
const UNITS: [(u64, &str); 8] = [
    (1 << 40, "TiB"),
    (1_000_000_000_000, "TB"),
    (1 << 30, "GiB"),
    (1_000_000_000, "GB"),
    (1 << 20, "MiB"),
    (1_000_000, "MB"),
    (1 << 10, "KiB"),
    (1_000, "kB"),
];

/// Units ignore case. The final `B` is optional, as in the Kubernetes quantity `200Mi`.
pub fn parse(text: &str) -> Result<u64, InvalidSize> {
    // A fraction of a byte means that the unit was forgotten.
    let lacks_unit = text.contains('.') && !text.ends_with(char::is_alphabetic);
    let bytes = parse_size::parse_size(text).ok().filter(|_| !lacks_unit);
    bytes.ok_or(InvalidSize)
}

pub fn format(bytes: u64) -> String {
    in_largest_unit(bytes, &UNITS, "")
}

/// Uses the largest unit that needs no fraction, so that parsing returns the same value.
pub(crate) fn in_largest_unit(value: u64, units: &[(u64, &str)], base: &str) -> String {
    let is_exact = |(size, _): &(u64, &str)| value > 0 && value.is_multiple_of(*size);
    let (size, unit) = units.iter().copied().find(is_exact).unwrap_or((1, base));
    format!("{}{unit}", value / size)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn binary_and_decimal_units_are_parsed() {
        for (text, bytes) in [
            ("4096", 4_096),
            ("12B", 12),
            ("200MiB", 200 << 20),
            ("200Mi", 200 << 20),
            ("200 mib", 200 << 20),
            ("5GB", 5_000_000_000),
            ("3k", 3_000),
            ("1.5Gi", 3 << 29),
            ("0.1Ki", 102),
        ] {
            assert_eq!(parse(text), Ok(bytes), "{text}");
        }
        for text in ["", "MiB", "-1", "1.5", "1.2.3k", "5s", "1BB", "16777216TiB"] {
            assert_eq!(parse(text), Err(InvalidSize), "{text}");
        }
    }

    #[test]
    fn a_formatted_size_parses_to_the_same_value() {
        for text in ["0", "1025", "3kB", "200MiB", "1536MiB", "5GB"] {
            assert_eq!(format(parse(text).unwrap()), text);
        }
    }
}
