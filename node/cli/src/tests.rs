//! Tests argument parsing.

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
fn documented_synonyms_mean_the_same() {
    for (documented, synonym) in [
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
    ] {
        let parsed = |line| format!("{:?}", parse(line).unwrap());
        assert_eq!(parsed(documented), parsed(synonym));
    }
}

#[test]
fn a_duration_needs_a_unit() {
    let error = parse("task create q --timeout 30").unwrap_err();
    assert_eq!(error.kind(), ErrorKind::ValueValidation);
}

#[test]
fn completions_offer_documented_names_only() {
    for shell in [Shell::Bash, Shell::Zsh, Shell::Fish] {
        let script = String::from_utf8(completions::script(&Cli::command(), shell)).unwrap();
        for name in ["test-restore", "max-concurrency", "not-before", "endpoint"] {
            assert!(script.contains(name), "{shell}: {name}");
        }
        assert!(!script.contains("guard-of"), "{shell}");
    }
}
