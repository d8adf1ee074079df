//! Runs the demo, with both its kills, on a part of its input.

use super::TestContext;
use crate::demo;
use anyhow::{Result, ensure};

/// This many tasks give some seconds of work before and after each kill.
const TASKS: usize = 6_000;

pub async fn short(test: TestContext) -> Result<()> {
    let report = demo::run_demo(&test.cluster, &test.namespace, Some(TASKS)).await?;
    for (name, value) in report.measurements() {
        test.measure(name, value);
    }
    ensure!(
        report.is_good(),
        "{}\n{}",
        report.table(),
        report.last_line()
    );
    Ok(())
}
