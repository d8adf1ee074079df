//! The demo's table and verdict.

use super::index::Totals;
use super::work::Results;
use crds::status::MemberStatus;
use load::ledger::{Call, Ledger};
use std::fmt::Write;
use std::sync::Arc;
use std::time::Duration;

/// The killed leader and operator, their successors, and how long no write was acknowledged around each kill.
#[derive(Debug, Default)]
pub struct Kills {
    pub leader_before: String,
    pub leader_after: String,
    pub leader_gap: Duration,
    pub operator_before: String,
    pub operator_after: String,
    pub operator_gap: Duration,
}

pub struct Report {
    pub tasks: usize,
    pub ledger: Arc<Ledger>,
    pub results: Results,
    pub expected: Totals,
    pub kills: Kills,
    pub seconds: f64,
    pub ready_seconds: f64,
    pub members: Vec<MemberStatus>,
}

impl Report {
    /// Returns how many tasks were acknowledged but have no result.
    fn lost(&self) -> u64 {
        let created = self.ledger.seen().created.len() as u64;
        created.saturating_sub(self.results.completed)
    }

    /// Returns the number of duplicate completions: the higher of the store's count and the workers'.
    fn twice(&self) -> u64 {
        let beyond = self
            .results
            .stats
            .completed_total
            .saturating_sub(self.tasks());
        beyond.max(self.ledger.seen().completed_twice().count() as u64)
    }

    fn tasks(&self) -> u64 {
        self.tasks as u64
    }

    pub fn is_good(&self) -> bool {
        self.lost() == 0
            && self.twice() == 0
            && self.results.completed == self.tasks()
            && self.results.totals == self.expected
    }

    pub fn last_line(&self) -> String {
        format!(
            "tasks={} settled={} lost={} twice={}",
            self.tasks(),
            self.results.completed,
            self.lost(),
            self.twice()
        )
    }

    pub fn measurements(&self) -> [(&'static str, f64); 3] {
        let gap_ms = |gap: Duration| gap.as_secs_f64() * 1e3;
        [
            ("demo_seconds", self.seconds),
            (
                "demo_leader_kill_write_gap_ms",
                gap_ms(self.kills.leader_gap),
            ),
            (
                "demo_operator_kill_write_gap_ms",
                gap_ms(self.kills.operator_gap),
            ),
        ]
    }

    pub fn table(&self) -> String {
        let mut text = String::from("\n");
        let mut row = |name: &str, value: String| {
            let _ = writeln!(text, "{name:<32} {value}");
        };
        row("tasks", self.tasks().to_string());
        row("apply to Ready", format!("{:.1} s", self.ready_seconds));
        row(
            "create + claim + complete",
            format!(
                "{:.0} cycles per second ({:.1} s)",
                self.tasks() as f64 / self.seconds,
                self.seconds
            ),
        );
        for call in Call::ALL {
            let us = self.ledger.seen().latencies_us(call).clone();
            let ms = |quantile| us.value_at_quantile(quantile) as f64 / 1e3;
            row(
                &format!("{call:?} (batches of up to 50)").to_lowercase(),
                format!(
                    "p50 {:.1} ms  p99 {:.1} ms  max {:.0} ms  ({} calls)",
                    ms(0.5),
                    ms(0.99),
                    ms(1.0),
                    us.len()
                ),
            );
        }
        let gap = |gap: Duration| format!("{:.0} ms", gap.as_secs_f64() * 1e3);
        let kills = &self.kills;
        row("write gap on leader kill", gap(kills.leader_gap));
        row("write gap on operator kill", gap(kills.operator_gap));
        row(
            "leader",
            format!("{}, then {}", kills.leader_before, kills.leader_after),
        );
        row(
            "active operator",
            format!("{}, then {}", kills.operator_before, kills.operator_after),
        );
        for member in &self.members {
            let placement = placement(member.node.as_deref(), member.zone.as_deref());
            row(
                &format!("member {}", member.pod),
                format!("{:?}, {:?}, {placement}", member.role, member.health),
            );
        }
        let leases_lost = self.ledger.seen().leases_lost;
        row(
            "leases expired, results rejected",
            format!("{}, {leases_lost}", self.results.lease_expirations),
        );
        row("totals of the results", show(&self.results.totals));
        row("expected totals", show(&self.expected));
        text
    }
}

fn placement(node: Option<&str>, zone: Option<&str>) -> String {
    match (node, zone) {
        (Some(node), Some(zone)) => format!("on {node} in {zone}"),
        (Some(node), None) => format!("on {node}"),
        (None, _) => "not scheduled".to_owned(),
    }
}

fn show(totals: &Totals) -> String {
    format!(
        "{} packages, {} KiB installed, {} bytes to download, {} dependencies, digest {:016x}",
        totals.packages,
        totals.installed_kib,
        totals.download_bytes,
        totals.dependencies,
        totals.digest
    )
}
