//! The results of the rows: an object for programs, and for people a row of the table or a line for each figure.

use load::clients::Measured;
use serde::Serialize;
use serde_json::{Map, Value};

/// The heads of the table with the figures under them.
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
/// Figures that only some rows of the table have. They stand below the row.
const OF_SOME: [&str; 2] = ["snapshots", "write_gap_ms"];

/// The figures of a row, each under its name. The names say the units.
pub struct Figures(Vec<(&'static str, Value)>);

impl Figures {
    pub fn of(workload: &str) -> Figures {
        Figures(vec![("workload", workload.into())])
    }

    pub fn add(&mut self, name: &'static str, figure: impl Serialize) {
        let figure = serde_json::to_value(figure).expect("a figure holds nothing that JSON cannot");
        self.0.push((name, figure));
    }

    /// Prints an object, or a line for each figure, with the errors of these loads at the end. A list has a line for
    /// each item.
    pub fn print(mut self, is_json: bool, loads: &[Measured]) {
        self.add("errors", loads.iter().map(|load| load.errors).sum::<u64>());
        match is_json {
            true => self.print_json(),
            false => self.print_lines(),
        }
        loads.iter().for_each(warn);
    }

    /// Prints an object, or a row of the table.
    pub fn print_row(self, is_json: bool, load: &Measured) {
        match is_json {
            true => self.print_json(),
            false => self.print_cells(),
        }
        warn(load);
    }

    fn print_lines(&self) {
        for (name, figure) in &self.0 {
            let items = figure
                .as_array()
                .map_or(std::slice::from_ref(figure), Vec::as_slice);
            for item in items {
                println!("{name:<34} {}", text(name, item));
            }
        }
    }

    fn print_cells(&self) {
        let found = |name: &str| {
            let (name, figure) = self.0.iter().find(|(known, _)| *known == name)?;
            Some(text(name, figure))
        };
        let cells = COLUMNS.map(|(_, name)| found(name).unwrap_or_default());
        println!("{}", row(cells.each_ref().map(String::as_str)));
        for name in OF_SOME {
            if let Some(figure) = found(name) {
                println!("{name:>16} {figure}");
            }
        }
    }

    fn print_json(&self) {
        let figures = self.0.iter().cloned();
        let figures: Map<_, _> = figures.map(|(name, of)| (name.to_owned(), of)).collect();
        println!("{}", Value::from(figures));
    }
}

fn warn(load: &Measured) {
    if let Some(error) = &load.error {
        eprintln!("the first of {} errors: {error}", load.errors);
    }
}

pub fn print_head() {
    println!("{}", row(COLUMNS.map(|(head, _)| head)));
}

fn row([workload, others @ ..]: [&str; COLUMNS.len()]) -> String {
    let others: String = others.iter().map(|cell| format!("{cell:>12}")).collect();
    format!("{workload:<16}{others}")
}

fn text(name: &str, figure: &Value) -> String {
    match (figure, figure.as_u64()) {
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
        _ => figure.to_string(),
    }
}
