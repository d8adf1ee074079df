//! Field names as the clients spell them.

use std::collections::BTreeMap;

use protox::prost_reflect::{DescriptorPool, FieldDescriptor};

use crate::schema;

pub fn without_unit(name: &str) -> String {
    let words = name.split('_').filter(|word| *word != "ms");
    words.collect::<Vec<_>>().join("_")
}

/// Returns the request fields that a client spells its own way, for its error messages. A name of one word is left out,
/// because it cannot be told from the other words of a message.
pub fn in_errors(pool: &DescriptorPool) -> impl Iterator<Item = FieldDescriptor> {
    let sent = schema::fields(pool).filter(|field| schema::is_sent(field.parent_message()));
    let by_name = sent.map(|field| (field.name().to_owned(), field));
    let fields = BTreeMap::from_iter(by_name).into_values();
    fields.filter(|field| field.name().contains('_'))
}
