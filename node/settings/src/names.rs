//! The documented names of API fields, as used in flags, `apply` files, resources and output.

/// Returns a field's name without its unit, because a person writes the unit in the value.
pub fn name(field: &str) -> String {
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
