//! Tests that errors name the flags and keys that the user typed, in the user's units.

use clap::{Arg, Command, CommandFactory};
use serde_json::json;
use settings::{Setting, names, protocol, queue_settings, schedule_settings};
use taskstore_api::v1::declared_item::Desired;

use crate::apply_namespace::send;
use crate::queue_command::apply;
use crate::support::{Cluster, Store};

/// The commands whose flags the store checks.
const COMMANDS: [&str; 6] = ["task", "workflow", "queue", "record", "schedule", "lock"];

/// Values of this type that are at or beyond any limit.
fn extremes(value_name: &str) -> Vec<String> {
    let values: &[&str] = match value_name {
        "DURATION" => &["1ms", "36500d"],
        "TIME" => &["1971-01-01T00:00Z", "9000-01-01T00:00Z"],
        "SIZE" => &["4TB"],
        _ => return vec!["4000000000".into(), "X".repeat(70_000)],
    };
    values.iter().map(ToString::to_string).collect()
}

/// Describes what is wrong with an error about `typed`.
fn fault(error: &str, typed: &str, value: &str) -> Option<String> {
    let error = error.replace(value, "");
    let words = Vec::from_iter(error.split(|it: char| !it.is_alphanumeric() && !"_-".contains(it)));
    let is_api_name = |word: &&str| {
        let is_renamed = typed.starts_with("--") || names::name(word) != *word;
        is_renamed && word.contains('_') && protocol::fields().any(|it| it.name == *word)
    };
    let has_unit = value.starts_with(char::is_numeric) && value.ends_with(char::is_alphabetic);
    let is_bare_number =
        |word: &&str| has_unit && *word != "1973" && word.parse::<u64>().is_ok_and(|it| it >= 60);
    let is_right =
        words.contains(&typed) && !words.iter().any(|it| is_api_name(it) || is_bare_number(it));
    (!is_right).then(|| format!("{typed} {value:.20}: {error:.200}"))
}

/// Returns each command with the arguments that it needs, and each of its own flags that takes a value.
fn flags(command: &Command, path: &str) -> Vec<(String, Arg)> {
    let path = format!("{path} {}", command.get_name());
    if command.has_subcommands() {
        return command
            .get_subcommands()
            .flat_map(|it| flags(it, &path))
            .collect();
    }
    let takes_value = |it: &&Arg| it.get_long().is_some() && it.get_action().takes_values();
    let is_own =
        |it: &&Arg| it.get_help_heading() != Some("Connection options") && !it.is_hide_set();
    let own = command.get_arguments().filter(takes_value).filter(is_own);
    own.map(|arg| (path.trim().to_owned(), arg.clone()))
        .collect()
}

/// What a command needs besides the flag.
fn required(path: &str, flag: &str) -> &'static str {
    match (path, flag) {
        ("task retry" | "task cancel" | "task delete", "--queue")
        | ("workflow list" | "queue list", _) => "",
        ("task retry" | "task cancel" | "task delete", _) => "--queue a",
        (_, "--token") => "a",
        ("task complete" | "task fail" | "task release" | "task extend", _) => "a --token 1",
        ("queue set", "--group") => "a --rate-limit 1",
        ("queue pause", "--for") => "a --group a",
        ("record put", "--file") => "a",
        ("record put", _) => "a a",
        ("schedule set", "--queue") => "a --every 1h",
        ("schedule set", "--every" | "--cron") => "a --queue a",
        ("schedule set", _) => "a --queue a --cron @daily",
        ("lock", _) => "lock true",
        _ => "a",
    }
}

#[test]
#[ignore = "slow"]
fn every_flag_is_named_in_its_errors() {
    let store = Store::start();
    let cli = cli::Cli::command();
    let commands = COMMANDS.map(|name| cli.find_subcommand(name).unwrap());
    let (mut faults, mut rejected) = (Vec::new(), 0);
    for (path, arg) in commands.into_iter().flat_map(|it| flags(it, "")) {
        let flag = format!("--{}", arg.get_long().unwrap());
        let needed = required(&path, &flag).replace("--cron @daily", "--cron=0\t0\t*\t*\t*");
        let mut values = extremes(arg.get_value_names().map_or("", |it| it[0].as_str()));
        // A watch never ends.
        values.retain(|value| path != "record watch" || value.parse::<u64>().is_err());
        for value in values {
            let words = path
                .split(' ')
                .chain([&*flag, &value])
                .chain(needed.split_terminator(' '));
            let error = store.run(&Vec::from_iter(words)).err;
            assert!(
                !error.contains("required arguments"),
                "{path} {flag}: {error}"
            );
            if error.contains("INVALID_FIELD") || error.contains("TOO_LARGE") {
                rejected += 1;
                faults.extend(fault(&error, &flag, &value).map(|it| format!("{path} {it}")));
            }
        }
    }
    assert!(
        faults.is_empty() && rejected > 80,
        "{rejected} rejected: {faults:#?}"
    );
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn every_key_is_named_in_its_errors() {
    let (store, cluster) = (Store::start(), Cluster::serving(1).await);
    let in_task = schedule_settings().filter_map(Setting::nested).flatten();
    let all = (queue_settings().map(|it| (it, "queues")))
        .chain(schedule_settings().map(|it| (it, "schedules")))
        .chain(in_task.map(|it| (it, "task")));
    let (mut faults, mut rejected) = (Vec::new(), 0);
    for (setting, place) in all.filter(|(it, _)| it.keys().count() > 0 && it.nested().is_none()) {
        let (name, camel) = (setting.name(), names::camel_case(&setting.name()));
        for (key, value) in [name, camel.clone()].iter().flat_map(|key| {
            extremes(setting.value_name())
                .into_iter()
                .map(move |value| (key, value))
        }) {
            let given = if setting.field.is_list {
                json!([value])
            } else {
                json!(value)
            };
            let mut item = match (place, setting.field.name) {
                ("queues", _) => json!({}),
                (_, "every_ms") => json!({"queue": "a"}),
                _ => json!({"queue": "a", "cron": "@daily"}),
            };
            let section = if place == "queues" {
                place
            } else {
                "schedules"
            };
            match place {
                "task" => item["task"][key] = given,
                _ => item[key] = given,
            }
            let file = json!({section: {"a": item}}).to_string();
            let mut errors = vec![apply(&store, &file, &["--dry-run"]).err];
            if *key == camel && !errors[0].is_empty() {
                let desired = match place {
                    "queues" => Desired::Queue(item.to_string()),
                    _ => Desired::Schedule(item.to_string()),
                };
                errors.extend(send(&cluster, true, &[("a", &desired)]).await);
            }
            for error in errors.iter().filter(|it| !it.is_empty()) {
                rejected += 1;
                faults.extend(fault(error, key, &value));
            }
        }
    }
    assert!(
        faults.is_empty() && rejected > 80,
        "{rejected} rejected: {faults:#?}"
    );
}

#[test]
fn an_error_has_the_spelling_and_the_unit_that_were_typed() {
    let store = Store::start();
    for (line, expected) in [
        ("task get a --wait 100s", "--wait must be at most 1m"),
        (
            "task claim a --max-bytes 1GB",
            "--max-bytes must be at most 3MiB",
        ),
        (
            "task create a --max-attempts=1001",
            "--max-attempts must be at most 1000, got 1001",
        ),
        (
            "task create a --replace",
            "--unique-key is required with --unique-running or --replace",
        ),
        (
            "task create a --delay 2h --expires 1h",
            "--expires must not be before --delay",
        ),
        (
            "queue set a --backoff-initial 2m --backoff-max 1m",
            "--backoff-initial must not exceed --backoff-max (1m)",
        ),
        ("lock --lease 1ms a true", "--lease must be 100ms to 1d"),
    ] {
        store
            .line(line)
            .assert_failed(&format!("INVALID_FIELD: {expected}\n"));
    }
    store
        .line("task get a --wait 100s --json")
        .assert_failed("wait_ms must be 0 to 60000");
    let file = "queues: {a: {rateLimit: 1, ratePeriod: 30d}}";
    apply(&store, file, &[]).assert_failed("queue a: ratePeriod must be at most 1d\n");
}

#[test]
fn an_error_in_a_file_names_its_line_and_its_cause() {
    let store = Store::start();
    for (settings, expected) in [
        (
            "every: 1h",
            "queues.yaml: line 2: schedule a: queue is required",
        ),
        (
            "queue: q\n    cron: 61 * * * *",
            "queues.yaml: line 4: schedule a: cron",
        ),
        (
            "queue: q\n\tevery: 1h",
            "queues.yaml: line 4: YAML needs spaces here, not a tab",
        ),
    ] {
        let file = format!("schedules:\n  a:\n    {settings}\n");
        apply(&store, &file, &[]).assert_failed(expected);
    }
}
