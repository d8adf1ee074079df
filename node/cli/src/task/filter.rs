//! The filter flags that lists, failure causes and bulk actions share.

use clap::Args;
use clap::builder::{
    NonEmptyStringValueParser, PossibleValue, PossibleValuesParser, TypedValueParser,
};
use taskstore_api::v1::{self, TaskState};

use super::show::state_name;
use crate::fields::time;

#[derive(Debug, Clone, Default, PartialEq, Args)]
#[command(next_help_heading = "Filter options")]
pub struct Filter {
    /// Only tasks in these states. `retrying` means `retryable`, and `dead-lettered` means `discarded`. With --error or
    /// --fingerprint, these two are the default.
    #[arg(long, value_delimiter = ',', ignore_case = true, value_parser = state_parser())]
    state: Vec<i32>,
    /// Only tasks of this kind.
    #[arg(long, value_parser = NonEmptyStringValueParser::new())]
    kind: Option<String>,
    /// Only tasks that have all of these labels.
    #[arg(long, value_delimiter = ',')]
    label: Vec<String>,
    /// Only tasks in this group.
    #[arg(long, value_parser = NonEmptyStringValueParser::new())]
    group: Option<String>,
    /// Only tasks that finished since then: an age such as 24h, a local time such as 14:00, or a timestamp such as
    /// 2026-01-31T08:00Z. For an unfinished task, its last failure counts, or else its creation. `cancel` and `delete`
    /// spare unfinished tasks unless you pass --include-unfinished.
    #[arg(long, value_name = "TIME", value_parser = time::parse_past)]
    since: Option<u64>,
    /// The opposite of --since.
    #[arg(long, value_name = "TIME", value_parser = time::parse_past)]
    before: Option<u64>,
    /// Only tasks whose last error contains this text, ignoring ASCII case.
    #[arg(long, value_name = "TEXT", value_parser = NonEmptyStringValueParser::new())]
    error: Option<String>,
    /// Only tasks whose payload is still stored and contains this text, ignoring ASCII case.
    #[arg(long, value_name = "TEXT", value_parser = NonEmptyStringValueParser::new())]
    payload_contains: Option<String>,
    /// Only tasks that failed with this cause, from `task failures`.
    #[arg(long, value_parser = NonEmptyStringValueParser::new())]
    fingerprint: Option<String>,
}

impl Filter {
    pub fn message(self, queue: String) -> v1::Filter {
        // The API rejects 0.
        let time = |ms: Option<u64>| ms.map(|ms| ms.max(1));
        v1::Filter {
            queue,
            states: self.state,
            kind: self.kind,
            labels: self.label,
            group: self.group,
            since_ms: time(self.since),
            before_ms: time(self.before),
            error: self.error,
            fingerprint: self.fingerprint,
            payload_contains: self.payload_contains,
            ..Default::default()
        }
    }
}

/// Accepts the names of the API and those of the web UI.
pub fn state_parser() -> impl TypedValueParser<Value = i32> {
    let states = (1..).map_while(|number| TaskState::try_from(number).ok());
    parser_of_states(states.collect())
}

pub fn parser_of_states(states: Vec<TaskState>) -> impl TypedValueParser<Value = i32> {
    let names = |state: TaskState| {
        PossibleValue::new(state_name(state.into())).aliases(match state {
            TaskState::Retryable => Some("retrying"),
            TaskState::Discarded => Some("dead-lettered"),
            _ => None,
        })
    };
    PossibleValuesParser::new(states.iter().copied().map(names)).map(move |name| {
        let state = states
            .iter()
            .find(|state| names(**state).matches(&name, true));
        i32::from(*state.expect("the name is a possible value"))
    })
}
