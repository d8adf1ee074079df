//! Tracks what a check leaves out, so that a skipped test is never reported as passed.

use crate::progress::say;
use anyhow::Result;
use serde::{Deserialize, Serialize};
use std::fmt;
use std::sync::Mutex;

/// How much of an error the summary repeats, because CI systems truncate long logs.
const ERROR_LINES: usize = 10;

/// The parts that the running check has skipped. Only one check at a time may record any.
static PARTS: Mutex<Vec<Skip>> = Mutex::new(Vec::new());

/// The error with which a whole check or an e2e test reports that it cannot run here, and why.
#[derive(Debug)]
pub struct Skipped(pub &'static str);

impl fmt::Display for Skipped {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.0)
    }
}

impl std::error::Error for Skipped {}

/// A check, or a part of one, that did not run.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Skip {
    /// The name that `--excuse` takes.
    pub name: String,
    reason: String,
}

impl Skip {
    fn new(name: &str, reason: &str) -> Self {
        Self {
            name: name.to_owned(),
            reason: reason.to_owned(),
        }
    }
}

/// Reports that the running check leaves out one of its parts.
pub fn record(part: &str, reason: &str) {
    say(&format!("{part}: skipped, {reason}"));
    let mut parts = PARTS.lock().expect("no holder panics");
    parts.push(Skip::new(part, reason));
}

/// Returns the parts recorded since the last call.
pub fn take() -> Vec<Skip> {
    std::mem::take(&mut PARTS.lock().expect("no holder panics"))
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Policy<'a> {
    Allow,
    /// A skip fails its check, unless it has one of these names.
    DenyExcept(&'a [String]),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict {
    Passed,
    PartlySkipped,
    Skipped,
    Failed,
}

/// How a check ended.
#[derive(Debug)]
pub struct Outcome {
    pub verdict: Verdict,
    error: Option<String>,
    pub unexcused: Vec<Skip>,
    pub excused: Vec<Skip>,
}

impl Outcome {
    pub fn of(check: &str, result: &Result<()>, mut skipped: Vec<Skip>, policy: Policy) -> Self {
        let verdict = match result {
            Ok(()) if skipped.is_empty() => Verdict::Passed,
            Ok(()) => Verdict::PartlySkipped,
            Err(reason) if reason.is::<Skipped>() => {
                skipped.push(Skip::new(check, &reason.to_string()));
                Verdict::Skipped
            }
            Err(_) => Verdict::Failed,
        };
        let error = result.as_ref().err().filter(|_| verdict == Verdict::Failed);
        let (excused, unexcused) = match policy {
            Policy::Allow => (Vec::new(), skipped),
            Policy::DenyExcept(names) => skipped
                .into_iter()
                .partition(|skip| names.contains(&skip.name)),
        };
        let is_denied = policy != Policy::Allow && !unexcused.is_empty();
        let verdict = if is_denied { Verdict::Failed } else { verdict };
        Self {
            verdict,
            error: error.map(|error| format!("{error:#}")),
            unexcused,
            excused,
        }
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
        for line in self
            .error
            .iter()
            .flat_map(|error| error.lines())
            .take(ERROR_LINES)
        {
            write!(f, "\n    {line}")?;
        }
        for (skips, note) in [(&self.unexcused, ""), (&self.excused, " (excused)")] {
            for Skip { name, reason } in skips {
                write!(f, "\n    not run{note}: {name}: {reason}")?;
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use anyhow::anyhow;

    #[test]
    fn skip_never_passes_and_fails_if_denied_without_its_own_excuse() {
        use Verdict::{Failed, PartlySkipped as Partly, Passed, Skipped as Wholly};
        let part = |name| Skip::new(name, "too old");
        let excuses = ["python", "django"].map(String::from);
        let policies = [
            Policy::Allow,
            Policy::DenyExcept(&[]),
            Policy::DenyExcept(&excuses),
        ];
        for (result, parts, expected) in [
            (Ok(()), vec![], [Passed; 3]),
            (Ok(()), vec![part("django")], [Partly, Failed, Partly]),
            (
                Ok(()),
                vec![part("django"), part("java")],
                [Partly, Failed, Failed],
            ),
            (
                Err(Skipped("no pip").into()),
                vec![],
                [Wholly, Failed, Wholly],
            ),
            (Err(anyhow!("broken")), vec![], [Failed; 3]),
            (Err(anyhow!("broken")), vec![part("django")], [Failed; 3]),
        ] {
            let verdict = |policy| Outcome::of("python", &result, parts.clone(), policy).verdict;
            assert_eq!(policies.map(verdict), expected, "{result:?} {parts:?}");
        }
    }

    #[test]
    fn failure_is_listed_with_its_error() {
        let outcome = Outcome::of("e2e", &Err(anyhow!("one\ntwo")), vec![], Policy::Allow);
        assert_eq!(outcome.to_string(), "FAILED\n    one\n    two");
    }

    #[test]
    fn excused_skip_is_listed_with_its_reason() {
        let (result, excuses) = (Err(Skipped("no ::1").into()), ["ipv6".to_owned()]);
        let outcome = Outcome::of("ipv6", &result, vec![], Policy::DenyExcept(&excuses));
        assert_eq!(
            outcome.to_string(),
            "skipped\n    not run (excused): ipv6: no ::1"
        );
    }
}
