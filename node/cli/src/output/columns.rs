//! The `--columns` flag, which selects any fields of a message as table columns.

use std::marker::PhantomData;

use clap::Args;
use clap::builder::PossibleValuesParser;
use prost::{Message, Name};

use super::table::{Line, cell, fields, print_table};
use server::protocol::{self, Kind};
use settings::names::name;

const ERROR_CHARS_MAX: usize = 200;

#[derive(Debug, Clone, Args)]
pub struct Columns<M: Name> {
    /// Comma-separated columns to show.
    #[arg(long, value_name = "NAME", value_delimiter = ',')]
    #[arg(value_parser = parser(protocol::message(M::NAME)))]
    columns: Vec<String>,
    #[arg(skip)]
    of: PhantomData<M>,
}

impl<M: Message + Name> Columns<M> {
    pub fn is_default(&self) -> bool {
        self.columns.is_empty()
    }

    pub fn print(&self, rows: &[M], default: &[&str]) {
        let rows = rows.iter().map(fields).map(|mut row| {
            for (_, error) in row.iter_mut().filter(|(name, _)| name.ends_with("error")) {
                *error = summary(error);
            }
            row
        });
        let chosen: Vec<&str> = self.columns.iter().map(String::as_str).collect();
        match chosen.is_empty() {
            true => print_table(rows, default),
            false => print_table(rows.map(|row| filled(&row, &chosen)), &chosen),
        }
    }
}

/// Returns the line with an error's message: the last one of a Python traceback, and otherwise the first.
fn summary(error: &str) -> String {
    let mut lines = error.trim().lines();
    let line = match lines.next().unwrap_or_default() {
        first if first.starts_with("Traceback (") => lines.next_back().unwrap_or(first),
        first => first,
    };
    match line.char_indices().nth(ERROR_CHARS_MAX) {
        Some((end, _)) => format!("{}…", &line[..end]),
        None => line.to_owned(),
    }
}

fn parser(of: &protocol::Message) -> PossibleValuesParser {
    PossibleValuesParser::new(api_names(of).into_iter().map(name))
}

/// Returns the API names of everything that `fields` can return for a message.
fn api_names(of: &protocol::Message) -> Vec<&'static str> {
    let names = of.fields.iter().flat_map(|field| match field.kind {
        Kind::Message(inner) if !field.is_list => api_names(protocol::at(inner)),
        Kind::Message(_) | Kind::Bytes { .. } => Vec::new(),
        _ => vec![field.name],
    });
    names.collect()
}

/// Gives each chosen column a non-empty, single-line cell, so that scripts can count columns.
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
    fn nested_fields_are_columns_unless_they_are_in_a_list() {
        let names = api_names(protocol::message(v1::ListedQueue::NAME));
        let has = |name: &str| names.contains(&name);
        assert!(has("paused") && has("oldest_available_ms"), "{names:?}");
        assert!(!has("stats") && !has("ago_ms"), "{names:?}");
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
