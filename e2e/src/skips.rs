//! Tracks what a check leaves out, so that a skipped test is never reported as passed.

use crate::progress::say;
use anyhow::Result;
use std::fmt;
use std::sync::Mutex;

/// The parts that the running check has skipped. Checks run one at a time.
static PARTS: Mutex<Vec<String>> = Mutex::new(Vec::new());

/// The error with which a whole check reports that it cannot run here, and why.
#[derive(Debug)]
pub struct Skipped(pub &'static str);

impl fmt::Display for Skipped {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.0)
    }
}

impl std::error::Error for Skipped {}

/// Reports that the running check leaves out one of its parts.
pub fn record(part: &str, reason: &str) {
    say(&format!("{part}: skipped, {reason}"));
    let mut parts = PARTS.lock().expect("no holder panics");
    parts.push(format!("{part}: {reason}"));
}

/// Returns the parts recorded since the last call.
pub fn take() -> Vec<String> {
    std::mem::take(&mut PARTS.lock().expect("no holder panics"))
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Policy {
    Allow,
    /// Any skip fails its check.
    Deny,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict {
    Passed,
    PartlySkipped,
    Skipped,
    Failed,
}

/// How a check ended.
#[derive(Debug, PartialEq, Eq)]
pub struct Outcome {
    pub verdict: Verdict,
    /// What was skipped, and why.
    pub skipped: Vec<String>,
}

impl Outcome {
    pub fn of(result: &Result<()>, mut skipped: Vec<String>, policy: Policy) -> Self {
        let verdict = match result {
            Ok(()) if skipped.is_empty() => Verdict::Passed,
            Ok(()) => Verdict::PartlySkipped,
            Err(reason) if reason.is::<Skipped>() => {
                skipped.push(reason.to_string());
                Verdict::Skipped
            }
            Err(_) => Verdict::Failed,
        };
        let is_denied = policy == Policy::Deny && !skipped.is_empty();
        let verdict = if is_denied { Verdict::Failed } else { verdict };
        Self { verdict, skipped }
    }
}

impl fmt::Display for Outcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self.verdict {
            Verdict::Passed => "ok",
            Verdict::PartlySkipped => "partly skipped",
            Verdict::Skipped => "skipped",
            Verdict::Failed => "FAILED",
        })?;
        let mut skipped = self.skipped.iter();
        skipped.try_for_each(|what| write!(f, "\n    not run: {what}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use anyhow::anyhow;

    #[test]
    fn skip_never_passes_and_fails_if_denied() {
        use Verdict::{Failed, PartlySkipped, Passed};
        let part = || vec!["Django: too old".to_owned()];
        let whole = || Err(Skipped("no IPv6").into());
        for (result, parts, if_allowed, if_denied) in [
            (Ok(()), vec![], Passed, Passed),
            (Ok(()), part(), PartlySkipped, Failed),
            (whole(), vec![], Verdict::Skipped, Failed),
            (Err(anyhow!("broken")), vec![], Failed, Failed),
            (Err(anyhow!("broken")), part(), Failed, Failed),
        ] {
            let verdict = |policy| Outcome::of(&result, parts.clone(), policy).verdict;
            assert_eq!(verdict(Policy::Allow), if_allowed, "{result:?} {parts:?}");
            assert_eq!(verdict(Policy::Deny), if_denied, "{result:?} {parts:?}");
        }
    }
}
