//! Conventions that the compiler cannot check: which code is pure, who may use openraft and sled, and file headers.

#[path = "tidy/imports.rs"]
mod imports;
#[path = "tidy/paths.rs"]
mod paths;

use std::collections::BTreeSet;
use std::ffi::OsStr;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use regex::Regex;

/// Code that must be pure.
const PURE: &[&str] = &[
    "node/state/src",
    "operator/src/actions",
    "operator/src/namespaces/decide.rs",
    "operator/src/namespaces/inventory.rs",
    "operator/src/namespaces/status.rs",
    "operator/src/plan",
    "operator/src/resources",
    "operator/src/restores/next.rs",
    "operator/src/status",
    "operator/src/world",
    "crds/src",
];
const NOT_PURE: &[&str] = &["crds/src/bin", "node/state/src/tests/capacity/floods.rs"];
/// Pure code must not await, or use a clock, randomness, a Kubernetes client, a storage engine or Raft.
const IMPURE: &[&str] = &[
    "async fn",
    ".await",
    "tokio::",
    "Instant::now",
    "SystemTime::now",
    "Timestamp::now",
    "Zoned::now",
    "fastrand",
    "host::",
    "clock::now",
    "Uuid::now_v7",
    "Uuid::new_v4",
    "kube::Client",
    "kube::client",
    "kube::Api",
    "kube::{Api",
    "sled",
    "openraft",
];
/// Code that `cargo sim` runs.
const SIMULATED: &[&str] = &[
    "node/app/src",
    "node/backup/src",
    "node/clients/rust/src",
    "node/member/src",
    "node/raft/src",
    "node/server/src",
    "node/service/src",
    "node/storage/src",
    "node/wire/src",
    "operator/src",
];
const NOT_SIMULATED: &[&str] = &[
    "node/backup/src/bucket",
    "operator/src/bin",
    "operator/src/plugin",
    "operator/src/server.rs",
];
const BYPASSES_HOST: &[&str] = &[
    "SystemTime::now",
    "Timestamp::now",
    "std::time::Instant",
    "Uuid::now_v7",
    "Uuid::new_v4",
    "std::thread::spawn",
    "std::thread::Builder",
    "task::spawn_blocking",
    "tokio::fs",
    "tokio::net",
    "process::exit",
];
const SEES_OPENRAFT: &[&str] = &[
    "e2e/fuzz",
    "node/app/tests",
    "node/raft",
    "node/server/tests",
    "node/storage",
];
/// Markers of unfinished code or tests. An ignored test must give its reason.
const STUBS: &[&str] = &["todo!(", "unimplemented!(", "#[ignore]"];

#[test]
fn every_source_file_has_a_header() {
    check(|_, text| (!text.starts_with("//!")).then(|| "does not open with //!".to_owned()));
}

#[test]
fn nothing_is_left_unfinished() {
    check(|path, text| {
        if path.ends_with("e2e/tests/tidy.rs") {
            return None;
        }
        lines(text).find_map(|(line, code)| {
            STUBS
                .iter()
                .find(|stub| code.contains(*stub))
                .map(|stub| format!("line {line} contains {stub}"))
        })
    });
}

#[test]
fn pure_code_has_no_side_effects() {
    check(|path, text| {
        if !within(path, PURE) || within(path, NOT_PURE) {
            return None;
        }
        code(text).find_map(|(line, code)| {
            IMPURE
                .iter()
                .find(|word| has_word(code, word))
                .map(|word| format!("line {line} uses {word}"))
        })
    });
}

#[test]
fn simulated_code_reaches_the_system_through_host() {
    check(|path, text| {
        let is_test = path
            .iter()
            .any(|part| part == "tests" || part == "tests.rs" || part == "testing");
        if !within(path, SIMULATED) || within(path, NOT_SIMULATED) || is_test {
            return None;
        }
        code(text).find_map(|(line, code)| {
            let word = BYPASSES_HOST.iter().find(|word| has_word(code, word))?;
            Some(format!(
                "line {line} uses {word}, which the simulator cannot control"
            ))
        })
    });
}

#[test]
fn only_raft_and_storage_use_openraft() {
    check(|path, text| {
        // The cost benchmark groups symbols by their crate's name.
        let only_names_it = ["e2e/tests/tidy.rs", "taskstore-bench-cost/profile.rs"];
        if within(path, SEES_OPENRAFT) || only_names_it.iter().any(|file| path.ends_with(file)) {
            return None;
        }
        code(text).find_map(|(line, code)| {
            has_word(code, "openraft").then(|| format!("line {line} uses openraft"))
        })
    });
}

#[test]
fn only_one_file_uses_sled() {
    check(|path, text| {
        if path == Path::new("node/storage/src/spill.rs") || path.ends_with("e2e/tests/tidy.rs") {
            return None;
        }
        code(text).find_map(|(line, code)| {
            has_word(code, "sled::").then(|| format!("line {line} uses sled"))
        })
    });
}

#[test]
fn members_and_the_operator_do_not_depend_on_the_client() {
    let tree = "tree --frozen --workspace --all-features --edges=normal --prefix=none --invert=taskstore-client";
    let mut cargo = Command::new(env!("CARGO"));
    let output = cargo.args(tree.split(' ')).current_dir(root()).output();
    let output = output.expect("cargo runs");
    let dependents = String::from_utf8_lossy(&output.stdout);
    let depends = |name: &str| dependents.contains(&format!("taskstore-{name} "));
    assert!(depends("api"), "{output:?}");
    for name in "state storage raft backup service member server app operator".split(' ') {
        assert!(!depends(name), "{name} depends on it:\n{dependents}");
    }
}

#[test]
fn product_code_names_a_feature_instead_of_a_level() {
    let level = r"(?:level|level_max|level_known)(?:\(\))?(?:\.0)?\)*";
    let compares = r" (?:[<>]=?|[=!]=) ";
    let digit = Regex::new(&format!(
        r"{level}{compares}\d|\b\d+{compares}[\w.]*{level}\b|match [^{{]*{level} \{{\s+[(.=]*\d|\bLevel(?:::from)?\(\d"
    ));
    let digit = digit.expect("a valid pattern");
    check(|path, text| {
        let is_test = path.iter().any(|part| {
            ["tests", "tests.rs", "testing", "bench"]
                .map(OsStr::new)
                .contains(&part)
        });
        if is_test || path == Path::new("node/proto/src/level.rs") || path.starts_with("e2e") {
            return None;
        }
        let code: Vec<&str> = code(text).map(|(_, code)| code).collect();
        let code = code.join("\n");
        let found = digit.find(&code)?.as_str();
        Some(format!("use `level.has(Feature::…)`, not `{found}`"))
    });
}

fn root() -> &'static Path {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).parent();
    root.expect("the crate lies in the workspace")
}

/// Applies a rule to every Rust file, and fails with all violations.
fn check(rule: impl Fn(&Path, &str) -> Option<String>) {
    let root = root();
    let mut files = Vec::new();
    for dir in ["crds", "node", "operator", "e2e"] {
        collect(&root.join(dir), &mut files);
    }
    assert!(
        files.len() > 20,
        "only {} source files were found: the rules are not being checked",
        files.len()
    );
    let broken: Vec<String> = files
        .iter()
        .filter_map(|file| {
            let path = file
                .strip_prefix(root)
                .expect("files were found below the root");
            let text = fs::read_to_string(file).expect("source files are readable");
            rule(path, &text).map(|what| format!("{}: {what}", path.display()))
        })
        .collect();
    assert!(
        broken.is_empty(),
        "{} files break this rule:\n{}",
        broken.len(),
        broken.join("\n")
    );
}

fn collect(dir: &Path, files: &mut Vec<PathBuf>) {
    for entry in fs::read_dir(dir)
        .expect("source directories are readable")
        .flatten()
    {
        let path = entry.path();
        let is_ours = entry.file_name() != "target" && entry.file_name() != "node_modules";
        if path.is_dir() && is_ours {
            collect(&path, files);
        } else if path.extension().is_some_and(|end| end == "rs") {
            files.push(path);
        }
    }
    files.sort();
}

fn within(path: &Path, dirs: &[&str]) -> bool {
    dirs.iter().any(|dir| path.starts_with(dir))
}

/// Returns the numbered lines without comments, up to the file's test module.
fn code(text: &str) -> impl Iterator<Item = (usize, &str)> {
    let begin = ["mod tests {", "pub(crate) mod tests {"];
    let begin = begin.map(|begin| text.find(&format!("\n#[cfg(test)]\n{begin}")));
    let tests = begin.into_iter().flatten().min().unwrap_or(text.len());
    lines(&text[..tests])
}

fn lines(text: &str) -> impl Iterator<Item = (usize, &str)> {
    text.lines()
        .enumerate()
        .map(|(at, line)| (at + 1, line.split("//").next().unwrap_or_default()))
}

/// Whether `word` occurs other than as a part of a longer identifier.
fn has_word(code: &str, word: &str) -> bool {
    let is_name = |char: char| char.is_alphanumeric() || char == '_';
    code.match_indices(word).any(|(at, _)| {
        let extends_left = word.starts_with(is_name) && code[..at].ends_with(is_name);
        let extends_right = word.ends_with(is_name) && code[at + word.len()..].starts_with(is_name);
        !extends_left && !extends_right
    })
}

/// Otherwise a test of one crate, or the harness, compiles libraries a second time.
#[test]
fn one_crate_enables_every_feature_of_every_library() {
    let libraries = |selection: &str| {
        let tree = format!(
            "tree --frozen --target=host-tuple --prefix=none --format={{p}}/{{f}} {selection}"
        );
        let mut cargo = Command::new(env!("CARGO"));
        cargo.args(tree.split(' ')).current_dir(root());
        let output = cargo.output();
        let output = String::from_utf8(output.expect("cargo runs").stdout).expect("text");
        let lines = output.lines().map(|line| line.trim_end_matches(" (*)"));
        let lines = lines.filter(|line| !line.is_empty() && !line.starts_with("taskstore-"));
        BTreeSet::from_iter(lines.map(String::from))
    };
    let (all, own) = (
        libraries("--workspace"),
        libraries("--package=taskstore-features"),
    );
    assert!(all.len() > 100, "{all:?}");
    assert_eq!(&all - &own, BTreeSet::new(), "add these to e2e/features");
}
