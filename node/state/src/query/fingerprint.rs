//! Decides which errors have the same cause: those with the same messages, apart from their variable parts, that were
//! raised in the same function. Apply never uses this, so any release may refine it.

use std::cell::RefCell;
use std::fmt;

use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

use super::causes::Part;
use super::error_text;
use super::mask::{Masked, NAME_MARK, is_random_id};

/// A longer pattern loses its middle, because Go puts the cause last.
const PATTERN_BYTES_MAX: usize = 256;
/// The rest of a message counts as its last word.
const WORDS_MAX: usize = Wildcards::BITS as usize;

/// A set of word positions that differ within one cause, although they look like ordinary words.
pub(super) type Wildcards = u64;

/// Carries its wildcards, so that a filter selects a group without comparing its errors again.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Fingerprint {
    hash: u64,
    pub(super) wildcards: Wildcards,
}

impl Fingerprint {
    const DIGITS: usize = 12;

    fn new(hash: u64, wildcards: Wildcards) -> Fingerprint {
        let hash = hash >> (64 - 4 * Self::DIGITS);
        Fingerprint { hash, wildcards }
    }

    /// `words` are the hashes from `Template::words`.
    fn of_words(words: &[u64], wildcards: Wildcards) -> Fingerprint {
        let fixed = words
            .iter()
            .enumerate()
            .filter(|(at, _)| wildcards >> at & 1 == 0);
        Fingerprint::new(
            fixed.fold(words.len() as u64, |sum, (_, word)| sum ^ word),
            wildcards,
        )
    }

    pub fn parse(text: &str) -> Option<Fingerprint> {
        let (hash, wildcards) = text.split_once('-').unwrap_or((text, "0"));
        Some(Fingerprint {
            hash: u64::from_str_radix(hash, 16)
                .ok()
                .filter(|_| hash.len() == Self::DIGITS)?,
            wildcards: u64::from_str_radix(wildcards, 16).ok()?,
        })
    }

    /// The group of one error on its own, and its pattern.
    pub fn of_error(error: &str) -> (Fingerprint, String) {
        let mut template = Template::default();
        (template.read(error).fingerprint(0), template.pattern(0))
    }

    pub fn matches(self, error: &str) -> bool {
        thread_local!(static TEMPLATE: RefCell<Template> = RefCell::default());
        TEMPLATE.with_borrow_mut(|template| {
            template.read(error).fingerprint(self.wildcards) == self
                && (self.wildcards == 0 || template.causes() & self.wildcards == 0)
        })
    }
}

impl fmt::Display for Fingerprint {
    fn fmt(&self, to: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.wildcards {
            0 => write!(to, "{:012x}", self.hash),
            wildcards => write!(to, "{:012x}-{wildcards:x}", self.hash),
        }
    }
}

/// An error without its variable parts. Reading another error reuses the buffers.
#[derive(Default)]
pub(super) struct Template {
    masked: Masked,
    function: String,
    /// Empty until they are needed.
    words: Vec<u64>,
}

impl Template {
    pub fn with_values() -> Template {
        let mut template = Template::default();
        template.masked.keeps_values = true;
        template
    }

    pub fn read(&mut self, error: &str) -> &mut Template {
        self.masked.clear();
        self.words.clear();
        self.function.clear();
        let mut previous = 0..0;
        let function = error_text::read(error, |line| {
            let start = self.masked.text.len();
            self.masked.push_line(line);
            // An aggregate error repeats its cause a varying number of times.
            match self.masked.text.get(previous.clone()) == self.masked.text.get(start..) {
                true => self.masked.text.truncate(start),
                false => previous = start..self.masked.text.len(),
            }
        });
        self.function.push_str(function.unwrap_or_default());
        self
    }

    /// The hash of the quoted values.
    pub fn values(&self) -> u64 {
        self.masked.values
    }

    pub fn fingerprint(&mut self, wildcards: Wildcards) -> Fingerprint {
        match wildcards {
            0 => Fingerprint::new(xxh3_64_with_seed(&self.masked.text, self.seed()), 0),
            _ => Fingerprint::of_words(self.words(), wildcards),
        }
    }

    /// The hash of each word, with its position and the function.
    pub fn words(&mut self) -> &[u64] {
        if self.words.is_empty() {
            let words = split(&self.masked.text).zip(self.seed() >> 1..);
            self.words
                .extend(words.map(|(word, seed)| xxh3_64_with_seed(word, seed)));
        }
        &self.words
    }

    /// The positions of codes, error types and names. No wildcard matches them.
    pub fn causes(&self) -> Wildcards {
        let (line, mut start, mut label, mut causes) = (&self.masked.text, 0, &[][..], 0);
        for (at, text) in split(line).enumerate() {
            let (before, after) = (&line[..start], &line[start + text.len()..]);
            let part = Part {
                label,
                before,
                text: if is_random_id(text) { b"*" } else { text },
                after,
            };
            let is_cause = at == WORDS_MAX - 1 || text.contains(&NAME_MARK) || part.is_cause();
            causes |= u64::from(is_cause) << at;
            if text != b"=" {
                let mut names = text.rsplit(|it| !it.is_ascii_alphanumeric() && *it != b'_');
                label = names.find(|it| !it.is_empty()).unwrap_or_default();
            }
            start += text.len() + 1;
        }
        causes
    }

    /// The messages in one line.
    pub fn pattern(&self, wildcards: Wildcards) -> String {
        let words =
            split(&self.masked.text)
                .enumerate()
                .map(|(at, word)| match wildcards >> at & 1 {
                    0 => String::from_utf8_lossy(word),
                    _ => "*".into(),
                });
        let mut pattern = Vec::from_iter(words)
            .join(" ")
            .replace(char::from(NAME_MARK), "");
        if !self.function.is_empty() {
            pattern = format!("{pattern} (in {})", self.function);
        }
        if pattern.len() > PATTERN_BYTES_MAX {
            let [start, end] = [PATTERN_BYTES_MAX / 2, pattern.len() - PATTERN_BYTES_MAX / 2];
            pattern.replace_range(
                pattern.floor_char_boundary(start)..pattern.ceil_char_boundary(end),
                "…",
            );
        }
        pattern
    }

    fn seed(&self) -> u64 {
        xxh3_64(self.function.as_bytes())
    }
}

fn split(text: &[u8]) -> impl Iterator<Item = &[u8]> {
    text.splitn(WORDS_MAX, |it| *it == b' ')
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn pattern(error: &str) -> String {
        Template::default().read(error).pattern(0)
    }

    #[test]
    fn a_pattern_has_no_variable_parts() {
        for (error, expected) in [
            ("", ""),
            ("order 404 not found", "order * not found"),
            ("no cus_NffrFeUfNVHib in 018bcfe5-beef-7abc", "no * in *"),
            ("commit deadbeef was added", "commit * was added"),
            ("rejected <ada.l+x@example.com>: full", "rejected <*>: full"),
            ("josé@example.com and o'brien7@example.de", "* and *"),
            ("dial 10.0.0.7:25: timeout (1.5s)", "dial *: timeout (*)"),
            (
                "lookup smtp.acme.example: no db-acme:5432",
                "lookup *: no *",
            ),
            ("missing [1, 22, 3]", "missing [*]"),
            (
                "open /tmp/tmpabc_xyz/a.csv: i/o timeout",
                "open *: i/o timeout",
            ),
            (
                "Get \"https://acme.io/a?b\": can't read 'it all'",
                "Get \"*\": can't read '*'",
            ),
            (
                "UNIQUE constraint failed: users.email",
                "UNIQUE constraint failed: users.email",
            ),
            (
                "\"items[12].line2\" is required",
                "\"items[*].line2\" is required",
            ),
            ("KeyError: 'order-7'", "KeyError: '*'"),
            (
                "no user 'ada' in zip code 10115",
                "no user '*' in zip code *",
            ),
            ("too large: 512 bytes", "too large: * bytes"),
            (
                "jsonschema.exceptions.ValidationError: {'a': {}} is too short",
                "jsonschema.exceptions.ValidationError: * is too short",
            ),
            ("订单17不存在", "订单*不存在"),
            ("at capacity:\r\n  try \t later", "at capacity: try later"),
        ] {
            assert_eq!(pattern(error), expected);
        }
    }

    #[test]
    fn a_pattern_keeps_codes_and_types() {
        for error in [
            "Request failed with status code 401",
            "urllib3.exceptions.NewConnectionError('[Errno 111] refused')",
            "Client error '429 Too Many Requests'",
            "smtplib.SMTPDataError: (554, b'spam')",
            "upstream returned 503",
            "send: 535 \"5.7.8 wrong password\"",
            "send: \"550-5.1.1 no such user\"",
            "OperationalError: (1213, '*')",
            r#"it said "{\"status\":503}""#,
            "On instance['to']:",
            "DatabaseError: ORA-00942",
            "{\"error\":\"invalid_grant\",\"status\":400}",
            "S3UploadFailedError: no (SQLSTATE 42P01)",
        ] {
            assert_eq!(pattern(error), error);
        }
    }

    #[test]
    fn a_pattern_has_the_causes_and_the_innermost_function() {
        let traceback =
            "Traceback (most recent call last):\n  File \"a.py\", line 3, in send\n    user[key]\n";
        let group = "  + Exception Group Traceback:\n    |   File \"a.py\", line 3\n    |     send()\n    | OSError: no";
        let cause = "\nCaused by: Error: ECONNRESET\n    at b (b.js:1:2)";
        for (error, expected) in [
            ("panic: no\n\ngoroutine 7 [running]:\nmain()", "panic: no"),
            (
                &format!("TypeError: no\n    at async send (a.js:1:2){cause}{cause}"),
                "TypeError: no Caused by: Error: ECONNRESET (in send)",
            ),
            (
                &format!(
                    "{traceback}KeyError: 'to'\n\nDuring handling:\n\n{traceback}app.Bounce\n"
                ),
                "app.Bounce KeyError: 'to' (in send)",
            ),
            (
                "KeyError: 404\n  File \"a.py\", line 3, in f\n[cut]",
                "KeyError: * (in f)",
            ),
            (group, "OSError: no"),
        ] {
            assert_eq!(pattern(error), expected);
        }
    }

    #[test]
    fn a_long_pattern_keeps_its_end() {
        let error = |cause| format!("{}: {cause}", "größe ".repeat(500));
        assert!(pattern(&error("full")).len() <= PATTERN_BYTES_MAX + '…'.len_utf8());
        assert!(pattern(&error("full")).ends_with(": full"));
        assert!(
            !Template::default()
                .read(&error("full"))
                .fingerprint(0)
                .matches(&error("closed"))
        );
    }

    proptest! {
        #[test]
        fn any_error_matches_its_printed_fingerprint(
            error in r#"([a-fxE0-9 \t\r\n.,:/\\@'"`({|_é订-]|at |File "|Error|://|field |550|input_value=){0,40}"#,
            wildcards: u8,
        ) {
            let mut template = Template::default();
            let causes = template.read(&error).causes();
            let fingerprint = template.fingerprint(u64::from(wildcards) & !causes);
            prop_assert!(Fingerprint::parse(&fingerprint.to_string()).unwrap().matches(&error));
            prop_assert!(str::from_utf8(&template.masked.text).is_ok());
            Template::with_values().read(&error);
        }
    }
}
