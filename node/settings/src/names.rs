//! The documented names of API fields, as used in flags, `apply` files, resources and output.

use crate::protocol::STANDARD_NAMES;

/// Returns the documented name of a field: its `(standard_name)` in the `.proto` files, without a unit.
pub fn name(field: &str) -> String {
    let renamed = STANDARD_NAMES.iter().find(|(api, _)| *api == field);
    alias(renamed.map_or(field, |(_, standard)| standard))
}

/// Returns the API name without its unit, which is accepted as a hidden alias.
pub fn alias(field: &str) -> String {
    let words = field.split('_').filter(|word| *word != "ms");
    words.collect::<Vec<_>>().join("_")
}

/// Spells a name as in a Kubernetes resource.
pub fn camel_case(name: &str) -> String {
    let mut words = name.split('_');
    let mut camel = words.next().unwrap_or_default().to_owned();
    for mut letters in words.map(str::chars) {
        camel.extend(letters.next().map(|first| first.to_ascii_uppercase()));
        camel.extend(letters);
    }
    camel
}

pub fn is_milliseconds(field: &str) -> bool {
    field.split('_').any(|word| word == "ms")
}
