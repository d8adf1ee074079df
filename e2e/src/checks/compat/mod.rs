//! Checks that programs of the supported earlier releases keep working.
//!
//! `tools`, `derives` and `rust` compare the protocol and the clients, `kubernetes` the CRDs and charts, and `member`
//! what a running member publishes. None of them sees behaviour, so `manual` also runs each release's examples, and
//! `clients` its tests.

mod clients;
mod derives;
mod kubernetes;
mod manual;
pub mod member;
mod rust;
mod tools;

use crate::build::baseline;
use crate::build::cargo::{NODE, compile};
use crate::checks::nextest;
use crate::process::output;
use anyhow::{Result, ensure};
pub use clients::check as check_clients;
pub use manual::check as check_manuals;
pub use rust::check as check_crates;

pub async fn check() -> Result<()> {
    let mut problems = Vec::new();
    let mut note = |what: String, result: Result<()>| {
        problems.extend(result.err().map(|error| format!("{what}: {error:#}")));
    };
    let today = member::Surface::of(&compile(&[NODE]).await?.join(NODE)).await?;
    note("HTTP".into(), today.compare_http().await);
    for release in baseline::ALL {
        let old = release.source().await?;
        for (surface, result) in [
            ("protobuf", tools::protobuf(&old).await),
            ("Rust messages", derives::compare(&old)),
            ("Python", tools::python(&old).await),
            ("Go", tools::go_module(&old).await),
            ("CRDs", kubernetes::crds(&old)),
            ("Helm values", kubernetes::helm_values(&old)),
            ("metrics", today.compare_metrics(&old)),
        ] {
            note(format!("{surface} of {:.8}", release.commit), result);
        }
    }
    note("the Python scripts".into(), tools::lint_scripts().await);
    let mut flags = nextest::tests(&["--lib", "--filterset=test(released_flag)"]).await?;
    note("CLI flags".into(), output(&mut flags).await.map(drop));
    ensure!(
        problems.is_empty(),
        "these have changed:\n{}",
        problems.join("\n")
    );
    Ok(())
}
