//! Finds text in payloads.

use memchr::memmem::Finder;

pub struct PayloadText {
    /// The text, and how JSON encoders may have escaped it.
    spellings: Vec<Finder<'static>>,
    lower_case: Vec<u8>,
}

impl PayloadText {
    /// `text` is in ASCII lower case.
    pub fn new(text: &str) -> PayloadText {
        let json = serde_json::Value::from(text).to_string();
        let json = &json[1..json.len() - 1];
        let mut spellings = vec![
            text.to_owned(),
            json.to_owned(),
            // Python.
            escaped(json, |it| !it.is_ascii()),
            // Go.
            escaped(json, |it| "<>&".contains(it)),
            // PHP.
            escaped(json, |it| !it.is_ascii()).replace('/', r"\/"),
        ];
        spellings.sort();
        spellings.dedup();
        PayloadText {
            spellings: spellings
                .iter()
                .map(|it| Finder::new(it).into_owned())
                .collect(),
            lower_case: Vec::new(),
        }
    }

    pub fn is_in(&mut self, payload: &[u8]) -> bool {
        self.lower_case.clear();
        self.lower_case
            .extend(payload.iter().map(u8::to_ascii_lowercase));
        self.spellings
            .iter()
            .any(|it| it.find(&self.lower_case).is_some())
    }
}

fn escaped(text: &str, is_escaped: fn(char) -> bool) -> String {
    let spell = |it: char| match is_escaped(it) {
        true => it
            .encode_utf16(&mut [0; 2])
            .iter()
            .map(|unit| format!(r"\u{unit:04x}"))
            .collect::<Vec<_>>()
            .concat(),
        false => it.into(),
    };
    text.chars().map(spell).collect()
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
}
