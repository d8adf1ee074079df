//! Prints results as JSON, as a table row, or as one line per metric.

use anyhow::ensure;
use load::clients::Measured;
use serde::Serialize;
use serde_json::{Map, Value};

use crate::PrintLine;

/// Column headers, each with its metric.
const COLUMNS: [(&str, &str); 10] = [
    ("workload", "workload"),
    ("via", "protocol"),
    ("clients", "clients"),
    ("batch", "batch"),
    ("tasks/s", "cycles_per_second"),
    ("p50 ms", "create_p50_ms"),
    ("p99 ms", "create_p99_ms"),
    ("errors", "errors"),
    ("fdatasync/s", "fdatasync_per_second"),
    ("memory", "resident_bytes_max"),
];
/// Metrics of some scenarios only, printed below the row.
const EXTRA_METRICS: [&str; 2] = ["snapshots", "write_gap_ms"];

/// The metrics of one scenario. Their names include the units.
pub struct Report {
    metrics: Vec<(&'static str, Value)>,
    print: PrintLine,
}

impl Report {
    pub fn new(workload: &str, print: PrintLine) -> Report {
        let metrics = vec![("workload", workload.into())];
        Report { metrics, print }
    }

    pub fn add(&mut self, name: &'static str, value: impl Serialize) {
        let value = serde_json::to_value(value).expect("a metric is serializable");
        self.metrics.push((name, value));
    }

    /// Prints JSON or one line per metric, ending with the total errors of these runs.
    pub fn print(mut self, is_json: bool, loads: &[Measured]) -> anyhow::Result<()> {
        self.add("errors", loads.iter().map(|load| load.errors).sum::<u64>());
        self.print_metrics(is_json);
        check(loads)
    }

    /// Prints JSON or one line per metric.
    pub fn print_metrics(&self, is_json: bool) {
        match is_json {
            true => self.print_json(),
            false => self.print_lines(),
        }
    }

    /// Prints JSON or a table row.
    pub fn print_row(self, is_json: bool, load: &Measured) -> anyhow::Result<()> {
        match is_json {
            true => self.print_json(),
            false => self.print_cells(),
        }
        check(std::slice::from_ref(load))
    }

    fn print_lines(&self) {
        for (name, value) in &self.metrics {
            let items = value
                .as_array()
                .map_or(std::slice::from_ref(value), Vec::as_slice);
            for item in items {
                (self.print)(format_args!("{name:<34} {}", text(name, item)));
            }
        }
    }

    fn print_cells(&self) {
        let found = |name: &str| {
            let (name, value) = self.metrics.iter().find(|(known, _)| *known == name)?;
            Some(text(name, value))
        };
        let cells = COLUMNS.map(|(_, name)| found(name).unwrap_or_default());
        let row = row(cells.each_ref().map(String::as_str));
        (self.print)(format_args!("{row}"));
        for name in EXTRA_METRICS {
            if let Some(value) = found(name) {
                (self.print)(format_args!("{name:>16} {value}"));
            }
        }
    }

    fn print_json(&self) {
        let values = self.metrics.iter().cloned();
        let values: Map<_, _> = values.map(|(name, of)| (name.to_owned(), of)).collect();
        (self.print)(format_args!("{}", Value::from(values)));
    }
}

/// Warns about errors, and fails if no task was processed.
fn check(loads: &[Measured]) -> anyhow::Result<()> {
    for load in loads {
        if let Some(error) = &load.error {
            eprintln!("first of {} errors: {error}", load.errors);
        }
    }
    ensure!(
        loads.iter().any(|load| load.tasks > 0),
        "the store processed no tasks"
    );
    Ok(())
}

pub fn print_header(print: PrintLine) {
    print(format_args!("{}", row(COLUMNS.map(|(header, _)| header))));
}

fn row([workload, others @ ..]: [&str; COLUMNS.len()]) -> String {
    let others: String = others.iter().map(|cell| format!("{cell:>12}")).collect();
    format!("{workload:<16}{others}")
}

fn text(name: &str, value: &Value) -> String {
    match (value, value.as_u64()) {
        (Value::String(text), _) => text.clone(),
        (_, Some(bytes)) if name.contains("bytes") && bytes >> 20 > 0 => {
            format!("{} MiB", bytes >> 20)
        }
        (Value::Number(number), None) => format!("{:.2}", number.as_f64().unwrap_or_default()),
        (Value::Object(parts), _) => {
            let parts = parts.iter();
            let parts = parts.map(|(name, part)| format!("{name} {}", text(name, part)));
            parts.collect::<Vec<_>>().join(", ")
        }
        _ => value.to_string(),
    }
}
