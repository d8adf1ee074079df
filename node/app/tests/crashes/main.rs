//! Crash tests for every step that changes a file. Before and after each step, a member is started from the volume as
//! it is, and from what a power loss would leave of it. The member must have everything that was acknowledged and
//! nothing that was never requested. A sample has a quarter of these crashes. `TASKSTORE_TRIALS=all` has all of them,
//! and crashes the starts at each of their steps too.
//!
//! If only the process is killed, the page cache survives, so the next process finds a plain copy of the volume.
//! `log_faults` tests power loss within the log's files, sector by sector.
//!
//! `CRASH_SCENARIO=load` runs one scenario. `CRASH_WITHOUT_SYNC=SnapshotSync` ignores the fsyncs of one step, to check that
//! a test notices.

extern crate taskstore_app as app;

mod crash_test;
mod expected;
mod history;
mod member;
mod recorder;
mod restore_cases;
mod restores;
mod rewrite_cases;
mod rewrites;
mod scenarios;
mod volume;

use storage::step::Step;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn a_member_restarts_with_all_acknowledged_data_after_a_crash_at_any_step() {
    let report = scenarios::run_all().await;
    let is_whole = trials::is_all() && std::env::var(scenarios::ONLY).is_err();
    let never: Vec<_> = Step::ALL
        .iter()
        .filter(|step| !report.steps.contains_key(step))
        .collect();
    println!(
        "crash steps: scenarios={} steps={} of {} crashes={} restarts={} wrong={}",
        report.scenarios,
        report.steps.len(),
        Step::ALL.len(),
        report.crashes,
        report.starts,
        report.wrong.len()
    );
    for wrong in report.wrong.iter().take(40) {
        println!("{wrong}");
    }
    assert!(report.wrong.is_empty(), "{} of them", report.wrong.len());
    assert!(never.is_empty() || !is_whole, "never crashed: {never:?}");
}
