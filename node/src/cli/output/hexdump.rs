//! Shows payloads and results to people: texts as they are, and other bytes as numbers, beside the letters
//! among them.

use super::safe;

const ROW_BYTES: usize = 16;

pub fn print_bytes(bytes: &[u8]) {
    match std::str::from_utf8(bytes) {
        Ok("") => {}
        Ok(text) if !text.contains('\0') => println!("{}", safe(text)),
        _ => {
            for (row, bytes) in bytes.chunks(ROW_BYTES).enumerate() {
                println!("{}", dumped(row * ROW_BYTES, bytes));
            }
        }
    }
}

/// Returns a row in the form of `hexdump -C`.
fn dumped(offset: usize, bytes: &[u8]) -> String {
    let numbers: String = bytes.iter().map(|byte| format!("{byte:02x} ")).collect();
    let letter = |byte: &u8| match byte {
        b' '..=b'~' => char::from(*byte),
        _ => '.',
    };
    let letters: String = bytes.iter().map(letter).collect();
    format!("{offset:08x}  {numbers:<48} |{letters}|")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_row_has_numbers_and_letters() {
        let row = "00000010  00 ff 61 62 7e                                   |..ab~|";
        assert_eq!(dumped(16, b"\0\xffab~"), row);
        let full = "00000000  30 31 32 33 34 35 36 37 38 39 61 62 63 64 65 66  |0123456789abcdef|";
        assert_eq!(dumped(0, b"0123456789abcdef"), full);
    }
}
