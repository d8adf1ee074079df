//! `taskstore completions`: generates shell completion scripts.

use clap::builder::Resettable::Reset;
use clap::{Arg, Command};
use clap_complete::{Shell, generate};

pub fn script(cli: &Command, shell: Shell) -> Vec<u8> {
    let mut command = without_hidden_flags(cli);
    let mut script = Vec::new();
    generate(shell, &mut command, "taskstore", &mut script);
    script
}

/// clap_complete would offer hidden flags, and a `Command` cannot remove an argument.
fn without_hidden_flags(command: &Command) -> Command {
    let visible = command.get_arguments().filter(|arg| !arg.is_hide_set());
    Command::new(command.get_name().to_owned())
        .about(command.get_about().cloned().unwrap_or_default())
        .args(visible.cloned().map(without_relations))
        .subcommands(command.get_subcommands().map(without_hidden_flags))
}

/// They may name a hidden flag or a group, which clap then misses.
fn without_relations(arg: Arg) -> Arg {
    arg.requires(Reset)
        .conflicts_with(Reset)
        .required_unless_present(Reset)
}
