//! Checks that a setting has one name in the CLI, manifests and clients.

use std::fs;
use std::path::{Path, PathBuf};

const PYTHON: &str = "node/clients/python/src/taskstore";
const TYPESCRIPT: &str = "node/clients/typescript/src";
const GO: &str = "node/clients/go";

fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../../..")
}

fn read(path: &str) -> String {
    fs::read_to_string(root().join(path)).expect(path)
}

fn is_separator(letter: char) -> bool {
    !letter.is_ascii_alphanumeric() && letter != '_'
}

/// Removes what may differ: case, separators, a unit suffix, and the plural that a repeatable flag lacks.
fn normalized(name: &str) -> String {
    let name = name.trim_end_matches("Ms").trim_end_matches("At");
    let name = name.replace(['-', '_'], "").to_lowercase();
    name.trim_end_matches('s').to_owned()
}

/// Returns the first word of each table row in `text` that starts with `prefix`.
fn rows<'a>(text: &'a str, prefix: &str) -> Vec<&'a str> {
    let cells = text.lines().filter_map(|line| line.split('`').nth(1));
    let names = cells.filter_map(|cell| Some(cell.split_once(prefix)?.1));
    names.filter_map(|name| name.split(' ').next()).collect()
}

fn flags(command: &str) -> Vec<String> {
    let reference = read("docs/cli.md");
    let heading = format!("# taskstore {command}\n");
    let (_, section) = reference.split_once(&heading).expect(command);
    let section = section.split("\n#").next().unwrap();
    let table = section.lines().filter(|line| line.starts_with("| `-"));
    let table = Vec::from_iter(table).join("\n");
    Vec::from_iter(rows(&table, "--").into_iter().map(str::to_owned))
}

/// Returns the fields or parameters of the declaration that starts with `head`, of which each has its own line.
fn declared(dir: &str, (file, head): (&str, &str)) -> Vec<String> {
    let source = read(&format!("{dir}/{file}"));
    let (_, rest) = source.split_once(head).expect(head);
    let ends = [
        "\n}",
        "\n    )",
        "\n\n\nclass QueueSettings",
        "\n\n\nclass GroupSettings",
    ];
    let end = ends.iter().filter_map(|end| rest.find(end)).min();
    let names = rest[..end.expect(head)].lines().filter_map(|line| {
        let (name, rest) = line.trim().split_at(line.trim().find(is_separator)?);
        (dir == GO || rest.starts_with([':', '?'])).then(|| normalized(name))
    });
    names.collect()
}

/// Each declaration is a file and its first words, for Python, TypeScript and Go.
fn assert_declared(names: &[String], declarations: [(&str, &str); 3]) {
    assert!(!names.is_empty());
    for (dir, declaration) in [PYTHON, TYPESCRIPT, GO].into_iter().zip(declarations) {
        let declared = declared(dir, declaration);
        for name in names {
            let is_declared = declared.contains(&normalized(name));
            assert!(is_declared, "{declaration:?} has no name like --{name}");
        }
    }
}

#[test]
fn queue_settings_have_one_name() {
    let mut names = flags("queue set");
    names.retain(|name| name != "group");
    let declarations = [
        ("protocol/messages.py", "class QueueSettings("),
        ("protocol/v1.ts", "interface QueueSettings {"),
        ("types.go", "type QueueConfig struct"),
    ];
    assert_declared(&names, declarations);
    let reference = read("docs/crds.md");
    let keys = Vec::from_iter(rows(&reference, "queues[].").into_iter().map(normalized));
    for name in names {
        assert!(keys.contains(&normalized(&name)), "no key like --{name}");
    }
}

#[test]
fn task_options_have_one_name() {
    let mut names = flags("task create");
    // The payload is an argument, Python sets the trace context itself, and TypeScript declares the delay elsewhere.
    let elsewhere = ["payload", "trace", "delay"];
    names.retain(|name| !elsewhere.iter().any(|it| name.starts_with(it)));
    let declarations = [
        ("protocol/messages.py", "class ScheduleOptions("),
        ("protocol/v1.ts", "interface NewTask {"),
        ("types.go", "type Options struct"),
    ];
    assert_declared(&names, declarations);
}

#[test]
fn other_options_have_one_name() {
    #[rustfmt::skip]
    let commands = [
        ("task claim", "max-tasks wait lease worker", [
            ("client/tasks.py", "def claim("),
            ("client/tasks.ts", "interface ClaimOptions"),
            ("claims.go", "type ClaimOptions struct"),
        ]),
        ("schedule set", "cron time-zone every paused", [
            ("client/schedules.py", "def set_schedule("),
            ("client/schedules.ts", "interface ScheduleOptions"),
            ("schedules.go", "type ScheduleOptions struct"),
        ]),
        ("lock", "holder lease", [
            ("client/store.py", "def lock("),
            ("client/transaction.ts", "interface AcquireOptions"),
            ("lock.go", "type LockOptions struct"),
        ]),
        ("work", "concurrency lease grace", [
            ("worker/worker.py", "def __init__(\n"),
            ("worker/worker.ts", "interface WorkerOptions"),
            ("worker.go", "type WorkerConfig struct"),
        ]),
    ];
    for (command, shared, declarations) in commands {
        let mut names = flags(command);
        names.retain(|name| shared.split(' ').any(|it| it == name));
        assert_eq!(names.len(), shared.split(' ').count(), "{command}");
        assert_declared(&names, declarations);
    }
}
