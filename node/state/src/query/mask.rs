//! Replaces the variable parts of a message with `*`: ids, numbers, addresses, paths and quoted values. Error types and
//! status codes stay. This runs for every failed task of a search, so it makes one pass and allocates nothing.

use std::ops::Range;

use memchr::memchr_iter;
use xxhash_rust::xxh3::xxh3_64_with_seed;

const LOWER: u8 = 1;
const UPPER: u8 = 2;
const DIGIT: u8 = 4;
const JOINER: u8 = 8;
const NOT_HEX: u8 = 16;

/// The class of each byte that can be part of a word, or else 0.
const CLASSES: [u8; 256] = {
    let (mut classes, mut byte) = ([0; 256], 0);
    while byte < 256 {
        classes[byte] = match byte as u8 {
            b'a'..=b'f' => LOWER,
            b'g'..=b'z' => LOWER | NOT_HEX,
            b'A'..=b'F' => UPPER,
            b'G'..=b'Z' => UPPER | NOT_HEX,
            b'0'..=b'9' => DIGIT,
            b'_' | b'-' => JOINER,
            _ => 0,
        };
        byte += 1;
    }
    classes
};

/// Words that introduce a code, and its greatest length.
const CODE_LABELS: [(&str, usize); 10] = [
    ("status", 3),
    ("statuscode", 3),
    ("status_code", 3),
    ("code", 3),
    ("http", 3),
    ("smtp", 3),
    ("errno", 3),
    ("signal", 2),
    ("error", 4),
    ("sqlstate", 5),
];
/// Words after which only a number from 400 to 599 is a code.
const STATUS_LABELS: [&str; 7] = [
    "returned",
    "response",
    "responded",
    "got",
    "received",
    "with",
    "failed",
];
/// Words after which quoted text is a cause, and not a value.
const CAUSE_LABELS: [&str; 6] = ["error", "code", "status", "reason", "message", "type"];
const DOMAINS: [&str; 9] = [
    "com", "org", "net", "dev", "app", "svc", "local", "internal", "invalid",
];

#[derive(Default)]
pub(super) struct Masked {
    /// UTF-8, with one space between words.
    pub text: Vec<u8>,
    /// The hash of all quoted values.
    pub values: u64,
    /// Shows quoted values, which helps the reader if all errors of a group have the same ones.
    pub keeps_values: bool,
}

impl Masked {
    pub fn clear(&mut self) {
        self.text.clear();
        self.values = 0;
    }

    pub fn push_line(&mut self, line: &str) {
        let line = line.trim_ascii().as_bytes();
        if !self.text.is_empty() && !line.is_empty() {
            self.text.push(b' ');
        }
        // `line[..copied]` is done. `label` is the last word, or empty if that was a URL.
        let (mut at, mut copied, mut label, mut closing_quote) = (0, 0, 0..0, usize::MAX);
        while let Some(&byte) = line.get(at) {
            let follows_word = || at > 0 && CLASSES[usize::from(line[at - 1])] != 0;
            let variable = match byte {
                _ if CLASSES[usize::from(byte)] != 0 => {
                    let (end, word) = read_word(line, at, &line[label.clone()]);
                    let range = at..end;
                    label = if word == Word::Url { 0..0 } else { at..end };
                    if word == Word::Fixed {
                        at = end;
                        continue;
                    }
                    range
                }
                b'/' if !follows_word()
                    && !line[..at].ends_with(b"<")
                    && line.get(at + 1).is_some_and(|it| *it != b' ') =>
                {
                    at..address_end(line, at)
                }
                b'@' if at > 0 && is_in_mailbox(&line[at - 1]) => {
                    self.text.extend_from_slice(&line[copied..at]);
                    self.remove_local_part();
                    copied = at;
                    let domain = line[at + 1..]
                        .iter()
                        .take_while(|it| is_in_mailbox(it) && **it != b'\'');
                    at..at + 1 + domain.count()
                }
                b'\'' | b'"' | b'`' if at != closing_quote && !follows_word() => {
                    match quote_end(line, at) {
                        Some(end) if is_value(line, at..end, &label) => {
                            self.values = xxh3_64_with_seed(&line[at..end], self.values);
                            closing_quote = end;
                            if self.keeps_values {
                                at = end;
                                continue;
                            }
                            at + 1..end
                        }
                        end => {
                            (closing_quote, at) = (end.unwrap_or(closing_quote), at + 1);
                            continue;
                        }
                    }
                }
                b' ' | b'\t' if byte == b'\t' || line[at + 1].is_ascii_whitespace() => {
                    self.text.extend(&line[copied..at]);
                    self.text.push(b' ');
                    at = line.len() - line[at..].trim_ascii_start().len();
                    copied = at;
                    continue;
                }
                _ => {
                    at += 1;
                    continue;
                }
            };
            self.text.extend_from_slice(&line[copied..variable.start]);
            self.push_star();
            (at, copied) = (variable.end, variable.end);
        }
        self.text.extend_from_slice(&line[copied..]);
    }

    /// Removes what precedes the `@` of an email address, except an opening quote.
    fn remove_local_part(&mut self) {
        let start = self
            .text
            .iter()
            .rposition(|it| !is_in_mailbox(it))
            .map_or(0, |at| at + 1);
        let is_quoted = self.text.get(start) == Some(&b'\'');
        self.text.truncate(start + usize::from(is_quoted));
    }

    /// An address, a time or a list of ids gets one `*`, however many parts it has.
    fn push_star(&mut self) {
        let last = self.text.iter().rposition(|it| !b".:, ".contains(it));
        match last.filter(|at| self.text[*at] == b'*') {
            Some(at) => self.text.truncate(at + 1),
            None => self.text.push(b'*'),
        }
    }
}

#[derive(PartialEq)]
enum Word {
    Fixed,
    Variable,
    Url,
}

/// Returns the end of the word at `start`. Dotted names are one word.
fn read_word(line: &[u8], start: usize, label: &[u8]) -> (usize, Word) {
    let class_at = |at: usize| line.get(at).map_or(0, |it| CLASSES[usize::from(*it)]);
    let (mut end, mut classes, mut dots, mut last_part) = (start, 0, 0, start);
    loop {
        while let class @ 1.. = class_at(end) {
            (classes, end) = (classes | class, end + 1);
        }
        if line.get(end) != Some(&b'.') || class_at(end + 1) == 0 {
            break;
        }
        (end, dots, last_part) = (end + 1, dots + 1, end + 1);
    }
    let (word, last, rest) = (&line[start..end], &line[last_part..end], &line[end..]);
    let is_variable = match rest {
        [b':', b'/', b'/', ..] => return (address_end(line, end + 3), Word::Url),
        [b':', b'\\', ..] if word.len() == 1 => return (address_end(line, end + 2), Word::Url),
        // A host and its port.
        [b':', b'0'..=b'9', b'0'..=b'9', ..] if !is_label(word) => true,
        _ if classes & DIGIT != 0 => {
            let is_class =
                dots > 0 && last[0].is_ascii_uppercase() && !last.iter().any(u8::is_ascii_digit);
            !(is_class
                || is_type(last)
                || dots == 0 && is_code(word, classes, label, &line[..start]))
        }
        _ if dots > 0 => {
            let is_domain = dots > 1 || last.len() == 2 || is_one_of(last, &DOMAINS);
            is_domain && !last[0].is_ascii_uppercase() && !is_type(last)
        }
        _ if classes & NOT_HEX == 0 => word.len() >= 7 && classes != JOINER,
        _ => classes & (UPPER | JOINER) == UPPER | JOINER && is_prefixed_id(word),
    };
    (
        end,
        if is_variable {
            Word::Variable
        } else {
            Word::Fixed
        },
    )
}

fn is_label(word: &[u8]) -> bool {
    CODE_LABELS
        .iter()
        .any(|(it, _)| word.eq_ignore_ascii_case(it.as_bytes()))
}

fn is_code(word: &[u8], classes: u8, label: &[u8], before: &[u8]) -> bool {
    if word.len() > 5 || classes & LOWER != 0 {
        return false;
    }
    let introduces =
        |(it, max): &(&str, usize)| word.len() <= *max && label.eq_ignore_ascii_case(it.as_bytes());
    let is_status = classes == DIGIT && matches!(word, [b'4' | b'5', _, _]);
    CODE_LABELS.iter().any(introduces)
        || is_status
            && (label.is_empty()
                || is_one_of(label, &STATUS_LABELS)
                || is_type(label) && !label.ends_with(b"KeyError")
                || before.ends_with(b"HTTP/1.1 ")
                || before.ends_with(b"HTTP/2 "))
}

fn is_type(word: &[u8]) -> bool {
    word.ends_with(b"rror") || word.ends_with(b"xception")
}

/// Such as `cus_NffrFeUfNVHib`.
fn is_prefixed_id(word: &[u8]) -> bool {
    let id = word.rsplit(|it| *it == b'_').next().unwrap_or_default();
    word[0].is_ascii_lowercase()
        && (8..word.len()).contains(&id.len())
        && id.iter().any(u8::is_ascii_uppercase)
}

fn is_one_of(word: &[u8], words: &[&str]) -> bool {
    words
        .iter()
        .any(|it| word.eq_ignore_ascii_case(it.as_bytes()))
}

/// The end of a URL or path, without the punctuation after it.
fn address_end(line: &[u8], from: usize) -> usize {
    let is_inside = |it: &&u8| !matches!(it, 0..=b' ' | b'"' | b'\'' | b'`' | b')' | b'>');
    let end = from + line[from..].iter().take_while(is_inside).count();
    let punctuation = line[from..end]
        .iter()
        .rev()
        .take_while(|it| b".,:;".contains(it));
    end - punctuation.count()
}

fn is_in_mailbox(byte: &u8) -> bool {
    CLASSES[usize::from(*byte)] != 0 || b".+'*".contains(byte) || !byte.is_ascii()
}

/// The position of the quote that closes the one at `start`. An apostrophe does not.
fn quote_end(line: &[u8], start: usize) -> Option<usize> {
    let mut ends = memchr_iter(line[start], &line[start + 1..]).map(|at| start + 1 + at);
    ends.find(|at| {
        line[at - 1] != b'\\' && !line.get(at + 1).is_some_and(u8::is_ascii_alphanumeric)
    })
}

/// Quoted text is a value, unless it is a JSON key or the message of a nested error.
fn is_value(line: &[u8], quoted: Range<usize>, label: &Range<usize>) -> bool {
    let (before, label) = (line[..quoted.start].trim_ascii_end(), &line[label.clone()]);
    let is_key = matches!(before, [.., b'{' | b',']) && line.get(quoted.end + 1) == Some(&b':');
    let is_argument = is_type(label) && before.ends_with(b"(") && !label.ends_with(b"KeyError");
    !(is_key || is_argument || is_one_of(label, &CAUSE_LABELS) && label != b"Error")
}
