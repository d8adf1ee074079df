//! Finds text in payloads.

use std::borrow::Cow;

use memchr::memchr;
use memchr::memmem::Finder;

/// How often JSON may be nested in a JSON string. Each level costs a pass over the payload.
const NESTING_MAX: usize = 8;

pub struct PayloadText {
    finder: Finder<'static>,
    lower_case: Vec<u8>,
}

impl PayloadText {
    /// `text` is in ASCII lower case.
    pub fn new(text: &str) -> PayloadText {
        PayloadText {
            finder: Finder::new(text).into_owned(),
            lower_case: Vec::new(),
        }
    }

    pub fn is_in(&mut self, payload: &[u8]) -> bool {
        let levels =
            std::iter::successors(Some(Cow::from(payload)), |it| unescape(it).map(Cow::from));
        levels.take(1 + NESTING_MAX).any(|level| {
            self.lower_case.clear();
            self.lower_case
                .extend(level.iter().map(u8::to_ascii_lowercase));
            self.finder.find(&self.lower_case).is_some()
        })
    }
}

/// Decodes one level of JSON escapes, if there are any. The payload need not be valid JSON.
fn unescape(payload: &[u8]) -> Option<Vec<u8>> {
    let (mut decoded, mut copied, mut at) = (Vec::new(), 0, 0);
    while let Some(skipped) = memchr(b'\\', &payload[at..]) {
        at += skipped;
        let Some((character, bytes)) = escape(&payload[at..]) else {
            at += 1;
            continue;
        };
        decoded.extend_from_slice(&payload[copied..at]);
        decoded.extend_from_slice(character.encode_utf8(&mut [0; 4]).as_bytes());
        at += bytes;
        copied = at;
    }
    (copied > 0).then(|| {
        decoded.extend_from_slice(&payload[copied..]);
        decoded
    })
}

/// Returns the character of the escape that `text` begins with, and the length of that escape.
fn escape(text: &[u8]) -> Option<(char, usize)> {
    let character = match text.get(1)? {
        byte @ (b'"' | b'\\' | b'/') => char::from(*byte),
        b'b' => '\u{8}',
        b'f' => '\u{c}',
        b'n' => '\n',
        b'r' => '\r',
        b't' => '\t',
        _ => {
            let units = text.as_chunks::<6>().0.iter().map_while(|unit| {
                let digits = str::from_utf8(unit.strip_prefix(br"\u")?).ok()?;
                u16::from_str_radix(digits, 16).ok()
            });
            let character = char::decode_utf16(units).next()?.ok()?;
            return Some((character, 6 * character.len_utf16()));
        }
    };
    Some((character, 2))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_is_found_however_json_has_escaped_it() {
        let mut text = PayloadText::new("josé <a/b>");
        for payload in [
            "JOSé <A/b>",
            r"Jos\u00E9 <a/b>",
            r"josé \u003ca/b\u003e",
            r"jos\u00e9 <a\/b>",
        ] {
            assert!(
                text.is_in(&[b"\xff", payload.as_bytes()].concat()),
                "{payload}"
            );
        }
        assert!(!text.is_in(b"jose <a/b>"));
    }

    #[test]
    fn invalid_escapes_hide_nothing() {
        let payload = br"\x \ud83d \u00 \ud83d\ude00\t\u0041 c:\\new \";
        for text in ["😀\ta", r"c:\new", r"\u0041"] {
            assert!(PayloadText::new(text).is_in(payload), "{text}");
        }
    }
}
