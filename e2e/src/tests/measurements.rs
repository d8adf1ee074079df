//! Measurements of e2e tests, with the median and worst value over repeated runs.

use std::collections::BTreeMap;
use std::fmt::Write;
use std::sync::Mutex;

/// A measurement's name ends with its unit: `ready_seconds`, `write_gap_ms`.
#[derive(Default, Debug)]
pub struct Measurements(Mutex<BTreeMap<String, Vec<f64>>>);

impl Measurements {
    pub fn add(&self, name: &str, value: f64) {
        let mut all = self
            .0
            .lock()
            .unwrap_or_else(std::sync::PoisonError::into_inner);
        all.entry(name.to_owned()).or_default().push(value);
    }

    /// Returns one line per measurement, or nothing if there is none. The smallest value is the best.
    pub fn table(&self) -> String {
        let all = self
            .0
            .lock()
            .unwrap_or_else(std::sync::PoisonError::into_inner);
        let mut text = String::new();
        if !all.is_empty() {
            let _ = writeln!(
                text,
                "{:<56} {:>5} {:>10} {:>10}",
                "measurement", "runs", "p50", "worst"
            );
        }
        for (name, values) in all.iter() {
            let mut sorted = values.clone();
            sorted.sort_by(f64::total_cmp);
            let (middle, worst) = (sorted[(sorted.len() - 1) / 2], sorted[sorted.len() - 1]);
            let _ = writeln!(
                text,
                "{name:<56} {:>5} {middle:>10.2} {worst:>10.2}",
                sorted.len()
            );
        }
        text
    }
}

#[cfg(test)]
mod tests {
    use super::Measurements;

    #[test]
    fn table_shows_median_and_worst() {
        let measurements = Measurements::default();
        [3.0, 1.0, 2.0]
            .into_iter()
            .for_each(|value| measurements.add("ready_seconds", value));
        let table = measurements.table();
        let line = table
            .lines()
            .nth(1)
            .expect("one figure makes one line under the header");
        assert_eq!(
            line.split_whitespace().collect::<Vec<_>>(),
            ["ready_seconds", "3", "2.00", "3.00"]
        );
    }
}
