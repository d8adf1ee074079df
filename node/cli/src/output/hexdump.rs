//! Prints payloads and results: text as is, binary data as a hex dump.

const ROW_BYTES: usize = 16;

pub fn print_bytes(bytes: &[u8]) {
    match std::str::from_utf8(bytes) {
        Ok("") => {}
        Ok(text) if !text.contains('\0') => super::bytes(format!("{text}\n").as_bytes()),
        _ => {
            for (row, bytes) in bytes.chunks(ROW_BYTES).enumerate() {
                println!("{}", hex_row(row * ROW_BYTES, bytes));
            }
        }
    }
}

/// Formats a row like `hexdump -C`.
fn hex_row(offset: usize, bytes: &[u8]) -> String {
    let hex: String = bytes.iter().map(|byte| format!("{byte:02x} ")).collect();
    let printable = |byte: &u8| match byte {
        b' '..=b'~' => char::from(*byte),
        _ => '.',
    };
    let ascii: String = bytes.iter().map(printable).collect();
    format!("{offset:08x}  {hex:<48} |{ascii}|")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_row_has_hex_and_ascii() {
        let row = "00000010  00 ff 61 62 7e                                   |..ab~|";
        assert_eq!(hex_row(16, b"\0\xffab~"), row);
        let full = "00000000  30 31 32 33 34 35 36 37 38 39 61 62 63 64 65 66  |0123456789abcdef|";
        assert_eq!(hex_row(0, b"0123456789abcdef"), full);
    }
}
