//! Turns the `(limit)` option of a field into a constant, a check, JSON Schema keywords and a sentence for its docs.

use heck::{ToShoutySnakeCase, ToSnakeCase, ToUpperCamelCase};
use protox::prost_reflect::{
    DescriptorPool, DynamicMessage, FieldDescriptor, Kind, MessageDescriptor,
};

use crate::schema::{self, is_in_oneof};

/// Nested messages that the server checks itself: filter errors need a `filter.` prefix, and a schedule's task has a
/// smaller payload limit.
const CHECKED_BY_SERVER: [&str; 2] = [
    "taskstore.v1.ActRequest.filter",
    "taskstore.v1.SetScheduleRequest.task",
];
const DAY_MS: u64 = 86_400_000;

#[derive(Clone, Copy)]
enum Check {
    Number,
    /// A number that is 0 or at least `min`.
    Range {
        min: u64,
    },
    Size,
    /// The size of a string, or of each string in a list, without control characters.
    Text,
    Items,
    NonEmptyItems,
}

pub struct Limit {
    check: Check,
    pub max: u64,
    /// The name of the constant, such as `NEW_TASK_KIND_BYTES_MAX`.
    pub name: String,
}

fn option(field: &FieldDescriptor) -> DynamicMessage {
    let pool = field.parent_pool();
    let extension = pool.get_extension_by_name("taskstore.v1.limit");
    let options = field.options();
    let option = options.get_extension(&extension.expect("declared in tasks.proto"));
    option.as_message().expect("a FieldLimit").clone()
}

/// Whether the field must be omitted rather than empty, 0 or null.
pub fn rejects_empty(field: &FieldDescriptor) -> bool {
    option(field).has_field_by_name("omit_if_empty")
}

/// Returns the limits of a field. Panics if the option has a part that would not be enforced.
fn limits(field: &FieldDescriptor) -> Vec<Limit> {
    let mut option = option(field);
    let mut take = |name| option.take_field_by_name(name);
    let (kind, is_list) = (field.kind(), field.is_list());
    if is_list || field.supports_presence() {
        take("omit_if_empty");
    }
    let mut checks = Vec::new();
    if is_list && let Some(max) = take("max_items") {
        let check = take("non_empty").map_or(Check::Items, |_| Check::NonEmptyItems);
        checks.push((check, max.as_u64()));
    }
    if matches!(kind, Kind::Uint32 | Kind::Uint64) && !is_list {
        if let Some(max) = take("max") {
            let min = take("min").and_then(|min| min.as_u64());
            let check = min.map_or(Check::Number, |min| Check::Range { min });
            checks.push((check, max.as_u64()));
        } else if let Some(days) = take("max_days") {
            checks.push((Check::Number, days.as_u64().map(|days| days * DAY_MS)));
        }
    } else if kind == Kind::String && take("no_control_chars").is_some() {
        checks.push((Check::Text, take("max_bytes").and_then(|max| max.as_u64())));
    } else if matches!(kind, Kind::String | Kind::Bytes) && !is_list {
        checks.extend(take("max_bytes").map(|max| (Check::Size, max.as_u64())));
    }
    let full_name = field.full_name();
    if let Some((unused, _)) = option.fields().next() {
        panic!("{full_name}: (limit).{} does not apply", unused.name());
    }
    let message = field.parent_message().name().replace("Request", "");
    let stem = format!("{message}_{}", field.name());
    let limit = |(check, max): (Check, Option<u64>)| {
        let max = max.unwrap_or_else(|| panic!("{full_name}: (limit) needs a maximum"));
        let name = match check {
            Check::Size | Check::Text => format!("{stem}_bytes_max"),
            _ => format!("{stem}_max"),
        };
        let name = name.replace("_max_", "_").to_shouty_snake_case();
        Limit { check, max, name }
    };
    checks.into_iter().map(limit).collect()
}

pub fn all(pool: &DescriptorPool) -> impl Iterator<Item = Limit> {
    schema::fields(pool).flat_map(|field| limits(&field))
}

/// Returns a field's limits in words, such as "At most 8 items."
pub fn describe(field: &FieldDescriptor) -> Option<String> {
    let name = field.name();
    let unit = if name.contains("_ms") { " ms" } else { "" };
    let each = if field.is_list() { "Each at" } else { "At" };
    let sentence = |Limit { check, max, .. }| match (check, grouped(max)) {
        (Check::Number, _) if max == DAY_MS => "At most 1 day.".to_owned(),
        (Check::Number, _) if max % DAY_MS == 0 => {
            format!("At most {} days.", grouped(max / DAY_MS))
        }
        (Check::Number, _) if name.contains("bytes") => format!("At most {}.", size(max)),
        (Check::Number, max) => format!("At most {max}{unit}."),
        (Check::Range { min }, max) => format!("0, or {} to {max}{unit}.", grouped(min)),
        (Check::Size, _) => format!("At most {}.", size(max)),
        (Check::Text, _) => format!("{each} most {}, no control characters.", size(max)),
        (Check::Items, max) => format!("At most {max} items."),
        (Check::NonEmptyItems, max) => format!("1 to {max} items."),
    };
    let sentences: Vec<String> = limits(field).into_iter().map(sentence).collect();
    (!sentences.is_empty()).then(|| sentences.join(" "))
}

fn grouped(number: u64) -> String {
    match number {
        ..1_000 => number.to_string(),
        _ => format!("{},{:03}", grouped(number / 1_000), number % 1_000),
    }
}

fn size(bytes: u64) -> String {
    match bytes.trailing_zeros() {
        20.. => format!("{} MiB", bytes >> 20),
        10.. => format!("{} KiB", bytes >> 10),
        _ => format!("{} bytes", grouped(bytes)),
    }
}

/// Returns the limits as JSON Schema keywords. `maxLength` counts characters, so for strings it is only an upper bound.
pub fn keywords(field: &FieldDescriptor) -> Vec<(&'static str, u64)> {
    let keywords = |Limit { check, max, .. }| match check {
        Check::Number | Check::Range { .. } => vec![("maximum", max)],
        Check::Size if field.kind() == Kind::Bytes => vec![("maxLength", max.div_ceil(3) * 4)],
        Check::Size | Check::Text => vec![("maxLength", max)],
        Check::Items => vec![("maxItems", max)],
        Check::NonEmptyItems => vec![("minItems", 1), ("maxItems", max)],
    };
    limits(field).into_iter().flat_map(keywords).collect()
}

pub fn constants(pool: &DescriptorPool) -> String {
    let constant = |Limit { check, max, name }| match check {
        Check::Number => format!("    pub const {name}: u64 = {max};\n"),
        Check::Range { min } => {
            let lower = name.replace("_MAX", "_MIN");
            format!("    pub const {lower}: u64 = {min};\n    pub const {name}: u64 = {max};\n")
        }
        _ => format!("    pub const {name}: usize = {max};\n"),
    };
    let constants: String = all(pool).map(constant).collect();
    format!("/// Field limits, named by message and field.\npub mod bounds {{\n{constants}}}\n")
}

/// Returns the validation code of every request, and of every other message that has limits.
pub fn checks(pool: &DescriptorPool) -> String {
    let mut code = String::from(
        "use super::{Bounded, Fields, Invalid, each};\nuse taskstore_proto::v1::{self, bounds::*};\n",
    );
    for message in schema::messages(pool) {
        let (name, lines) = (message.name(), statements(&message));
        if name.ends_with("Request") || !lines.is_empty() {
            code += &format!(
                "\nimpl Bounded for v1::{name} {{
    fn check(&self, at: Fields) -> Result<(), Invalid> {{\n{lines}        Ok(())\n    }}\n}}\n"
            );
        }
    }
    code
}

fn statements(message: &MessageDescriptor) -> String {
    let lines = message.fields().flat_map(|field| {
        let nested = check_nested(&field);
        // Protobuf cannot tell an empty list from an absent one, so only the JSON reader checks lists.
        let not_empty = (rejects_empty(&field) && !field.is_list())
            .then(|| format!("at.not_empty({0:?}, self.{0}.as_ref())?;", field.name()));
        let limits = limits(&field).into_iter();
        let limits = limits.map(move |limit| check(&field, &limit));
        not_empty.into_iter().chain(limits).chain(nested)
    });
    lines.map(|line| format!("        {line}\n")).collect()
}

fn check(field: &FieldDescriptor, limit: &Limit) -> String {
    let (name, max) = (field.name(), &limit.name);
    // The getter of an optional field returns its value or the default.
    let call = if field.supports_presence() { "()" } else { "" };
    let value = format!("self.{name}{call}");
    match limit.check {
        Check::Number => format!("at.at_most({name:?}, {value}, {max})?;"),
        Check::Range { min } => format!("at.within({name:?}, {value}, {min}, {max})?;"),
        Check::Size => format!("at.fits({name:?}, {value}.len(), {max})?;"),
        Check::Text if field.is_list() => {
            format!("for text in &{value} {{ at.text({name:?}, text, {max})?; }}")
        }
        Check::Text if field.supports_presence() => format!("at.text({name:?}, {value}, {max})?;"),
        Check::Text => format!("at.text({name:?}, &{value}, {max})?;"),
        Check::Items => format!("at.at_most_items({name:?}, {value}.len(), {max})?;"),
        Check::NonEmptyItems => format!("at.items({name:?}, {value}.len(), {max})?;"),
    }
}

/// Returns the check of the message in a field, if that message has limits.
fn check_nested(field: &FieldDescriptor) -> Option<String> {
    let name = field.name();
    let has_limits = !statements(field.kind().as_message()?).is_empty();
    if !has_limits || CHECKED_BY_SERVER.contains(&field.full_name()) {
        return None;
    }
    if field.is_list() {
        let check = format!("each({name:?}, &self.{name}, |at, item| item.check(at))?;");
        return Some(check);
    }
    let pattern = match field.containing_oneof().filter(|_| is_in_oneof(field)) {
        None => format!("Some(inner) = &self.{name}"),
        Some(oneof) => format!(
            "Some(v1::{}::{}::{}(inner)) = &self.{}",
            field.parent_message().name().to_snake_case(),
            oneof.name().to_upper_camel_case(),
            name.to_upper_camel_case(),
            oneof.name(),
        ),
    };
    Some(format!("if let {pattern} {{ inner.check(at)?; }}"))
}

#[cfg(test)]
mod tests {
    use std::panic::catch_unwind;

    use protox::Compiler;

    use super::*;

    fn describe_declaration(field: &str) -> Option<String> {
        let dir = tempfile::tempdir().unwrap();
        let proto = format!(
            "syntax = \"proto3\"; package taskstore.v1; import \"taskstore/v1/tasks.proto\";
             message Sample {{ {field}; }}"
        );
        std::fs::write(dir.path().join("sample.proto"), proto).unwrap();
        let root = concat!(env!("CARGO_MANIFEST_DIR"), "/..");
        let mut compiler = Compiler::new([dir.path(), root.as_ref()]).unwrap();
        let pool = compiler
            .open_file("sample.proto")
            .unwrap()
            .descriptor_pool();
        let message = pool.get_message_by_name("taskstore.v1.Sample").unwrap();
        describe(&message.get_field(1).unwrap())
    }

    #[test]
    fn limits_are_described_in_the_unit_of_the_field() {
        for (field, expected) in [
            ("uint64 a = 1 [(limit).max = 1002003]", "At most 1,002,003."),
            ("uint64 a_ms = 1 [(limit).max = 500]", "At most 500 ms."),
            ("uint64 a_ms = 1 [(limit).max_days = 2]", "At most 2 days."),
            ("uint32 a = 1 [(limit) = {min: 2, max: 9}]", "0, or 2 to 9."),
            ("bytes a = 1 [(limit).max_bytes = 2048]", "At most 2 KiB."),
            (
                "repeated string a = 1 [(limit) = {non_empty: true, max_items: 3, max_bytes: 9, no_control_chars: true}]",
                "1 to 3 items. Each at most 9 bytes, no control characters.",
            ),
        ] {
            assert_eq!(describe_declaration(field).as_deref(), Some(expected));
        }
        assert_eq!(describe_declaration("string a = 1"), None);
    }

    #[test]
    fn a_limit_that_would_not_be_enforced_fails_generation() {
        for field in [
            "string a = 1 [(limit).max = 9]",
            "uint64 a = 1 [(limit).max_bytes = 9]",
            "uint64 a = 1 [(limit).min = 9]",
            "uint64 a = 1 [(limit) = {max: 9, max_days: 9}]",
            "string a = 1 [(limit).no_control_chars = true]",
            "repeated bytes a = 1 [(limit).max_bytes = 9]",
            "repeated string a = 1 [(limit).non_empty = true]",
            "string a = 1 [(limit).omit_if_empty = true]",
        ] {
            let panic = catch_unwind(|| describe_declaration(field)).expect_err(field);
            let message = panic.downcast::<String>().unwrap();
            assert!(message.starts_with("taskstore.v1.Sample.a: "), "{message}");
        }
    }
}
