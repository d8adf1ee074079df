//! Tracks gaps in the shipped log. There is not always a shipper to report them, so a gap stays in status until it is
//! older than the oldest restorable time.

use crds::status::LogGap;
use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;

use crate::world::rfc3339;

const GAPS_MAX: usize = 10;

/// Merges the reported gaps, which may already be known, into the list. Oldest first.
pub fn next(
    mut gaps: Vec<LogGap>,
    reported: impl IntoIterator<Item = (Timestamp, Timestamp)>,
    recoverable_from: Option<&Time>,
) -> Vec<LogGap> {
    for (mut from, mut to) in reported {
        gaps.retain(|known| {
            let is_apart = known.to.0 < from || to < known.from.0;
            if !is_apart {
                (from, to) = (from.min(known.from.0), to.max(known.to.0));
            }
            is_apart
        });
        let (from, to) = (Time(from), Time(to));
        let at = gaps.partition_point(|known| known.from < from);
        gaps.insert(at, LogGap { from, to });
    }
    gaps.retain(|gap| recoverable_from.is_none_or(|from| *from < gap.to));
    // Merge the two oldest gaps: status may understate what is restorable, but never overstate it.
    while gaps.len() > GAPS_MAX {
        gaps[0].to = gaps.remove(1).to;
    }
    gaps
}

/// A gap starts at the epoch if the bucket has nothing from before it.
pub fn describe(gap: &LogGap) -> String {
    match gap.from.0 == Timestamp::UNIX_EPOCH {
        true => format!("before {}", rfc3339(gap.to.0)),
        false => format!("between {} and {}", rfc3339(gap.from.0), rfc3339(gap.to.0)),
    }
}

/// Returns the suffix for the BackupReady message. Empty without gaps.
pub fn message(gaps: &[LogGap]) -> String {
    let all: Vec<String> = gaps.iter().map(describe).collect();
    match all.is_empty() {
        true => String::new(),
        false => format!(
            "; point-in-time restore is unavailable {}: log shipping was interrupted and resumed from a newer backup",
            all.join(" or ")
        ),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(second: i64) -> Timestamp {
        Timestamp::from_second(second).expect("a small number")
    }

    #[test]
    fn a_gap_without_a_start_names_only_its_end() {
        assert_eq!(
            describe(&gaps(&[(0, 60)])[0]),
            "before 1970-01-01T00:01:00Z"
        );
    }

    fn gaps(all: &[(i64, i64)]) -> Vec<LogGap> {
        let gap = |(from, to): &(i64, i64)| LogGap {
            from: Time(at(*from)),
            to: Time(at(*to)),
        };
        all.iter().map(gap).collect()
    }

    #[test]
    fn gaps_are_merged_and_expire_with_the_recovery_window() {
        let both = [(10, 20), (30, 40)];
        for (known, reported, recoverable_from, expected) in [
            (&both[..1], None, None, &both[..1]),
            (&both[..1], Some((10, 20)), None, &both[..1]),
            (&both[..1], Some((30, 40)), Some(5), &both[..]),
            (&both[1..], Some((10, 20)), Some(5), &both[..]),
            (&both[..], Some((15, 30)), None, &[(10, 40)][..]),
            (&both[..], Some((10, 20)), Some(19), &both[..]),
            (&both[..], Some((10, 20)), Some(20), &both[1..]),
            (&both[..], None, Some(40), &[][..]),
        ] {
            let reported = reported.map(|(from, to)| (at(from), at(to)));
            let recoverable_from = recoverable_from.map(|second| Time(at(second)));
            let next = next(gaps(known), reported, recoverable_from.as_ref());
            assert_eq!(next, gaps(expected), "{known:?} {reported:?}");
        }
    }

    #[test]
    fn the_oldest_gaps_are_merged_at_the_limit() {
        let mut known = Vec::new();
        for second in (0..).step_by(10).take(GAPS_MAX + 2) {
            known = next(known, Some((at(second), at(second + 5))), None);
        }
        assert_eq!(known.len(), GAPS_MAX);
        assert_eq!(known[..2], gaps(&[(0, 25), (30, 35)]));
    }
}
