//! Starts the harness for a command that also needs the product's binaries. `cargo run` builds only what it runs, and
//! two sequential builds leave a core idle. This launcher compiles in a second, starts one build of everything, and
//! runs the harness as soon as it is ready.

use std::env;
use std::io::{BufRead, BufReader, Result};
use std::path::PathBuf;
use std::process::{Command, ExitCode, Stdio};

const HARNESS: &str = "taskstore-e2e";
const PROGRAMS: [&str; 4] = [
    HARNESS,
    "taskstore",
    "taskstore-relay",
    "taskstore-operator",
];

fn main() -> Result<ExitCode> {
    let mut cargo = Command::new(env::var_os("CARGO").unwrap_or_else(|| "cargo".into()));
    // Build scripts that read the variables about this package would run again.
    let names = env::vars_os().filter_map(|(name, _)| name.into_string().ok());
    for name in
        names.filter(|name| name.starts_with("CARGO_MANIFEST_") || name.starts_with("CARGO_PKG_"))
    {
        cargo.env_remove(name);
    }
    cargo.args(["unoptimized", "--message-format=json-render-diagnostics"]);
    cargo.args(PROGRAMS.map(|name| format!("--bin={name}")));
    let mut build = cargo.stdout(Stdio::piped()).spawn()?;
    let mut messages = BufReader::new(build.stdout.take().expect("it was just piped")).lines();
    let ready = format!("/{HARNESS}\"");
    while let Some(line) = messages.next().transpose()? {
        if line.contains("\"executable\":\"") && line.contains(&ready) {
            // The build continues, and must not block on a full pipe.
            std::thread::spawn(move || messages.for_each(drop));
            return harness();
        }
    }
    build.wait()?;
    Ok(ExitCode::FAILURE)
}

fn harness() -> Result<ExitCode> {
    let mut harness = Command::new(env::current_exe()?.with_file_name(HARNESS));
    // Cargo has set this variable to the directory of this crate, but the harness expects its own.
    if let Some(own) = env::var_os("CARGO_MANIFEST_DIR").map(PathBuf::from) {
        harness.env("CARGO_MANIFEST_DIR", own.parent().unwrap_or(&own));
    }
    harness.env("TASKSTORE_STARTED_BY", std::process::id().to_string());
    let code = harness.args(env::args_os().skip(1)).status()?.code();
    let code = code.and_then(|code| u8::try_from(code).ok());
    Ok(code.map_or(ExitCode::FAILURE, ExitCode::from))
}
