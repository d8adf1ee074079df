//! The flags of the running command as the user typed them, so that errors can name them.

use std::sync::OnceLock;

use clap::parser::ValueSource;
use clap::{Arg, ArgMatches, Command};
use taskstore_api::CallError;
use tonic::Code;

use settings::names;
use settings::rejection::reword;

/// Fields, each with an argument that sets it under another name.
const SET_BY: [(&str, &str); 6] = [
    ("finished_before_ms", "before"),
    ("finished_from_ms", "since"),
    ("key", "name"),
    ("delay_ms", "not_before"),
    ("payload", "payload_file"),
    ("value", "file"),
];

static ARGUMENTS: OnceLock<Vec<Argument>> = OnceLock::new();

struct Argument {
    id: String,
    name: String,
    is_given: bool,
}

/// `command` must be the one that has parsed `matches`, because only then do its subcommands have the global flags.
pub fn remember(command: &Command, matches: &ArgMatches) {
    if let Some((name, inner)) = matches.subcommand()
        && let Some(subcommand) = command.find_subcommand(name)
    {
        return remember(subcommand, inner);
    }
    let argument = |arg: &Arg| {
        let id = arg.get_id().to_string();
        let is_given = matches.ids().any(|it| *it == *id);
        let source = is_given.then(|| matches.value_source(&id)).flatten();
        let name = match (source, arg.get_env()) {
            (Some(ValueSource::EnvVariable), Some(variable)) => variable.display().to_string(),
            _ => arg
                .get_long()
                .map_or_else(|| positional(arg), |long| format!("--{long}")),
        };
        Argument { id, name, is_given }
    };
    ARGUMENTS.get_or_init(|| command.get_arguments().map(argument).collect());
}

fn positional(arg: &Arg) -> String {
    let name = arg.get_value_names().and_then(|names| names.first());
    name.map_or_else(|| arg.get_id().to_string(), |it| it.to_lowercase())
}

fn term(field: &str) -> Option<String> {
    let mut ids = vec![field.to_owned(), names::name(field)];
    ids.extend(field.strip_suffix('s').map(str::to_owned));
    ids.extend(
        SET_BY
            .iter()
            .filter(|(it, _)| *it == field)
            .map(|(_, id)| (*id).to_owned()),
    );
    let setters = ARGUMENTS.get()?.iter().filter(|it| ids.contains(&it.id));
    let setter = setters.min_by_key(|it| !it.is_given)?;
    Some(setter.name.clone())
}

/// Names flags and their units instead of the API's fields.
pub fn in_flag_terms(error: &mut CallError) {
    if error.code == Code::InvalidArgument {
        error.message = reword(&error.message, term);
    }
}
