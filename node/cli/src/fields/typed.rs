//! The flags of the running command as the user typed them, so that errors can name them.

use std::ffi::OsString;
use std::sync::OnceLock;

use clap::parser::ValueSource;
use clap::{Arg, ArgMatches, Command};
use taskstore_api::CallError;
use tonic::Code;

use super::flags::ms_id;
use settings::names;
use settings::rejection::{Term, reword};

/// Fields, each with an argument that sets it under another name.
const SET_BY: [(&str, &str); 6] = [
    ("finished_before_ms", "before"),
    ("finished_from_ms", "since"),
    ("key", "name"),
    ("not_before_ms", "delay"),
    ("payload", "payload_file"),
    ("value", "file"),
];

static ARGUMENTS: OnceLock<Vec<Argument>> = OnceLock::new();

struct Argument {
    id: String,
    name: String,
    is_given: bool,
}

/// `command` must be the one that has parsed `words`, because only then do its subcommands have the global flags.
pub fn remember(command: &Command, matches: &ArgMatches, words: &[OsString]) {
    if let Some((name, inner)) = matches.subcommand()
        && let Some(subcommand) = command.find_subcommand(name)
    {
        return remember(subcommand, inner, words);
    }
    let argument = |arg: &Arg| {
        let id = arg.get_id().to_string();
        let is_given = matches.ids().any(|it| *it == *id);
        let source = is_given.then(|| matches.value_source(&id)).flatten();
        let name = match (source, arg.get_env()) {
            (Some(ValueSource::EnvVariable), Some(variable)) => variable.display().to_string(),
            _ => flag(arg, words).unwrap_or_else(|| positional(arg)),
        };
        Argument { id, name, is_given }
    };
    ARGUMENTS.get_or_init(|| command.get_arguments().map(argument).collect());
}

/// Prefers an alias that was typed.
fn flag(arg: &Arg, words: &[OsString]) -> Option<String> {
    let is_typed = |alias: &&str| {
        let mut flags = words
            .iter()
            .filter_map(|it| it.to_str()?.strip_prefix("--")?.split('=').next());
        flags.any(|flag| flag == *alias)
    };
    let alias = arg.get_all_aliases().into_iter().flatten().find(is_typed);
    Some(format!("--{}", alias.or(arg.get_long())?))
}

fn positional(arg: &Arg) -> String {
    let name = arg.get_value_names().and_then(|names| names.first());
    name.map_or_else(|| arg.get_id().to_string(), |it| it.to_lowercase())
}

fn term(field: &str) -> Option<Term> {
    let mut ids = vec![field.to_owned(), names::alias(field), ms_id(field)];
    ids.extend(field.strip_suffix('s').map(str::to_owned));
    ids.extend(
        SET_BY
            .iter()
            .filter(|(it, _)| *it == field)
            .map(|(_, id)| (*id).to_owned()),
    );
    let setters = ARGUMENTS.get()?.iter().filter(|it| ids.contains(&it.id));
    let setter = setters.min_by_key(|it| !it.is_given)?;
    Some(Term {
        name: setter.name.clone(),
        has_api_unit: setter.name.split('-').any(|word| word == "ms"),
    })
}

/// Names flags and their units instead of the API's fields.
pub fn in_flag_terms(error: &mut CallError) {
    if error.code == Code::InvalidArgument {
        error.message = reword(&error.message, term);
    }
}
