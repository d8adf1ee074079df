//! Repairs lone surrogates, and says where a body is not valid JSON.

use crate::error::Problem;

/// Some editors, mostly on Windows, start UTF-8 files with it.
pub const BYTE_ORDER_MARK: &[u8] = b"\xef\xbb\xbf";

/// Replaces escaped lone surrogates with U+FFFD, or returns `None` if there are none. JavaScript produces them when it
/// truncates a string inside a character.
pub fn replace_lone_surrogates(json: &[u8]) -> Option<Vec<u8>> {
    let mut repaired = None;
    let mut at = 0;
    while let Some(escape) = json[at..].iter().position(|byte| *byte == b'\\') {
        at += escape;
        let escape_bytes = match (unit(json, at), unit(json, at + 6)) {
            (Some(0xd800..0xdc00), Some(0xdc00..0xe000)) => 12,
            (Some(0xd800..0xe000), _) => {
                let repaired = repaired.get_or_insert_with(|| json.to_vec());
                repaired[at..at + 6].copy_from_slice(b"\\ufffd");
                6
            }
            _ => 2,
        };
        at = json.len().min(at + escape_bytes);
    }
    repaired
}

/// Returns the UTF-16 code unit of the `\u` escape at `at`.
fn unit(json: &[u8], at: usize) -> Option<u16> {
    let digits = json.get(at..at + 6)?.strip_prefix(b"\\u")?;
    u16::from_str_radix(std::str::from_utf8(digits).ok()?, 16).ok()
}

/// `path` locates the offending field.
pub fn problem(path: &str, error: &serde_json::Error) -> Problem {
    // "?" in the path stands for a key that could not be parsed.
    let is_known = path != "." && !path.contains('?');
    let field = if is_known { path } else { "body" };
    Problem::field(field, format!("is malformed: {error}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_lone_surrogates_are_replaced() {
        let repaired = |json: &str| {
            replace_lone_surrogates(json.as_bytes()).map(|json| String::from_utf8(json).unwrap())
        };
        for whole in ["", r"\", r"\u", r"\ud83d\ude00", r"\\ud83d", r"a\u00e9\n"] {
            assert_eq!(repaired(whole), None, "{whole}");
        }
        for (half, expected) in [
            (r#"{"a": "x\ud83d"}"#, r#"{"a": "x\ufffd"}"#),
            (r"\ude00\ud83d\ude00", r"\ufffd\ud83d\ude00"),
            (r"\ud83d\ud83d\ude00", r"\ufffd\ud83d\ude00"),
            (r"\\\uD83D\n", r"\\\ufffd\n"),
        ] {
            assert_eq!(repaired(half).as_deref(), Some(expected), "{half}");
        }
    }
}
