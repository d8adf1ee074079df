//! Converts a file, as tools and editors save it, into text that the YAML parser accepts.

use std::io;

use serde::de::IgnoredAny;

pub fn decode(bytes: Vec<u8>) -> io::Result<String> {
    let text = match bytes.as_chunks() {
        ([[0xff, 0xfe], units @ ..], []) => utf16(units, u16::from_le_bytes),
        ([[0xfe, 0xff], units @ ..], []) => utf16(units, u16::from_be_bytes),
        _ => String::from_utf8(bytes).ok(),
    };
    let text = text.ok_or_else(|| io::Error::other("it is not valid UTF-8 or UTF-16"))?;
    let text = text.trim_start_matches('\u{feff}');
    Ok(match serde_json::from_str::<IgnoredAny>(text) {
        Ok(_) => without_surrogates(text),
        Err(_) => text.to_owned(),
    })
}

fn utf16(units: &[[u8; 2]], read: fn([u8; 2]) -> u16) -> Option<String> {
    char::decode_utf16(units.iter().copied().map(read))
        .map(Result::ok)
        .collect()
}

/// JSON escapes an emoji as a surrogate pair, which YAML does not allow.
fn without_surrogates(mut json: &str) -> String {
    const PAIR_BYTES: usize = r"\ud83d\ude00".len();
    let mut yaml = String::new();
    while let Some(at) = json.find('\\') {
        let pair = json.get(at..at + PAIR_BYTES);
        match pair.and_then(|pair| serde_json::from_str::<char>(&format!("\"{pair}\"")).ok()) {
            Some(character) => {
                yaml += &format!("{}\\U{:08x}", &json[..at], u32::from(character));
                json = &json[at + PAIR_BYTES..];
            }
            None => {
                yaml += &json[..at + 2];
                json = &json[at + 2..];
            }
        }
    }
    yaml + json
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn utf16_and_escaped_emoji_are_decoded() {
        for write in [u16::to_le_bytes, u16::to_be_bytes] {
            let bytes = "\u{feff}a: é😀".encode_utf16().flat_map(write);
            assert_eq!(decode(bytes.collect()).unwrap(), "a: é😀");
        }
        let json = r#"["\ud83d\ude00\u00e9\u00e9", "\\ud83d\\ude00\n"]"#;
        let read: Vec<String> = serde_norway::from_str(&decode(json.into()).unwrap()).unwrap();
        assert_eq!(read, serde_json::from_str::<Vec<String>>(json).unwrap());
        assert!(decode(vec![b'a', 0xe9]).is_err());
    }
}
