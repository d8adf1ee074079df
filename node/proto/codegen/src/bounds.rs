//! Reads the bounds of fields, and writes their constants and checks.
//!
//! The bounds of a field are the sentences of the comment behind it. Unlike options, comments need no import, and reach
//! the users of every compiler for protocols.

use heck::{ToShoutySnakeCase, ToSnakeCase, ToUpperCamelCase};
use protox::prost_reflect::{DescriptorPool, FieldDescriptor, Kind, MessageDescriptor};

use crate::schema::{self, comments, is_of_choice};

/// Messages whose check the server calls by hand: errors of a filter have its name in front, and the task of a schedule
/// has a smaller payload.
const CALLED_BY_HAND: [&str; 2] = [
    "taskstore.v1.ActRequest.filter",
    "taskstore.v1.SetScheduleRequest.task",
];

#[derive(Clone, Copy)]
enum Rule {
    Number,
    /// A number that is 0, or at least `min`.
    NumberFrom {
        min: u64,
    },
    Bytes,
    /// A text without control characters, or each text of a list.
    Line,
    Items,
    /// A list that must not be empty.
    Batch,
}

pub struct Bound {
    rule: Rule,
    pub max: u64,
    /// The name of the constant, such as `NEW_TASK_KIND_BYTES_MAX`.
    pub name: String,
}

pub fn of(field: &FieldDescriptor) -> Vec<Bound> {
    let [_, behind] = comments(field.parent_file(), field.path());
    let bounds = behind.split_terminator('.').map(|sentence| {
        let bound = read(field, &sentence.to_lowercase().replace(',', ""));
        bound.unwrap_or_else(|| panic!("{}: {sentence:?} is no bound", field.full_name()))
    });
    bounds.collect()
}

pub fn all(pool: &DescriptorPool) -> impl Iterator<Item = Bound> {
    let fields = schema::messages(pool).flat_map(|message| message.fields().collect::<Vec<_>>());
    fields.flat_map(|field| of(&field))
}

fn read(field: &FieldDescriptor, sentence: &str) -> Option<Bound> {
    let size = match field.kind() {
        Kind::String | Kind::Bytes => Rule::Bytes,
        _ => Rule::Number,
    };
    let line = sentence.strip_suffix(" bytes no control characters");
    let words: Vec<&str> = line.unwrap_or(sentence).split_whitespace().collect();
    let (rule, max, unit) = match words[..] {
        ["at", "most", max] | ["each", "at", "most", max] if line.is_some() => (Rule::Line, max, 1),
        ["at", "most", max] | ["at", "most", max, "ms"] => (Rule::Number, max, 1),
        ["at", "most", max, "day" | "days"] => (Rule::Number, max, 86_400_000),
        ["at", "most", max, "bytes"] => (size, max, 1),
        ["at", "most", max, "kib"] => (size, max, 1 << 10),
        ["at", "most", max, "mib"] => (size, max, 1 << 20),
        ["at", "most", max, "items"] => (Rule::Items, max, 1),
        ["1", "to", max, "items"] => (Rule::Batch, max, 1),
        ["0", "or", min, "to", max, "ms"] => {
            let min = min.parse().ok()?;
            (Rule::NumberFrom { min }, max, 1)
        }
        _ => return None,
    };
    let message = field.parent_message().name().replace("Request", "");
    let own = field.name().trim_end_matches("_max");
    let name = match rule {
        Rule::Bytes | Rule::Line => format!("{message}_{own}_bytes_max"),
        _ => format!("{message}_{own}_max"),
    };
    let (max, name) = (max.parse::<u64>().ok()? * unit, name.to_shouty_snake_case());
    Some(Bound { rule, max, name })
}

/// Returns the bounds as keywords of JSON Schema. A text has no more characters than bytes.
pub fn keywords(field: &FieldDescriptor) -> Vec<(&'static str, u64)> {
    let keywords = |Bound { rule, max, .. }| match rule {
        Rule::Number | Rule::NumberFrom { .. } => vec![("maximum", max)],
        Rule::Bytes if field.kind() == Kind::Bytes => vec![("maxLength", max.div_ceil(3) * 4)],
        Rule::Bytes | Rule::Line => vec![("maxLength", max)],
        Rule::Items => vec![("maxItems", max)],
        Rule::Batch => vec![("minItems", 1), ("maxItems", max)],
    };
    of(field).into_iter().flat_map(keywords).collect()
}

pub fn constants(pool: &DescriptorPool) -> String {
    let constant = |Bound { rule, max, name }| match rule {
        Rule::Number | Rule::NumberFrom { .. } => format!("    pub const {name}: u64 = {max};\n"),
        _ => format!("    pub const {name}: usize = {max};\n"),
    };
    let constants: String = all(pool).map(constant).collect();
    format!("/// The bounds of fields, by message and field.\npub mod bounds {{\n{constants}}}\n")
}

/// Returns the check of each request, and of each other message with bounds.
pub fn checks(pool: &DescriptorPool) -> String {
    let mut code = String::from(
        "use super::{Bounded, Fields, Invalid, each};\nuse taskstore_api::v1::{self, bounds::*};\n",
    );
    for message in schema::messages(pool) {
        let (name, lines) = (message.name(), lines(&message));
        if name.ends_with("Request") || !lines.is_empty() {
            code += &format!(
                "\nimpl Bounded for v1::{name} {{
    fn check(&self, at: Fields) -> Result<(), Invalid> {{\n{lines}        Ok(())\n    }}\n}}\n"
            );
        }
    }
    code
}

fn lines(message: &MessageDescriptor) -> String {
    let lines = message.fields().flat_map(|field| {
        let own: Vec<String> = of(&field).iter().map(|one| check(&field, one)).collect();
        own.into_iter().chain(check_within(&field))
    });
    lines.map(|line| format!("        {line}\n")).collect()
}

fn check(field: &FieldDescriptor, bound: &Bound) -> String {
    let (name, max) = (field.name(), &bound.name);
    // The method of an optional field returns its value or the default.
    let call = if field.supports_presence() { "()" } else { "" };
    let value = format!("self.{name}{call}");
    match bound.rule {
        Rule::Number => format!("at.at_most({name:?}, {value}, {max})?;"),
        Rule::NumberFrom { min } => format!("at.within({name:?}, {value}, {min}, {max})?;"),
        Rule::Bytes => format!("at.fits({name:?}, {value}.len(), {max})?;"),
        Rule::Line if field.is_list() => {
            format!("for text in &{value} {{ at.text({name:?}, text, {max})?; }}")
        }
        Rule::Line => format!("at.text({name:?}, &{value}, {max})?;"),
        Rule::Items => format!("at.at_most_items({name:?}, {value}.len(), {max})?;"),
        Rule::Batch => format!("at.items({name:?}, {value}.len(), {max})?;"),
    }
}

/// Returns the check of the messages in a field, if they have bounds.
fn check_within(field: &FieldDescriptor) -> Option<String> {
    let name = field.name();
    if lines(field.kind().as_message()?).is_empty() || CALLED_BY_HAND.contains(&field.full_name()) {
        return None;
    }
    if field.is_list() {
        let check = format!("each({name:?}, &self.{name}, |at, item| item.check(at))?;");
        return Some(check);
    }
    let found = match field.containing_oneof().filter(|_| is_of_choice(field)) {
        None => format!("Some(inner) = &self.{name}"),
        Some(choice) => format!(
            "Some(v1::{}::{}::{}(inner)) = &self.{}",
            field.parent_message().name().to_snake_case(),
            choice.name().to_upper_camel_case(),
            name.to_upper_camel_case(),
            choice.name(),
        ),
    };
    Some(format!("if let {found} {{ inner.check(at)?; }}"))
}
