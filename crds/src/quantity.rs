//! Parses and compares Kubernetes quantities.

use std::collections::BTreeMap;

use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use serde::{Deserialize, Deserializer};
use serde_json::Value;

/// The largest quantity, in billionths. Larger ones saturate.
const NANO_MAX: i128 = i64::MAX as i128 * NANO;
/// Billionths per unit, the finest precision of a quantity.
const NANO: i128 = 1_000_000_000;
/// Significant digits that are parsed exactly. With the largest suffix they still fit in 128 bits.
const DIGITS_MAX: usize = 20;

/// Parses a quantity into billionths, rounding away from zero like the API server.
pub fn nano(text: &str) -> Option<i128> {
    let split = text
        .find(|c: char| !(c.is_ascii_digit() || matches!(c, '.' | '+' | '-')))
        .unwrap_or(text.len());
    let (number, suffix) = text.split_at(split);
    let (sign, digits) = match number.strip_prefix('-') {
        Some(rest) => (-1, rest),
        None => (1, number.strip_prefix('+').unwrap_or(number)),
    };
    let (whole, fraction) = digits.split_once('.').unwrap_or((digits, ""));
    let digits = format!("{whole}{fraction}");
    if digits.is_empty() || !digits.bytes().all(|b| b.is_ascii_digit()) {
        return None;
    }
    let (binary, decimal) = scale(suffix)?;
    let digits = digits.trim_start_matches('0');
    let (significant, rest) = digits.split_at(digits.len().min(DIGITS_MAX));
    let mantissa: i128 = format!("0{significant}").parse().ok()?;
    let mantissa = mantissa + i128::from(rest.bytes().any(|digit| digit != b'0'));
    if mantissa == 0 {
        return Some(0);
    }
    let places = |count: usize| i64::try_from(count).unwrap_or(i64::MAX);
    let power = decimal
        .saturating_add(9 + places(rest.len()))
        .saturating_sub(places(fraction.len()));
    let factor = u32::try_from(power.unsigned_abs()).ok();
    let factor = factor.and_then(|power| 10i128.checked_pow(power));
    let scaled = mantissa << binary;
    let amount = match (power < 0, factor) {
        (true, Some(factor)) => scaled / factor + i128::from(scaled % factor != 0),
        (true, None) => 1,
        (false, factor) => factor
            .and_then(|factor| scaled.checked_mul(factor))
            .unwrap_or(NANO_MAX),
    };
    Some(sign * amount.min(NANO_MAX))
}

/// Returns the factor of a suffix as powers of two and of ten.
fn scale(suffix: &str) -> Option<(u32, i64)> {
    const BINARY: [&str; 6] = ["Ki", "Mi", "Gi", "Ti", "Pi", "Ei"];
    const DECIMAL: [&str; 10] = ["n", "u", "m", "", "k", "M", "G", "T", "P", "E"];
    let position = |all: &[&str]| all.iter().position(|known| *known == suffix);
    if let Some(at) = position(&BINARY) {
        return Some((10 * (u32::try_from(at).ok()? + 1), 0));
    }
    if let Some(at) = position(&DECIMAL) {
        return Some((0, 3 * (i64::try_from(at).ok()? - 3)));
    }
    let exponent = suffix.strip_prefix(['e', 'E'])?.parse().ok()?;
    Some((0, exponent))
}

/// Deserializes a map of quantities, keeping invalid ones as text for [`crate::validate()`] to reject. The schema
/// checks only some entries, and one object that fails to deserialize would break listing for all.
pub fn amounts<'de, D: Deserializer<'de>>(
    deserializer: D,
) -> Result<BTreeMap<String, Quantity>, D::Error> {
    let given = BTreeMap::<String, Value>::deserialize(deserializer)?;
    let amount = |value| match value {
        Value::String(text) => Quantity(text),
        other => Quantity(other.to_string()),
    };
    let amounts = given.into_iter();
    Ok(amounts.map(|(name, value)| (name, amount(value))).collect())
}

/// Returns the quantity in whole units, rounded up, or `None` if it is invalid or negative.
pub fn units(quantity: &Quantity) -> Option<u64> {
    let nano = nano(&quantity.0).filter(|amount| *amount >= 0)?;
    u64::try_from(nano / NANO + i128::from(nano % NANO != 0)).ok()
}

/// Returns a number of bytes in the largest binary unit that divides it.
pub fn of_bytes(bytes: u64) -> Quantity {
    let units = [("Gi", 1 << 30), ("Mi", 1 << 20), ("Ki", 1 << 10)];
    let unit = units
        .into_iter()
        .find(|(_, unit)| bytes.is_multiple_of(*unit));
    let (suffix, unit) = unit.unwrap_or(("", 1));
    Quantity(format!("{}{suffix}", bytes / unit))
}

/// Returns `None` if either quantity is invalid.
pub fn compare(a: &Quantity, b: &Quantity) -> Option<std::cmp::Ordering> {
    Some(nano(&a.0)?.cmp(&nano(&b.0)?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_every_quantity_format() {
        for (text, expected) in [
            ("0", Some(0)),
            ("1", Some(1)),
            ("1Gi", Some(1 << 30)),
            ("1.5Gi", Some(3 << 29)),
            ("10G", Some(10_000_000_000)),
            ("100m", Some(1)),
            ("1e3", Some(1000)),
            ("1E3", Some(1000)),
            ("2E", Some(2_000_000_000_000_000_000)),
            ("1000e-3", Some(1)),
            (".5Ki", Some(512)),
            ("+1Ki", Some(1024)),
            ("1.", Some(1)),
            ("0.5", Some(1)),
            ("1e+3", Some(1000)),
            ("2k", Some(2000)),
            ("1n", Some(1)),
            ("1e-999", Some(1)),
            ("0e999", Some(0)),
            ("1.000000000000000000000000000001", Some(2)),
            ("7.5Ei", Some(15 << 59)),
            ("1e999", Some(i64::MAX as u64)),
            (
                "9999999999999999999999999999999999999999",
                Some(i64::MAX as u64),
            ),
            ("-0", Some(0)),
            ("-1Gi", None),
            ("", None),
            (".", None),
            ("1 Gi", None),
            ("1gi", None),
            ("1KB", None),
            ("1K", None),
            ("1e", None),
            ("1.5.5", None),
            ("--1", None),
            ("1-", None),
        ] {
            assert_eq!(units(&Quantity(text.into())), expected, "{text:?}");
        }
    }

    #[test]
    fn quantities_compare_by_value_and_not_by_text() {
        let compare = |a: &str, b: &str| compare(&Quantity(a.into()), &Quantity(b.into()));
        assert_eq!(compare("1Gi", "1024Mi"), Some(std::cmp::Ordering::Equal));
        assert_eq!(compare("9Gi", "10Gi"), Some(std::cmp::Ordering::Less));
        assert_eq!(compare("1G", "1Gi"), Some(std::cmp::Ordering::Less));
        assert_eq!(compare("0.5", "500m"), Some(std::cmp::Ordering::Equal));
        assert_eq!(compare("1n", "2n"), Some(std::cmp::Ordering::Less));
        assert_eq!(compare("-1", "0"), Some(std::cmp::Ordering::Less));
        assert_eq!(compare("x", "1"), None);
    }
}
