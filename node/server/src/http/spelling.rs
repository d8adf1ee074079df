//! Words an error in the standard names, if the request used them. Handlers see only protobuf, and so only API names.

use crate::error::{Problem, Reason};
use crate::protocol::{self, Field, Kind, Message};

pub fn as_sent(mut problem: Problem, request: &'static Message, body: &[u8]) -> Problem {
    if problem.reason != Reason::InvalidField {
        return problem;
    }
    let body = String::from_utf8_lossy(body);
    let is_sent = |name: &&str| body.contains(&format!("\"{name}\""));
    let has_api_name = |field: &Field| [field.name, field.camel_name].iter().any(is_sent);
    let sent_alias = |field: &Field| field.aliases.iter().copied().find(is_sent);
    let named = words(&problem.detail).filter_map(|(word, _)| renamed_field(request, word));
    let named: Vec<&Field> = named.filter(|field| !has_api_name(field)).collect();
    if !named.iter().any(|field| sent_alias(field).is_some()) {
        return problem;
    }
    let reword = |text: &str| {
        let reworded = words(text).flat_map(|(word, separator)| {
            let field = named.iter().find(|field| field.name == word);
            let name = field.map(|field| sent_alias(field).unwrap_or(field.aliases[0]));
            [name.unwrap_or(word), separator]
        });
        String::from_iter(reworded)
    };
    problem.detail = reword(&problem.detail);
    for (_, value) in &mut problem.metadata {
        *value = reword(value);
    }
    problem
}

/// Returns each word with the character that follows it.
fn words(text: &str) -> impl Iterator<Item = (&str, &str)> {
    let is_separator = |it: char| !it.is_ascii_alphanumeric() && it != '_';
    let parts = text.split_inclusive(is_separator);
    parts.map(move |part| part.split_at(part.trim_end_matches(is_separator).len()))
}

/// Finds a field with aliases by its API name, at any depth.
fn renamed_field(message: &'static Message, name: &str) -> Option<&'static Field> {
    message.fields.iter().find_map(|field| match field.kind {
        Kind::Message(inner) => renamed_field(protocol::at(inner), name),
        _ => (field.name == name && !field.aliases.is_empty()).then_some(field),
    })
}
