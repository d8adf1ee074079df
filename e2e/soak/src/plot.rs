//! Draws one measurement over time as SVG, with the faults and the levels that its verdict compares.

use std::time::Duration;

use crate::journal::{History, clock};
use crate::verdict::growth::{self, Metric, Window};

const WIDTH: f64 = 900.0;
const HEIGHT: f64 = 150.0;
const GRID_LINES: u32 = 4;

pub const STYLE: &str = "
svg { width: 100%; font-size: 12px }
svg text { fill: currentColor }
.grid { stroke: #8884 }
.fault { fill: #8882 }
.samples { fill: none; stroke: #2f7ed8; stroke-width: 1.2 }
.level { stroke: #e8710a; stroke-width: 2.5 }";

pub fn plot(metric: Metric, history: &History) -> String {
    let samples = history.samples.iter();
    let points = samples.filter_map(|sample| Some((sample.at, sample.get(metric)?)));
    let highest = points.clone().map(|(_, value)| value).fold(1.0, f64::max);
    let axis = match metric {
        // Faults raise the latency a thousandfold.
        Metric::Latency => Axis::Logarithmic,
        _ => Axis::linear(highest),
    };
    let x = |at: Duration| WIDTH * at.div_duration_f64(history.elapsed);
    let y = |value: f64| HEIGHT * (1.0 - axis.fraction(value));

    let (outer_width, outer_height) = (WIDTH + 80.0, HEIGHT + 35.0);
    let mut svg = format!(
        r#"<svg viewBox="-55 -10 {outer_width} {outer_height}" role="img" aria-label="{metric}">"#
    );
    for injected in &history.faults {
        let (left, width) = (x(injected.from), x(injected.to - injected.from));
        let title = format!("{} at {}", injected.fault, clock(injected.from));
        svg += &format!(
            r#"<rect class="fault" x="{left:.1}" width="{width:.1}" height="{HEIGHT}"><title>{title}</title></rect>"#
        );
    }
    for line in 0..=GRID_LINES {
        let (value, at) = (axis.value(line), history.elapsed * line / GRID_LINES);
        let (top, left, time) = (y(value), x(at), clock(at));
        svg += &format!(
            r#"<path class="grid" d="M0 {top:.1}H{WIDTH}"/><text x="-8" y="{top:.1}" dy="4" text-anchor="end">{value}</text>"#
        );
        svg += &format!(
            r#"<text x="{left:.1}" y="{HEIGHT}" dy="18" text-anchor="middle">{time}</text>"#
        );
    }
    let point = |(at, value): (Duration, f64)| format!("{:.1},{:.1} ", x(at), y(value));
    let points: String = points.map(point).collect();
    svg += &format!(r#"<polyline class="samples" points="{points}"/>"#);
    let trend = growth::judge(metric, &history.samples);
    for Window { time, level } in trend.into_iter().flat_map(|trend| trend.windows) {
        let (left, top, right) = (x(time.start), y(level), x(time.end));
        svg += &format!(r#"<path class="level" d="M{left:.1} {top:.1}H{right:.1}"/>"#);
    }
    svg + "</svg>"
}

#[derive(Clone, Copy)]
enum Axis {
    Linear {
        step: f64,
    },
    /// One power of ten per grid line, from 1.
    Logarithmic,
}

impl Axis {
    /// Chooses a round step, so that the top grid line is at or above `highest`.
    fn linear(highest: f64) -> Axis {
        let step = (highest / f64::from(GRID_LINES)).max(1.0);
        let magnitude = 10_f64.powf(step.log10().floor());
        let step = (step / magnitude).ceil() * magnitude;
        Axis::Linear { step }
    }

    fn value(self, line: u32) -> f64 {
        match self {
            Axis::Linear { step } => step * f64::from(line),
            Axis::Logarithmic => 10_u32.pow(line).into(),
        }
    }

    fn fraction(self, value: f64) -> f64 {
        let lines = match self {
            Axis::Linear { step } => value / step,
            Axis::Logarithmic => value.log10(),
        };
        (lines / f64::from(GRID_LINES)).clamp(0.0, 1.0)
    }
}
