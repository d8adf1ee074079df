//! Command output. A command exits quietly when its stdout is closed, as in `| head -1`.
//!
//! Lines have their control characters escaped even in a pipe, because it may end in a terminal.

pub mod columns;
pub mod hexdump;
pub mod table;

use std::fmt::Arguments;
use std::io::{self, ErrorKind, IsTerminal, Write};
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::process::ExitCode;

use jiff::Timestamp;
use serde::Serialize;

/// The unwind payload for a failed write. Unwinding, unlike exiting, lets the command clean up.
struct StdoutError(io::Error);

pub fn stdout_line(args: Arguments) {
    if let Err(error) = writeln!(io::stdout(), "{}", escaped(&args.to_string())) {
        resume_unwind(Box::new(StdoutError(error)));
    }
}

pub fn print_json_or(is_json: bool, value: &impl Serialize, text: impl FnOnce()) {
    if !is_json {
        return text();
    }
    let json = serde_json::to_string_pretty(value).expect("output is serializable");
    println!("{json}");
}

/// Prints raw bytes, except on a terminal.
pub fn bytes(bytes: &[u8]) {
    let mut out = io::stdout();
    if out.is_terminal() {
        let text = String::from_utf8_lossy(bytes);
        return text.lines().for_each(|line| println!("{line}"));
    }
    if let Err(error) = out.write_all(bytes).and_then(|()| out.flush()) {
        resume_unwind(Box::new(StdoutError(error)));
    }
}

pub fn stderr_line(args: Arguments) {
    let _ = writeln!(io::stderr(), "{}", escaped(&args.to_string()));
}

/// Runs a command, and turns a failed write to stdout into an exit code.
pub fn catch_stdout_error(command: impl FnOnce() -> ExitCode) -> ExitCode {
    let unwound = match catch_unwind(AssertUnwindSafe(command)) {
        Ok(code) => return code,
        Err(cause) => cause,
    };
    match unwound.downcast::<StdoutError>() {
        Ok(failed) if failed.0.kind() == ErrorKind::BrokenPipe => ExitCode::SUCCESS,
        Ok(failed) => {
            eprintln!("taskstore: cannot write to stdout: {}", failed.0);
            ExitCode::FAILURE
        }
        Err(panic) => resume_unwind(panic),
    }
}

/// Formats Unix milliseconds, to the second.
pub fn time(ms: u64) -> String {
    let stamp = i64::try_from(ms).ok();
    let stamp = stamp.and_then(|ms| Timestamp::from_millisecond(ms).ok());
    stamp.map_or_else(|| format!("{ms} ms"), |stamp| format!("{stamp:.0}"))
}

/// Uses JSON's notation, so that JSON output keeps its value.
pub fn escaped(text: &str) -> String {
    let mut out = String::with_capacity(text.len());
    for character in text.replace("\r\n", "\n").chars() {
        match character.is_control() && !matches!(character, '\n' | '\t') {
            true => out += &format!("\\u{:04x}", u32::from(character)),
            false => out.push(character),
        }
    }
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn control_characters_are_escaped() {
        let text = "two\r\nlines\tgrün \u{1b}[31mred\u{7}\r";
        assert_eq!(
            escaped(text),
            "two\nlines\tgrün \\u001b[31mred\\u0007\\u000d"
        );
    }

    #[test]
    fn other_panics_propagate() {
        let bug = catch_unwind(|| catch_stdout_error(|| resume_unwind(Box::new("a bug"))));
        assert_eq!(bug.unwrap_err().downcast_ref(), Some(&"a bug"));
    }
}
