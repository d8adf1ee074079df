//! The output of commands. A command ends quietly once nobody reads its output any more, as behind `| head -1`.

use std::fmt::Arguments;
use std::io::{self, ErrorKind, IsTerminal, Write};
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::process::ExitCode;

use jiff::Timestamp;
use serde::Serialize;

/// Unwinds out of a command that cannot print, so that it still cleans up.
struct Unprinted(io::Error);

/// Prints a line to the standard output.
pub fn line(words: Arguments) {
    if let Err(error) = writeln!(io::stdout(), "{words}") {
        resume_unwind(Box::new(Unprinted(error)));
    }
}

/// Prints what a command has found: as JSON for programs, or as `text` does for people.
pub fn tell(is_json: bool, found: &impl Serialize, text: impl FnOnce()) {
    if !is_json {
        return text();
    }
    let json = serde_json::to_string_pretty(found).expect("it holds nothing that JSON cannot");
    println!("{json}");
}

/// Prints bytes as they are. On a terminal a line end follows, if there is none.
pub fn bytes(bytes: &[u8]) {
    let mut out = io::stdout().lock();
    let needs_end = out.is_terminal() && !bytes.ends_with(b"\n");
    let end: &[u8] = if needs_end { b"\n" } else { b"" };
    let written = out.write_all(bytes).and_then(|()| out.write_all(end));
    if let Err(error) = written.and_then(|()| out.flush()) {
        resume_unwind(Box::new(Unprinted(error)));
    }
}

/// Prints a line for people to the standard error.
pub fn note(words: Arguments) {
    let _ = writeln!(io::stderr(), "{words}");
}

/// Runs a command until it is done or cannot print.
pub fn while_read(command: impl FnOnce() -> ExitCode) -> ExitCode {
    let unwound = match catch_unwind(AssertUnwindSafe(command)) {
        Ok(code) => return code,
        Err(cause) => cause,
    };
    match unwound.downcast::<Unprinted>() {
        Ok(unprinted) if unprinted.0.kind() == ErrorKind::BrokenPipe => ExitCode::SUCCESS,
        Ok(unprinted) => {
            note(format_args!(
                "taskstore: the output cannot be written: {}",
                unprinted.0
            ));
            ExitCode::FAILURE
        }
        Err(panic) => resume_unwind(panic),
    }
}

/// Returns the moment that Unix milliseconds stand for, to the second.
pub fn time(ms: u64) -> String {
    let stamp = i64::try_from(ms).ok();
    let stamp = stamp.and_then(|ms| Timestamp::from_millisecond(ms).ok());
    stamp.map_or_else(|| format!("{ms} ms"), |stamp| format!("{stamp:.0}"))
}

/// Returns a text of a user's. On a terminal, characters that would control it are escaped.
pub fn safe(text: &str) -> String {
    match io::stdout().is_terminal() {
        true => escaped(text),
        false => text.to_owned(),
    }
}

fn escaped(text: &str) -> String {
    let mut out = String::with_capacity(text.len());
    for letter in text.replace("\r\n", "\n").chars() {
        match letter.is_control() && !matches!(letter, '\n' | '\t') {
            true => out.extend(letter.escape_default()),
            false => out.push(letter),
        }
    }
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_text_cannot_control_the_terminal() {
        let text = "two\r\nlines\tgrün \u{1b}[31mred\u{7}\r";
        assert_eq!(escaped(text), "two\nlines\tgrün \\u{1b}[31mred\\u{7}\\r");
    }

    #[test]
    fn other_panics_go_on() {
        let bug = catch_unwind(|| while_read(|| resume_unwind(Box::new("a bug"))));
        assert_eq!(bug.unwrap_err().downcast_ref(), Some(&"a bug"));
    }
}
