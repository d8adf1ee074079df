//! The standard name of each field, from its `(standard_name)` option. Each generator spells it for its language.

use std::collections::BTreeMap;

use protox::prost_reflect::{DescriptorPool, FieldDescriptor};

use crate::schema;

/// Returns the standard name in snake case, with its `_ms`. For most fields, that is the name in the API.
pub fn standard(field: &FieldDescriptor) -> String {
    let pool = field.parent_pool();
    let extension = pool.get_extension_by_name("taskstore.v1.standard_name");
    let options = field.options();
    let declared = options.get_extension(&extension.expect("declared in tasks.proto"));
    let declared = declared.as_str().filter(|name| !name.is_empty());
    declared.unwrap_or(field.name()).to_owned()
}

pub fn is_renamed(field: &FieldDescriptor) -> bool {
    standard(field) != field.name()
}

pub fn without_unit(name: &str) -> String {
    let words = name.split('_').filter(|word| *word != "ms");
    words.collect::<Vec<_>>().join("_")
}

/// Returns one field for each API name that has a standard name. Panics unless all fields of that name agree on it.
pub fn renamed(pool: &DescriptorPool) -> impl Iterator<Item = FieldDescriptor> {
    let mut by_name = BTreeMap::new();
    for field in schema::fields(pool) {
        let (full_name, name) = (field.full_name(), standard(&field));
        let has_unit = |name: &str| without_unit(name) != name;
        assert_eq!(has_unit(&name), has_unit(field.name()), "{full_name}");
        let first = by_name.entry(field.name().to_owned());
        let first = first.or_insert_with(|| field.clone());
        assert_eq!(name, standard(first), "{full_name}");
    }
    by_name.into_values().filter(is_renamed)
}

/// Returns the request fields that a client spells its own way, for its error messages. A name of one word is left out,
/// because it cannot be told from the other words of a message.
pub fn in_errors(pool: &DescriptorPool) -> impl Iterator<Item = FieldDescriptor> {
    let sent = schema::fields(pool).filter(|field| schema::is_sent(field.parent_message()));
    let by_name = sent.map(|field| (field.name().to_owned(), field));
    let fields = BTreeMap::from_iter(by_name).into_values();
    fields.filter(|field| field.name().contains('_'))
}
