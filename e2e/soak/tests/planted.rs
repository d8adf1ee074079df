//! Checks that the soak test fails when the store really loses writes or grows.

use std::process::{Command, Stdio};

/// Returns the failures of a run.
fn failures(plant: &str, minutes: &str) -> Vec<String> {
    let binary = env!("CARGO_BIN_EXE_taskstore-soak-member");
    let report_dir = tempfile::tempdir().unwrap();
    let mut soak = Command::new(env!("CARGO_BIN_EXE_taskstore-soak"));
    soak.args(["--plant", plant, "--minutes", minutes]);
    soak.arg("--binary").arg(binary);
    soak.arg("--report-dir").arg(report_dir.path());
    let output = soak.stderr(Stdio::inherit()).output().unwrap();
    let summary = String::from_utf8(output.stdout).unwrap();
    println!("{summary}");
    assert_eq!(output.status.code(), Some(1));
    assert!(report_dir.path().join("report.html").exists());
    let failures = summary
        .lines()
        .filter_map(|line| line.strip_prefix("FAILED: "));
    failures.map(String::from).collect()
}

#[test]
#[ignore = "cargo verify soak --all"]
fn a_planted_lost_write_fails_the_run() {
    let failures = failures("lost-write", "1");
    assert!(failures.iter().any(|it| it.contains("lost write: ")));
}

#[test]
#[ignore = "cargo verify soak --all"]
fn a_planted_leak_fails_the_run() {
    let failures = failures("leak", "10");
    for metric in ["live heap", "state", "standby's live heap"] {
        assert!(failures.contains(&format!("{metric} (MiB) keeps growing")));
    }
}
