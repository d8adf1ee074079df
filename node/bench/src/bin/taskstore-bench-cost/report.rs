//! Formats the counts of one run as a table, with a column per process.

use crate::profile::{COMPONENTS, Profile};
use crate::store::Totals;

pub struct Column {
    pub name: &'static str,
    pub profile: Profile,
    /// What the leader proposed while `profile` was recorded.
    pub profiled: Totals,
    pub context_switches: u64,
    /// What it proposed while the context switches were counted.
    pub native: Totals,
}

impl Column {
    pub fn instructions_per_request(&self) -> u64 {
        (self.profile.instructions.iter().sum::<u64>() as f64 / self.profiled.commands) as u64
    }

    fn per_request(&self, count: u64, decimals: usize) -> String {
        format!("{:.decimals$}", count as f64 / self.profiled.commands)
    }
}

pub fn table(clients: u16, columns: &[Column]) -> String {
    let mut table = String::new();
    let mut row = |name: &str, cell: &dyn Fn(&Column) -> String| {
        table += &format!("{name:<36}");
        table.extend(columns.iter().map(|column| format!("{:>10}", cell(column))));
        table.push('\n');
    };
    let per_entry = |totals: Totals| format!("{:.1}", totals.commands / totals.entries);
    row(&format!("Per request, --clients {clients}"), &|it| {
        it.name.to_owned()
    });
    row("instructions", &|it| {
        it.instructions_per_request().to_string()
    });
    let has_symbols = columns.iter().all(|it| it.profile.allocations > 0);
    if has_symbols {
        for (index, (name, _)) in COMPONENTS.iter().enumerate() {
            row(&format!("  {name}"), &|it| {
                it.per_request(it.profile.instructions[index], 0)
            });
        }
        row("allocations", &|it| {
            it.per_request(it.profile.allocations, 1)
        });
        row("polls of HTTP/2 connections", &|it| {
            it.per_request(it.profile.connection_polls, 1)
        });
    }
    row("system calls", &|it| {
        it.per_request(it.profile.system_calls, 2)
    });
    row("commands per entry", &|it| per_entry(it.profiled));
    row("context switches (native)", &|it| {
        format!("{:.2}", it.context_switches as f64 / it.native.commands)
    });
    row("commands per entry (native)", &|it| per_entry(it.native));
    table
}
