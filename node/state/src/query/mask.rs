//! Replaces the variable parts of a message with `*`: ids, numbers, addresses, paths and quoted values. Error types,
//! codes and field names stay. This runs for every failed task of a search, so it makes one pass and allocates nothing.

use memchr::{memchr_iter, memmem};
use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::causes::{Label, Part, Quoted, code_digits, is_type};

/// Precedes a name in the masked text.
pub(super) const NAME_MARK: u8 = 1;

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
            // pydantic gives the path of a field a line of its own.
            if is_name(line) {
                return self.push_name(line);
            }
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
                    if word == Word::Name {
                        self.text.extend_from_slice(&line[copied..at]);
                        self.push_name(&line[range]);
                        (at, copied) = (end, end);
                        continue;
                    }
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
                b'\'' | b'"' | b'`'
                    if at != closing_quote && !follows_word() && !line[..at].ends_with(b"\\") =>
                {
                    let Some(end) = quote_end(line, at) else {
                        at += 1;
                        continue;
                    };
                    let part = Part {
                        label: &line[label.clone()],
                        before: &line[..at],
                        text: &line[at + 1..end],
                        after: &line[end + 1..],
                    };
                    closing_quote = end;
                    match part.quoted(is_name(part.text)) {
                        Quoted::Value => {
                            self.values = xxh3_64_with_seed(&line[at..end], self.values);
                            if self.keeps_values {
                                at = end;
                                continue;
                            }
                            at + 1..end
                        }
                        Quoted::Name => {
                            self.text.extend_from_slice(&line[copied..=at]);
                            self.push_name(part.text);
                            (at, copied) = (end, end);
                            continue;
                        }
                        Quoted::Text => {
                            at += 1;
                            continue;
                        }
                    }
                }
                // jsonschema and pydantic print the whole input.
                b'{' | b'[' if line[..at].ends_with(b"jsonschema.exceptions.ValidationError: ") => {
                    let closing = if byte == b'{' { b"} " } else { b"] " };
                    at..memmem::rfind(&line[at..], closing)
                        .map_or(line.len(), |bytes| at + bytes + 1)
                }
                b'=' if line[..at].ends_with(b"input_value") => {
                    let value = memmem::find(&line[at..], b", input_type=");
                    at + 1..value.map_or(line.len(), |bytes| at + bytes)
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

    /// Masks only the indexes in a path such as `items.3.price`.
    fn push_name(&mut self, name: &[u8]) {
        self.text.push(NAME_MARK);
        for part in name.split_inclusive(is_path_separator) {
            let digits = part.iter().take_while(|it| it.is_ascii_digit()).count();
            self.text.extend((digits > 0).then_some(b'*'));
            self.text.extend_from_slice(&part[digits..]);
        }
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
    Name,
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
        [b':', b'0'..=b'9', b'0'..=b'9', ..] if code_digits(word) == 0 => true,
        _ if (dots > 0 || classes & DIGIT != 0)
            && Label::of(label) == Label::Field
            && is_name(word) =>
        {
            return (end, Word::Name);
        }
        _ if classes & DIGIT != 0 => {
            let is_class =
                dots > 0 && last[0].is_ascii_uppercase() && !last.iter().any(u8::is_ascii_digit);
            let part = Part {
                label,
                before: &line[..start],
                text: word,
                after: rest,
            };
            !(is_class || is_type(last) || part.is_code())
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

/// Whether the text could name a field, like `line2` or `items[3].price`, and does not look like an id or a host.
fn is_name(text: &[u8]) -> bool {
    let is_index = |part: &&[u8]| part.iter().all(u8::is_ascii_digit);
    let is_identifier = |part: &[u8]| {
        part.iter().all(|it| CLASSES[usize::from(*it)] != 0)
            && part.iter().filter(|it| it.is_ascii_digit()).count()
                <= usize::from(!part.contains(&b'-'))
            && !(part.len() >= 6 && part.iter().all(u8::is_ascii_hexdigit))
            && !is_prefixed_id(part)
    };
    let parts = || text.split(is_path_separator);
    matches!(text, [b'a'..=b'z' | b'A'..=b'Z' | b'_', ..])
        && parts().filter(|it| !is_index(it)).all(is_identifier)
        && !parts()
            .skip(1)
            .last()
            .is_some_and(|it| is_one_of(it, &DOMAINS))
}

fn is_path_separator(byte: &u8) -> bool {
    b".[]".contains(byte)
}

/// Such as `cus_NffrFeUfNVHib`.
fn is_prefixed_id(word: &[u8]) -> bool {
    let id = word.rsplit(|it| *it == b'_').next().unwrap_or_default();
    word[0].is_ascii_lowercase()
        && (8..word.len()).contains(&id.len())
        && id.iter().any(u8::is_ascii_uppercase)
}

/// Whether a word is a random id that happens to have no digit, such as `kQzTbWxa`. Unlike a name such as `NoSuchKey`,
/// it does not consist mostly of syllables.
pub(super) fn is_random_id(word: &[u8]) -> bool {
    let mut parts = word
        .split(|it| CLASSES[usize::from(*it)] == 0)
        .filter(|it| !it.is_empty());
    let (Some(id), None) = (parts.next(), parts.next()) else {
        return false;
    };
    let is_pronounceable = |part: &&[u8]| {
        let letter = |at: usize| part.get(at).map_or(b' ', u8::to_ascii_lowercase);
        let is_vowel = |at: usize| b"aeiouy".contains(&letter(at));
        part.len() >= 3
            && (0..part.len()).any(is_vowel)
            && (is_vowel(0) || is_vowel(1) || letter(0) == b's' || b"hlrw".contains(&letter(1)))
            && (0..part.len()).all(|at| !b"jqv".contains(&letter(at)) || is_vowel(at + 1))
    };
    let parts = id.chunk_by(|_, next| next.is_ascii_lowercase());
    id.len() >= 8
        && id.iter().all(u8::is_ascii_alphabetic)
        && id.iter().any(u8::is_ascii_lowercase)
        && !is_type(id)
        && 3 * parts
            .filter(is_pronounceable)
            .map(<[u8]>::len)
            .sum::<usize>()
            <= 2 * id.len()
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
