//! The option `--columns`, which makes any field of a message a column of its table.

use std::marker::PhantomData;

use clap::Args;
use clap::builder::PossibleValuesParser;
use prost::{Message, Name};

use crate::cli::fields::plain_name;
use super::table::{Line, cell, fields, print_table};
use server::protocol::{self, Kind};

#[derive(Debug, Clone, Args)]
pub struct Columns<M: Name> {
    /// Columns of the table, separated by commas.
    #[arg(long, value_name = "NAME", value_delimiter = ',')]
    #[arg(value_parser = PossibleValuesParser::new(names(protocol::message(M::NAME))))]
    columns: Vec<String>,
    #[arg(skip)]
    of: PhantomData<M>,
}

impl<M: Message + Name> Columns<M> {
    /// Prints a table with the chosen columns, or else with the `usual` ones.
    pub fn print(&self, rows: &[M], usual: &[&str]) {
        let rows = rows.iter().map(fields);
        let chosen: Vec<&str> = self.columns.iter().map(String::as_str).collect();
        match chosen.is_empty() {
            true => print_table(rows, usual),
            false => print_table(rows.map(|row| filled(&row, &chosen)), &chosen),
        }
    }
}

/// Returns the names of all that `fields` can return for a message.
fn names(of: &protocol::Message) -> Vec<String> {
    let names = of.fields.iter().flat_map(|field| match field.kind {
        Kind::Message(inner) if !field.is_list => names(protocol::at(inner)),
        Kind::Message(_) | Kind::Bytes { .. } => Vec::new(),
        _ => vec![plain_name(field.name)],
    });
    names.collect()
}

/// Gives each chosen column one line of text, so that the table keeps an empty column and scripts can count columns.
fn filled(row: &[Line], chosen: &[&str]) -> Vec<Line> {
    let line = |name: &&str| match cell(row, name) {
        "" => (name.to_string(), "-".to_owned()),
        text => (name.to_string(), text.replace(['\r', '\n'], " ")),
    };
    chosen.iter().map(line).collect()
}

#[cfg(test)]
mod tests {
    use taskstore_api::v1;

    use super::*;

    #[test]
    fn the_fields_of_a_message_within_are_columns_and_those_of_a_list_are_not() {
        let names = names(protocol::message(v1::ListedQueue::NAME));
        let has = |name: &str| names.iter().any(|known| known == name);
        assert!(has("paused") && has("oldest_available"), "{names:?}");
        assert!(!has("stats") && !has("ago"), "{names:?}");
    }

    #[test]
    fn a_chosen_column_has_one_line_of_text_in_each_row() {
        let task = v1::Task {
            error: "two\nlines".into(),
            ..Default::default()
        };
        let row = filled(&fields(&task), &["error", "kind", "waits_for"]);
        let texts: Vec<&str> = row.iter().map(|(_, text)| text.as_str()).collect();
        assert_eq!(texts, ["two lines", "-", "-"]);
    }
}
