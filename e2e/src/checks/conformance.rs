//! Checks the four clients with the conformance suite, after linting and type-checking the suite itself.

use crate::build::cargo::{NODE, compile, workspace};
use crate::build::drivers::{self, SUITE};
use crate::build::python;
use crate::process::output;
use anyhow::Result;

/// The cases mostly wait, for leases and backoff.
const CASES_AT_A_TIME: &str = "-n8";

/// Runs the sample of cases that `seed` chooses, or all of them without one.
pub async fn check(seed: Option<String>) -> Result<()> {
    let tools = python::tools().await?;
    let run = |name, arguments: &[&str]| {
        let mut command = tools.run(name, arguments);
        command.current_dir(workspace().join(SUITE));
        command
    };
    output(&mut run("ruff", &["format", "--no-cache", "--diff"])).await?;
    output(&mut run("ruff", &["check", "--no-cache"])).await?;
    output(&mut run("mypy", &["--cache-dir=/dev/null"])).await?;

    let node = compile(&[NODE]).await?.join(NODE);
    let options = ["-q", "-pno:cacheprovider", "--dist=worksteal"];
    let mut cases = run("pytest", &options);
    cases
        .arg(CASES_AT_A_TIME)
        .args(seed.map(|seed| format!("--sample={seed}")))
        .env("TASKSTORE", node);
    for (client, words) in drivers::built().await? {
        cases.env(format!("TASKSTORE_DRIVER_{client}"), command_line(&words));
    }
    crate::checks::python::pytest(&mut cases).await
}

/// Quotes the words as a shell would read them.
fn command_line(words: &[String]) -> String {
    let quote = |word: &String| format!("'{}'", word.replace('\'', r"'\''"));
    words.iter().map(quote).collect::<Vec<_>>().join(" ")
}
