//! Checks that `docs/cli.md` matches the CLI's help text. `cargo xtask generate` regenerates it.

use std::fs;
use std::path::Path;

use clap::builder::StyledStr;
use clap::{Arg, Command, CommandFactory};
use cli::Cli;

const INTRO: &str = "\
# CLI reference

<!-- Generated from the help text by `cargo xtask generate`. Do not edit. -->

`taskstore COMMAND --help` prints the same information. `get` and `show` are interchangeable. `-n`, `--json` and the
connection options may also come before the command. Values have these forms:

| Placeholder | Examples |
|---|---|
| `DURATION` | `500ms`, `90s`, `1h30m`, `7d`. The unit is required |
| `TIME` | `2026-01-31T08:00Z`. The `task` commands also take a duration relative to now |
| `SIZE` | `4096`, `200MiB`, `5GB` |
";

/// Help headings of flags that several commands share. Each gets one section, from the first command that has it.
const SHARED: [&str; 3] = [
    "Filter options",
    "Connection options",
    "Object storage options",
];

#[test]
fn cli_reference_is_up_to_date() {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../docs/cli.md");
    let page = page();
    if std::env::var_os("UPDATE").is_some() {
        fs::write(&path, &page).unwrap();
    }
    let committed = fs::read_to_string(&path).unwrap();
    assert!(
        committed == page,
        "docs/cli.md is out of date: run `cargo xtask generate`"
    );
}

/// clap gives the heading of a flattened struct to all the flags after it, which would hide them from the reference.
#[test]
fn a_shared_heading_has_the_same_flags_in_every_command() {
    let root = Cli::command();
    for heading in SHARED {
        let nested = root.get_subcommands().flat_map(Command::get_subcommands);
        let flags = |command: &Command| {
            let all = command.get_arguments();
            let shared = all.filter(|arg| arg.get_help_heading() == Some(heading));
            Vec::from_iter(shared.map(|arg| arg.get_id().clone()))
        };
        let mut sets = Vec::from_iter(root.get_subcommands().chain(nested).map(flags));
        sets.retain(|set| !set.is_empty());
        sets.dedup();
        assert_eq!(sets.len(), 1, "{heading}: {sets:?}");
    }
}

fn page() -> String {
    let mut root = Cli::command().disable_help_subcommand(true);
    root.build();
    let mut page = format!("{INTRO}\n| Command | Description |\n|---|---|\n");
    for command in root.get_subcommands() {
        let (name, about) = (command.get_name(), text(command.get_about()));
        page += &format!("| [`{name}`](#taskstore-{name}) | {about} |\n");
    }
    for command in root.get_subcommands() {
        page += &section(command, None);
    }
    for heading in SHARED {
        let nested = root.get_subcommands().flat_map(Command::get_subcommands);
        let command = root
            .get_subcommands()
            .chain(nested)
            .find(|command| has_heading(command, heading))
            .unwrap();
        let flags = command
            .get_arguments()
            .filter(|arg| arg.get_help_heading() == Some(heading));
        page += &format!("\n## {heading}\n{}", table(flags));
    }
    page
}

fn section(command: &Command, parent: Option<&Command>) -> String {
    let (level, name) = match parent {
        Some(parent) => (
            "###",
            format!("{} {}", parent.get_name(), command.get_name()),
        ),
        None => ("##", command.get_name().to_owned()),
    };
    let usage = command.clone().render_usage().to_string();
    let usage = usage.trim_start_matches("Usage:").lines().map(str::trim);
    let usage = usage.collect::<Vec<_>>().join("\n");
    let about = text(command.get_about());
    let mut out = format!("\n{level} taskstore {name}\n\n{about}.\n\n```text\n{usage}\n```\n");
    out += &table(command.get_arguments().filter(|arg| {
        let is_shared = arg
            .get_help_heading()
            .is_some_and(|it| SHARED.contains(&it));
        let is_inherited = parent.is_some() && arg.is_global_set();
        !is_shared && !is_inherited
    }));
    for heading in SHARED {
        if parent.is_none_or(|it| !has_heading(it, heading)) && has_heading(command, heading) {
            let name = heading.to_lowercase();
            out += &format!("\nAlso takes the [{name}](#{}).\n", name.replace(' ', "-"));
        }
    }
    if command.get_after_help().is_some() {
        out += &format!("\n{}.\n", text(command.get_after_help()));
    }
    out.extend(
        command
            .get_subcommands()
            .map(|it| section(it, Some(command))),
    );
    out
}

fn has_heading(command: &Command, heading: &str) -> bool {
    command
        .get_arguments()
        .any(|arg| arg.get_help_heading() == Some(heading))
}

fn table<'a>(args: impl Iterator<Item = &'a Arg>) -> String {
    let args = args.filter(|arg| !arg.is_hide_set() && arg.get_id() != "help");
    let rows: String = args.map(row).collect();
    match rows.is_empty() {
        true => rows,
        false => format!("\n| Argument | Description |\n|---|---|\n{rows}"),
    }
}

fn row(arg: &Arg) -> String {
    let short = arg.get_short().map(|short| format!("-{short}, "));
    let name = format!("{}{arg}", short.unwrap_or_default());
    let mut sentences = Vec::from_iter(arg.get_help().map(|help| text(Some(help))));
    if arg.get_action().takes_values() {
        let values = arg.get_possible_values();
        let values: Vec<_> = values
            .iter()
            .map(|it| format!("`{}`", it.get_name()))
            .collect();
        if !values.is_empty() {
            sentences.push(format!("Values: {}", values.join(", ")));
        }
        let defaults: Vec<_> = arg
            .get_default_values()
            .iter()
            .map(|it| it.to_string_lossy())
            .collect();
        if !defaults.is_empty() && !arg.is_hide_default_value_set() {
            sentences.push(format!("Default: `{}`", defaults.join(",")));
        }
    }
    sentences.extend(
        arg.get_env()
            .map(|name| format!("Environment: `{}`", name.display())),
    );
    let cells = [format!("`{name}`"), sentences.join(". ")];
    format!(
        "| {} |\n",
        cells.map(|cell| cell.replace('|', "\\|")).join(" | ")
    )
}

/// Returns help text on one line, without its final period.
fn text(help: Option<&StyledStr>) -> String {
    let help = help.map(StyledStr::to_string).unwrap_or_default();
    help.trim_end_matches('.').replace('\n', " ")
}
