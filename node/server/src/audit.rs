//! The audit log: one line for each administrative action, and a limited number for denied requests.
//!
//! Text fields are written with their control characters escaped, so a caller cannot forge a line.

use std::net::IpAddr;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use serde_json::{Value, json};
use tokio::time::Instant;

use crate::error::Problem;
use service::request::Response;
use state::commands::Outcome;

pub const TARGET: &str = "audit";
/// A longer list ends with the number of items left out.
const ITEMS_MAX: usize = 20;
const DENIALS_MAX: u64 = 10;
const DENIALS_PERIOD: Duration = Duration::from_secs(10);

/// Who sent a request.
pub struct Sender {
    /// `None` without authorization, or without valid credentials.
    pub caller: Option<String>,
    pub address: Option<IpAddr>,
}

impl Sender {
    fn name(&self) -> &str {
        self.caller.as_deref().unwrap_or("anonymous")
    }
}

/// An administrative action in progress. It is logged when dropped, because it may take effect after its caller has
/// disconnected.
pub struct AuditEntry {
    sender: Sender,
    action: String,
    request: Value,
    tasks: Option<u64>,
    /// `None` for a denial, which has its own line.
    result: Option<&'static str>,
}

impl AuditEntry {
    pub fn new(sender: Sender, action: String, mut request: Value) -> AuditEntry {
        shorten(&mut request);
        AuditEntry {
            sender,
            action,
            request,
            tasks: None,
            result: Some("OUTCOME_UNKNOWN"),
        }
    }

    pub fn count(&mut self, response: &Response) {
        self.tasks = match response {
            Response::QueueDeleted { tasks, .. } => Some(*tasks),
            Response::Outcome(Outcome::Acted(results) | Outcome::Continuing { results, .. }) => {
                Some(results.iter().flatten().count() as u64)
            }
            Response::Outcome(outcome) => outcome.bulk_progress().map(|it| it.tasks),
            _ => None,
        };
    }

    pub fn finish(mut self, problem: Option<&Problem>) {
        self.result = match problem {
            Some(problem) if is_denial(problem) => None,
            Some(problem) => Some(problem.reason.as_str()),
            None => Some("OK"),
        };
    }
}

impl Drop for AuditEntry {
    fn drop(&mut self) {
        let Some(result) = self.result else { return };
        tracing::info!(
            target: TARGET,
            caller = self.sender.name(),
            address = self.sender.address.map(display),
            action = self.action.as_str(),
            result,
            tasks = self.tasks,
            request = %escape(&self.request.to_string()),
        );
    }
}

/// JSON escapes only the ASCII control characters.
fn escape(json: &str) -> String {
    let escaped = |it: char| match it.is_control() || (it.is_whitespace() && it != ' ') {
        true => format!("\\u{:04x}", u32::from(it)),
        false => it.to_string(),
    };
    json.chars().map(escaped).collect()
}

/// Removes the fields that are not set, and cuts long lists.
fn shorten(value: &mut Value) {
    match value {
        Value::Object(fields) => fields.retain(|_, field| {
            shorten(field);
            ![json!(null), json!(false), json!(0), json!(""), json!([])].contains(field)
        }),
        Value::Array(items) if items.len() > ITEMS_MAX => {
            let more = items.split_off(ITEMS_MAX).len();
            items.push(json!({"more": more}));
        }
        _ => {}
    }
}

fn is_denial(problem: &Problem) -> bool {
    matches!(problem.reason.row().1, 401 | 403)
}

/// Anyone can cause denials, so their lines are rate-limited.
#[derive(Default)]
pub struct DenialLog(Mutex<RateLimit>);

impl DenialLog {
    /// Logs the problem if it is a denial.
    pub fn record(&self, problem: &Problem, action: Option<&str>, sender: impl FnOnce() -> Sender) {
        if !is_denial(problem) {
            return;
        }
        let admitted = self
            .0
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .admit(Instant::now());
        let Some(suppressed) = admitted else { return };
        let sender = sender();
        tracing::warn!(
            target: TARGET,
            caller = sender.name(),
            address = sender.address.map(display),
            action,
            result = problem.reason.as_str(),
            // The other messages may quote parts of the credentials.
            detail = sender.caller.is_some().then_some(problem.detail.as_str()),
            suppressed = (suppressed > 0).then_some(suppressed),
        );
    }
}

#[derive(Default)]
struct RateLimit {
    period_end: Option<Instant>,
    denials: u64,
}

impl RateLimit {
    /// If a line may be written, returns how many were suppressed since the last one.
    fn admit(&mut self, now: Instant) -> Option<u64> {
        let mut suppressed = 0;
        if self.period_end.is_none_or(|end| now >= end) {
            suppressed = std::mem::take(&mut self.denials).saturating_sub(DENIALS_MAX);
            self.period_end = Some(now + DENIALS_PERIOD);
        }
        self.denials += 1;
        (self.denials <= DENIALS_MAX).then_some(suppressed)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_next_line_counts_the_suppressed_denials() {
        let (mut limit, now) = (RateLimit::default(), Instant::now());
        assert_eq!(
            Vec::from_iter((0..25).filter_map(|_| limit.admit(now))),
            [0; 10]
        );
        assert_eq!(limit.admit(now + DENIALS_PERIOD), Some(15));
        assert_eq!(limit.admit(now + DENIALS_PERIOD), Some(0));
    }
}
