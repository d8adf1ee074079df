//! Text output for records.

use taskstore_api::v1;

use crate::output::time;

const INLINE_BYTES_MAX: usize = 200;

pub fn print_written(key: &str, done: &str, written: &v1::WriteResponse) {
    match written.found.first() {
        _ if written.done => println!("{key} {done}, revision {}", written.revision),
        Some(record) => eprintln!("not {done}: {}", line(record)),
        None => eprintln!("not {done}: record {key} not found"),
    }
}

pub fn print_changes(response: &v1::ChangesResponse) {
    for change in &response.changes {
        let record = change.record.clone().unwrap_or_default();
        match change.removed {
            true => println!("{}  deleted, revision {}", record.key, record.revision),
            false => println!("{}", line(&record)),
        }
    }
}

/// Formats a record on one line. Shows only the size of a long, binary or multi-line value.
pub fn line(record: &v1::Record) -> String {
    let value = match std::str::from_utf8(&record.value) {
        Ok("") => "(empty)".to_owned(),
        Ok(text) if text.len() <= INLINE_BYTES_MAX && !text.contains(char::is_control) => {
            text.to_owned()
        }
        _ => format!("({} bytes)", record.value.len()),
    };
    let mut line = format!("{}  {value}  revision {}", record.key, record.revision);
    if record.expires_ms > 0 {
        line += &format!(", until {}", time(record.expires_ms));
    }
    if record.lease_token > 0 {
        line += &format!(", locked by {:?}", record.holder);
    }
    line
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_record_is_one_line_whatever_its_value() {
        let record = v1::Record {
            key: "alias/products".into(),
            value: "products-v2".into(),
            revision: 7,
            ..Default::default()
        };
        assert_eq!(line(&record), "alias/products  products-v2  revision 7");
        let leased = v1::Record {
            value: "two\nlines".into(),
            expires_ms: 1_000,
            holder: "pod-1".into(),
            lease_token: 7,
            ..record
        };
        assert_eq!(
            line(&leased),
            "alias/products  (9 bytes)  revision 7, until 1970-01-01T00:00:01Z, locked by \"pod-1\""
        );
    }
}
