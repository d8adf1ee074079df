//! Decides which errors are the same: those whose messages differ only in ids and numbers. Apply never uses this, so
//! any release may refine it.

use derive_more::Display;
use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_64;

const PATTERN_BYTES_MAX: usize = 256;
/// How the lines of a stack trace begin in JavaScript and Java, Go, Rust, and our Python worker. The message comes
/// first.
const STACK_STARTS: [&str; 4] = ["at ", "goroutine ", "Stack backtrace", "File \""];
/// In a standard Python traceback, the message follows the last frame.
const PYTHON_FRAME: &str = "  File \"";

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Display, Serialize, Deserialize)]
#[display("{_0:012x}")]
pub struct Fingerprint(u64);

impl Fingerprint {
    pub const DIGITS: usize = 12;

    pub fn of(error: &str) -> Fingerprint {
        Fingerprint(xxh3_64(pattern(error).as_bytes()) >> (64 - 4 * Self::DIGITS))
    }

    pub fn parse(text: &str) -> Option<Fingerprint> {
        let number = u64::from_str_radix(text, 16).ok();
        number
            .filter(|_| text.len() == Self::DIGITS)
            .map(Fingerprint)
    }
}

/// The error's message in one line, with `*` in place of ids and numbers.
pub(super) fn pattern(error: &str) -> String {
    let mut pattern = String::new();
    for word in message_lines(error).flat_map(str::split_whitespace) {
        if pattern.len() > PATTERN_BYTES_MAX {
            break;
        }
        if !pattern.is_empty() {
            pattern.push(' ');
        }
        push_masked(&mut pattern, word);
    }
    if pattern.len() > PATTERN_BYTES_MAX {
        pattern.truncate(pattern.floor_char_boundary(PATTERN_BYTES_MAX));
        pattern.push('…');
    }
    pattern
}

/// Stack traces are left out, because long ones are cut at varying places.
fn message_lines(error: &str) -> impl Iterator<Item = &str> {
    let is_traceback = error
        .lines()
        .next()
        .is_some_and(|it| it.contains("Traceback"));
    let after_traceback = error
        .rfind(PYTHON_FRAME)
        .filter(|_| is_traceback)
        .and_then(|frame| {
            let lines = error[frame..].match_indices('\n');
            let mut rests = lines.map(|(end, _)| &error[frame + end + 1..]);
            // An exception group draws a margin before each line.
            rests.find_map(|rest| {
                let rest = rest.trim_start().strip_prefix("| ").unwrap_or(rest);
                rest.starts_with(|it: char| !it.is_whitespace())
                    .then_some(rest)
            })
        });
    let is_stack = |line: &str| {
        STACK_STARTS
            .iter()
            .any(|it| line.trim_start().starts_with(it))
    };
    let mut lines = after_traceback.unwrap_or(error).lines();
    let first = lines.next();
    first
        .into_iter()
        .chain(lines.take_while(move |line| !is_stack(line)))
}

fn push_masked(pattern: &mut String, word: &str) {
    let joiners = if word.contains('@') { "_-.+@" } else { "_-" };
    let is_separator = |it: char| !it.is_ascii_alphanumeric() && !joiners.contains(it);
    for part in word.split_inclusive(is_separator) {
        let token = part.trim_end_matches(is_separator);
        if !is_variable(token) {
            pattern.push_str(part);
            continue;
        }
        // An address, a time or a list of ids gets one `*`, however many parts it has.
        match pattern.trim_end_matches(['.', ':', ',', ' ']) {
            before if before.ends_with('*') => pattern.truncate(before.len()),
            _ => pattern.push('*'),
        }
        pattern.push_str(&part[token.len()..]);
    }
}

fn is_variable(token: &str) -> bool {
    let is_hash = token.len() >= 7 && token.bytes().all(|it| it.is_ascii_hexdigit());
    is_hash || token.bytes().any(|it| it.is_ascii_digit() || it == b'@')
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pattern_has_no_ids_numbers_or_stack_trace() {
        let traceback =
            "Traceback (most recent call last):\n  File \"a.py\", line 3, in send\n    user[key]\n";
        let group = "  + Exception Group Traceback:\n    |   File \"a.py\", line 3\n    |     send()\n    | OSError: no";
        for (error, expected) in [
            ("", ""),
            ("order 17 not found", "order * not found"),
            ("no cus_9aZ in 018bcfe5-beef-7abc", "no * in *"),
            ("commit deadbeef was added", "commit * was added"),
            ("rejected <ada.l+x@example.com>: full", "rejected <*>: full"),
            ("dial 10.0.0.7:25: timeout (1.5s)", "dial *: timeout (*)"),
            ("missing [1, 22, 3]", "missing [*]"),
            ("GET /users/42/mail", "GET /users/*/mail"),
            ("订单17不存在", "订单*不存在"),
            ("at capacity:\r\n  try later", "at capacity: try later"),
            ("TypeError: no\n    at send (a.js:1:2)", "TypeError: no"),
            ("panic: no\n\ngoroutine 7 [running]:\nmain()", "panic: no"),
            (&format!("{traceback}KeyError: 'to'\n"), "KeyError: 'to'"),
            ("KeyError: 7\n  File \"a.py\", line 3\n[cut]", "KeyError: *"),
            (group, "OSError: no"),
        ] {
            assert_eq!(pattern(error), expected);
        }
    }

    #[test]
    fn a_long_error_is_cut_after_its_ids_are_masked() {
        let error = |id: u64| format!("{id} {}", "größe ".repeat(500));
        assert!(pattern(&error(1)).len() <= PATTERN_BYTES_MAX + '…'.len_utf8());
        let fingerprint = Fingerprint::of(&error(1));
        assert_eq!(fingerprint, Fingerprint::of(&error(1 << 60)));
        assert_eq!(
            Fingerprint::parse(&fingerprint.to_string()),
            Some(fingerprint)
        );
    }
}
