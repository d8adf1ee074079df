//! Reads YAML as editors save it: UTF-8, or UTF-16 with a byte order mark. An error names its line and its cause.

use encoding_rs::UTF_8;
use serde::de::DeserializeOwned;
use serde_saphyr::granit_parser::ErrorKind::{self, *};
use serde_saphyr::{
    ExternalMessageSource, MessageFormatter, Options, UserMessageFormatter, budget, options,
};

#[derive(Debug, thiserror::Error)]
#[error("line {line}: {cause}")]
pub struct Error {
    pub line: usize,
    pub cause: String,
}

/// Reads the only document.
pub fn read<T: DeserializeOwned>(file: &[u8]) -> Result<T, Error> {
    parse(file, |text| {
        serde_saphyr::from_str_with_options(text, parser_options())
    })
}

/// Reads each document that is not empty.
pub fn read_all<T: DeserializeOwned>(file: &[u8]) -> Result<Vec<T>, Error> {
    parse(file, |text| {
        serde_saphyr::from_multiple_with_options(text, parser_options())
    })
}

fn parse<T>(
    file: &[u8],
    parser: impl Fn(&str) -> Result<T, serde_saphyr::Error>,
) -> Result<T, Error> {
    let (text, encoding, is_malformed) = UTF_8.decode(file);
    if is_malformed {
        let valid = text.lines().take_while(|line| !line.contains('\u{fffd}'));
        return Err(Error {
            line: valid.count() + 1,
            cause: format!("the text is not valid {}", encoding.name()),
        });
    }
    parser(&text).map_err(|error| explain(&error, &text))
}

fn explain(error: &serde_saphyr::Error, text: &str) -> Error {
    let line = error.location().map_or(1, |it| it.line() as usize);
    let at_tab = |line| Error {
        line,
        cause: "YAML needs spaces here, not a tab".to_owned(),
    };
    match syntax_error(error) {
        Some(TabNotAllowed | TabInBlockIndentation | TabInIndentation) => at_tab(line),
        // The parser points at the value before the tab.
        Some(TabInPlainScalar) => {
            let mut later = text.lines().skip(line);
            let distance = later.position(|it| it.trim_start_matches(' ').starts_with('\t'));
            at_tab(line + 1 + distance.unwrap_or(0))
        }
        _ => Error {
            line,
            cause: UserMessageFormatter.format_message(error).into_owned(),
        },
    }
}

fn syntax_error(error: &serde_saphyr::Error) -> Option<&ErrorKind> {
    match error {
        serde_saphyr::Error::ExternalMessage { source, .. } => match &**source {
            ExternalMessageSource::Parser(scanned) => Some(scanned.kind()),
            _ => None,
        },
        _ => None,
    }
}

fn parser_options() -> Options {
    options! {
        // YAML 1.2, in which a payload's `no`, `0123` and `1_000` are text.
        strict_booleans: true,
        leading_zero_numbers_as_strings: true,
        underscored_numbers_as_strings: true,
        with_snippet: false,
        // A generated file may be long, and share one anchor among all its queues. The limits on nesting and the
        // expansion of aliases remain.
        budget: budget! {
            max_documents: usize::MAX,
            max_events: usize::MAX,
            max_nodes: usize::MAX,
            max_aliases: usize::MAX,
            max_merge_keys: usize::MAX,
            enforce_alias_anchor_ratio: false,
        },
    }
}
