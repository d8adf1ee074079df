//! Runs the manual's `sh dev` examples with bash, curl, jq and Python, each page against its own `taskstore dev`.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use cluster::Dev;

#[path = "../../e2e/src/docs.rs"]
mod docs;

const TASKSTORE: &str = env!("CARGO_BIN_EXE_taskstore");
/// Per page.
const TIMEOUT_SECONDS: &str = "120";
const READY: &str =
    "curl -s --retry 100 --retry-all-errors --retry-delay 1 -f localhost:7403/ready\n";

#[test]
#[ignore = "needs curl, jq and Python"]
fn the_manuals_examples_work_against_a_dev_store() {
    let pages = pages();
    let mut runs = 0;
    for page in &pages {
        let text = fs::read_to_string(page).expect("a page is readable");
        let script = docs::script(&text, docs::Target::Dev);
        let script = script.unwrap_or_else(|why| panic!("{}: {why}", page.display()));
        if let Some(script) = script {
            run(page, &script);
            runs += 1;
        }
    }
    assert!(runs >= 3, "{runs} of {} pages show commands", pages.len());
}

fn pages() -> Vec<PathBuf> {
    // Set to run the manual of the last release.
    let given = std::env::var_os("TASKSTORE_MANUAL").map(PathBuf::from);
    let root = given.unwrap_or_else(|| Path::new(env!("CARGO_MANIFEST_DIR")).join(".."));
    let listed = fs::read_dir(root.join("docs")).expect("there are pages");
    let mut pages: Vec<PathBuf> = listed
        .map(|page| page.expect("listed").path())
        .filter(|path| path.extension().is_some_and(|extension| extension == "md"))
        .collect();
    pages.push(root.join("README.md"));
    pages.sort();
    pages
}

fn run(page: &Path, script: &str) {
    let dir = tempfile::tempdir().expect("a temporary directory");
    // The README's examples run in a checkout.
    std::os::unix::fs::symlink(env!("CARGO_MANIFEST_DIR"), dir.path().join("node")).unwrap();
    let store = Dev::start(TASKSTORE, tempfile::tempdir().unwrap(), &[]).unwrap();
    let ports = [
        ("localhost:7400", store.address()),
        ("localhost:7403", store.health_address()),
    ];
    let file = dir.path().join("page.sh");
    let script = docs::rewritten(&format!("{READY}{script}"), &ports);
    fs::write(&file, script).expect("written");

    let bin_dir = Path::new(TASKSTORE).parent().map(Path::to_path_buf);
    let inherited = std::env::var_os("PATH").unwrap_or_default();
    let path = std::env::join_paths(bin_dir.into_iter().chain(std::env::split_paths(&inherited)));
    let output = Command::new("timeout")
        .args(["--kill-after=5", TIMEOUT_SECONDS, "bash", "-x", "page.sh"])
        .current_dir(dir.path())
        .env("PATH", path.expect("PATH entries can be joined again"))
        .env("TASKSTORE_ENDPOINTS", store.address())
        .stdin(Stdio::null())
        .output()
        .expect("bash starts");
    assert!(
        output.status.success(),
        "{} ({}):\n{}{}",
        page.display(),
        output.status,
        String::from_utf8_lossy(&output.stdout),
        String::from_utf8_lossy(&output.stderr)
    );
}
