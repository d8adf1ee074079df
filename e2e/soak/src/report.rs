//! The result of a run, as text and as a page with plots.

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};

use crate::journal::{Counter, History, clock};
use crate::plot::{self, plot};
use crate::schedule::Fault;
use crate::verdict::growth::{Metric, judge};

pub struct Report {
    history: History,
    failures: Vec<String>,
    rerun: String,
}

impl Report {
    pub fn new(history: History, errors: Vec<anyhow::Error>, rerun: String) -> Report {
        let mut failures: Vec<String> = errors.iter().map(|error| format!("{error:#}")).collect();
        for metric in Metric::ALL {
            if judge(metric, &history.samples).is_some_and(|trend| trend.is_growing) {
                failures.push(format!("{metric} keeps growing"));
            }
        }
        Report {
            history,
            failures,
            rerun,
        }
    }

    pub fn has_passed(&self) -> bool {
        self.failures.is_empty()
    }

    pub fn summary(&self) -> String {
        let history = &self.history;
        let row = |name: &dyn ToString, text: &str| format!("  {:<32}{text}\n", name.to_string());
        let mut gaps = Vec::new();
        let mut text = "Workload\n".to_owned();
        for counter in Counter::ALL {
            text += &match history.count(counter) {
                0 => row(&counter, "none"),
                count => row(&counter, &count.to_string()),
            };
        }
        text += "Faults\n";
        for fault in Fault::ALL {
            let count = history.faults.iter().filter(|it| it.fault == fault).count();
            if count > 0 {
                text += &row(&fault, &count.to_string());
                continue;
            }
            let reason = history.unavailable.get(&fault);
            let reason = reason.map_or("the run ended first", String::as_str);
            text += &row(&fault, &format!("not run: {reason}"));
            gaps.push(format!("{fault} not run"));
        }
        text += "Growth after warm-up\n";
        let trends = Metric::ALL.map(|metric| judge(metric, &history.samples));
        for (metric, trend) in Metric::ALL.iter().zip(&trends) {
            let is_measured = history.samples.iter().any(|it| it.get(*metric).is_some());
            text += &match trend {
                None if is_measured => row(metric, "not judged: too few samples"),
                None => row(metric, "not measured"),
                Some(trend) => {
                    let verdict = if trend.is_growing {
                        "GROWING"
                    } else {
                        "steady"
                    };
                    let (level, slope) = (trend.level, trend.per_hour);
                    row(
                        metric,
                        &format!("{verdict}: {level:.1}, {slope:+.1} per hour"),
                    )
                }
            };
        }
        if trends.iter().any(Option::is_none) {
            gaps.push("growth not judged".to_owned());
        }
        for failure in &self.failures {
            text += &format!("FAILED: {failure}\n");
        }
        let verdict = if self.has_passed() {
            "Passed"
        } else {
            "Failed"
        };
        text += &format!("{verdict} after {}", clock(history.elapsed));
        if !gaps.is_empty() {
            text += &format!(" ({})", gaps.join(", "));
        }
        text + &format!("\nTo rerun it: {}\n", self.rerun)
    }

    /// Returns the path of the page.
    pub fn write(&self, dir: &Path) -> Result<PathBuf> {
        let page = dir.join("report.html");
        fs::write(&page, self.page())
            .with_context(|| format!("cannot write the report to {}", dir.display()))?;
        Ok(page)
    }

    fn page(&self) -> String {
        let summary = self.summary().replace('&', "&amp;").replace('<', "&lt;");
        let figure =
            |metric: Metric| format!("<h2>{metric}</h2>\n{}\n", plot(metric, &self.history));
        let (figures, style) = (Metric::ALL.map(figure).concat(), plot::STYLE);
        format!(
            r#"<!doctype html>
<html lang="en">
<meta charset="utf-8">
<title>TaskStore soak test</title>
<style>
:root {{ color-scheme: light dark }}
body {{ font-family: system-ui, sans-serif; max-width: 62rem; margin: 2rem auto; padding: 0 1rem }}
pre {{ white-space: pre-wrap }}
h2 {{ font-size: 1rem; margin-bottom: 0 }}{style}
</style>
<h1>TaskStore soak test</h1>
<pre>{summary}</pre>
<p>Memory, live heap, state, open files and threads are those of the member that is never restarted. Disk is the largest
volume, and latency is that of creates. Grey bands are faults. Orange lines are the levels that the verdict compares.</p>
{figures}</html>
"#
        )
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::verdict::growth::Sample;

    /// A run in which only memory changes.
    fn report(minutes: u64, mib_per_minute: f64, errors: Vec<anyhow::Error>) -> Report {
        let sample = |number: u64| {
            let mut values = [Some(10.0); Metric::ALL.len()];
            values[Metric::Memory as usize] = Some(mib_per_minute * number as f64 / 12.0);
            let at = Duration::from_secs(number * 5);
            Sample { at, values }
        };
        let history = History {
            elapsed: Duration::from_mins(minutes),
            samples: (0..=minutes * 12).map(sample).collect(),
            unavailable: [(Fault::FullDisk, "needs root".to_owned())].into(),
            ..History::default()
        };
        Report::new(history, errors, "cargo soak".into())
    }

    #[test]
    fn a_pass_names_what_was_not_run_or_judged() {
        let report = report(1, 100.0, Vec::new());
        let summary = report.summary();
        assert!(report.has_passed(), "{summary}");
        assert!(summary.contains("not run: needs root"), "{summary}");
        let verdict = summary.lines().find(|line| line.starts_with("Passed"));
        let verdict = verdict.expect("there is a verdict");
        assert!(verdict.contains("full disk not run"), "{verdict}");
        assert!(verdict.contains("growth not judged"), "{verdict}");
    }

    #[test]
    fn growth_fails_the_run() {
        assert!(report(30, 0.0, Vec::new()).has_passed());
        let failures = report(30, 5.0, Vec::new()).failures;
        assert_eq!(failures, ["memory (MiB) keeps growing"]);
    }

    #[test]
    fn the_page_has_every_plot_and_escapes_errors() {
        let page = report(30, 1.0, vec![anyhow::anyhow!("<b>")]).page();
        assert_eq!(page.matches("<polyline").count(), Metric::ALL.len());
        assert!(page.contains("FAILED: &lt;b>") && !page.contains("NaN"));
    }
}
