//! Tests argument parsing, including the hidden aliases.

use std::collections::BTreeSet;

use clap::error::ErrorKind;

use super::*;

#[test]
fn the_command_line_is_consistent() {
    Cli::command().debug_assert();
}

#[test]
fn the_operators_arguments_are_accepted() {
    let arguments = "taskstore member --data-dir=/data --tls-dir=/tls --cluster-id=c --incarnation=1 \
                     --member-id=4294967297 --volume-uid=v --name=demo-1-1.demo-peers.shop.svc --inspect";
    let cli = Cli::try_parse_from(arguments.split_whitespace()).unwrap();
    let Command::Member(member) = cli.command else {
        panic!("{cli:?}")
    };
    assert_eq!(
        (member.member_id, member.listen.peer_port),
        ((1 << 32) + 1, 7402)
    );
    let times = (
        member.heartbeat_ms,
        member.election_ms_min,
        member.election_ms_max,
    );
    assert_eq!(times, (100, 400, 700));
}

#[test]
fn a_value_may_begin_with_a_dash() {
    let parse = |line: &[&str]| {
        let whole = ["taskstore", "task"].iter().chain(line);
        let Command::Task(task) = Cli::try_parse_from(whole).unwrap().command else {
            panic!("{line:?}")
        };
        format!("{:?}", task.action)
    };
    for value in ["-5", "--- yaml", "--full", "--", "-n"] {
        let created = parse(&["create", "q", "--payload", value, "--id", "a"]);
        assert!(
            created.contains(&format!("payload: Some({value:?})")),
            "{created}"
        );
        let failed = parse(&["fail", "a", "--error", value, "--token", "5"]);
        assert!(
            failed.contains(&format!("\"error\": String({value:?})")),
            "{failed}"
        );
    }
    let line = "taskstore task create q --priority -1".split(' ');
    let error = Cli::try_parse_from(line).unwrap_err().to_string();
    assert!(
        error.contains("invalid value '-1' for '--priority"),
        "{error}"
    );
}

#[test]
fn a_volume_is_rewritten_or_inspected_but_not_both() {
    let arguments = "taskstore member --data-dir=/data --tls-dir=/tls --cluster-id=c --incarnation=2 \
                     --member-id=8589934596 --volume-uid=v --name=m --rewrite-from=4294967297";
    let parse = |more: &str| {
        let arguments = arguments.split_whitespace().chain(more.split_whitespace());
        Cli::try_parse_from(arguments)
    };
    let Ok(Command::Member(member)) = parse("").map(|cli| cli.command) else {
        panic!("the arguments are valid")
    };
    assert_eq!(member.rewrite_from, Some((1 << 32) + 1));
    for more in ["--inspect", "--rewrite-any"] {
        let error = parse(more).unwrap_err().to_string();
        assert!(error.contains("cannot be used with"), "{error}");
    }
}

fn parse(line: &str) -> Result<Command, clap::Error> {
    let words = std::iter::once("taskstore").chain(line.split(' '));
    Cli::try_parse_from(words).map(|cli| cli.command)
}

/// Adds every command with each of its flags, hidden ones and aliases included, and once without a flag.
fn collect_flags(command: &clap::Command, path: &str, found: &mut BTreeSet<(String, String)>) {
    let mut flags = vec![String::new()];
    for arg in command.get_arguments().filter(|arg| arg.get_id() != "help") {
        let aliases = arg.get_all_aliases().unwrap_or_default();
        let longs = aliases.into_iter().chain(arg.get_long());
        flags.extend(longs.map(|long| format!("--{long}")));
        flags.extend(arg.get_short().map(|short| format!("-{short}")));
    }
    found.extend(flags.into_iter().map(|flag| (path.to_owned(), flag)));
    for inner in command
        .get_subcommands()
        .filter(|it| it.get_name() != "help")
    {
        for name in inner.get_all_aliases().chain([inner.get_name()]) {
            collect_flags(inner, &format!("{path} {name}"), found);
        }
    }
}

#[test]
fn every_released_flag_is_still_accepted() {
    let (mut root, mut today, mut released) = (Cli::command(), BTreeSet::new(), BTreeSet::new());
    root.build();
    collect_flags(&root, "taskstore", &mut today);
    for line in include_str!("released-flags.txt").lines() {
        let (path, flags) = line.split_once(':').unwrap();
        let flags = flags.split_whitespace().chain([""]);
        released.extend(flags.map(|flag| (path.to_owned(), flag.to_owned())));
    }
    let (gone, new) = (&released - &today, &today - &released);
    assert!(gone.is_empty(), "keep these, as aliases: {gone:?}");
    assert!(new.is_empty(), "add these to released-flags.txt: {new:?}");
}

/// An unset shell variable must not select every task.
#[test]
fn an_empty_filter_is_rejected() {
    for flag in [
        "--kind",
        "--group",
        "--error",
        "--fingerprint",
        "--state",
        "--since",
        "--before",
    ] {
        let delete = |value| {
            Cli::try_parse_from(["taskstore", "task", "delete", "--queue", "q", flag, value])
        };
        let error = delete("").map(drop).unwrap_err().to_string();
        assert!(error.contains(flag), "{error}");
    }
}

#[test]
fn an_alias_means_the_same_as_the_documented_name() {
    const MINUTE: &str = "1970-01-01T00:01Z";
    for (documented, alias) in [
        ("task retry a", "task run a"),
        (
            "task create q --timeout 1s --lease 2s --max-attempts 3",
            "task create q --run-ms-max 1000 --lease-ms 2000 --attempts-max 3",
        ),
        (
            &format!("task create q --expires {MINUTE}"),
            "task create q --start-by-ms 60000",
        ),
        (
            &format!("task create q --not-before {MINUTE}"),
            "task create q --not-before-ms 60000",
        ),
        (
            "task list q --state retryable --state discarded",
            "task list q --state Retrying,dead-lettered",
        ),
        ("task get a", "task show a"),
        ("queue show q", "queue get q"),
        ("record get a", "record show a"),
        ("schedule get a", "schedule show a"),
        ("backup inspect a", "backup get a"),
        ("backup inspect a", "backup show a"),
        (
            "task claim q r --max-tasks 5 --max-bytes 1KiB --wait 1s",
            "task claim q r --tasks-max 5 --bytes-max 1024 --wait-ms 1000",
        ),
        (
            "task fail a --token 1 --retry-after 0s",
            "task fail a --token 1 --retry-after-ms 0",
        ),
        (
            "task release a --token 1 --delay 1s",
            "task release a --token 1 --delay-ms 1000",
        ),
        (
            "task list q --columns timeout,expires,max_attempts,lease_expirations",
            "task list q --columns run_max,start_by,attempts_max,abandonments",
        ),
        (
            "queue list --columns has_settings,lease_expirations_total",
            "queue list --columns has_rules,abandoned_total",
        ),
        (
            "queue set q --rate-limit 1 --rate-period 2s --max-concurrency 3 --max-group-concurrency 4",
            "queue set q --starts-max 1 --starts-per 2s --running-max 3 --group-running-max 4",
        ),
        (
            "queue set q --retention 1d --retention-count 2 --max-attempts 3 --max-lease-expirations 4",
            "queue set q --keep 1d --keep-tasks 2 --attempts-max 3 --crashes-max 4",
        ),
        (
            "queue set q --backoff-initial 1s --backoff-max 2s",
            "queue set q --retry-first 1s --retry-max 2s",
        ),
        ("backup test-restore", "backup drill"),
        ("restore --target-index 5", "restore --upto-index 5"),
        (
            "bench --scenarios cycle --rbac --pipeline",
            "bench --rows cycle --rules --together",
        ),
    ] {
        let parsed = |line| format!("{:?}", parse(line).unwrap());
        assert_eq!(parsed(documented), parsed(alias));
    }
}

#[test]
fn a_millisecond_flag_has_the_constraints_of_its_documented_flag() {
    for (line, kind) in [
        (
            "task create q --timeout 1s --run-ms-max 5",
            ErrorKind::ArgumentConflict,
        ),
        (
            "task delete a --finished-before-ms 5",
            ErrorKind::ArgumentConflict,
        ),
        (
            "task delete --finished-before-ms 5",
            ErrorKind::MissingRequiredArgument,
        ),
        ("task create q --timeout 30", ErrorKind::ValueValidation),
    ] {
        assert_eq!(parse(line).unwrap_err().kind(), kind, "{line}");
    }
}

#[test]
fn completions_offer_documented_names_only() {
    for shell in [Shell::Bash, Shell::Zsh, Shell::Fish] {
        let script = String::from_utf8(completions::script(&Cli::command(), shell)).unwrap();
        for name in ["test-restore", "max-concurrency", "not-before", "endpoint"] {
            assert!(script.contains(name), "{shell}: {name}");
        }
        for name in ["upto-index", "running-max", "not-before-ms", "guard-of"] {
            assert!(!script.contains(name), "{shell}: {name}");
        }
    }
}
