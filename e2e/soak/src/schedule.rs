//! The fault schedule, as a pure function of the seed and the length of the run.

use std::time::Duration;

use derive_more::Display;
use fastrand::Rng;

#[derive(Clone, Copy, Debug, Display, PartialEq, Eq, PartialOrd, Ord)]
pub enum Fault {
    #[display("kill")]
    Kill,
    #[display("graceful restart")]
    Restart,
    #[display("pause")]
    Pause,
    /// The member reaches neither of the others. Clients still reach it.
    #[display("partition")]
    Partition,
    /// The member reaches only one of the others.
    #[display("partial partition")]
    PartialPartition,
    #[display("full disk")]
    FullDisk,
    #[display("bucket outage")]
    BucketOutage,
    #[display("member replacement")]
    Replace,
    #[display("overload")]
    Overload,
}

/// One of the three positions in the cluster. A replacement takes over the slot of the member that it replaces.
pub type Slot = usize;

pub const SLOTS: [Slot; 3] = [0, 1, 2];
/// This member is never restarted or replaced, because that would hide a leak.
pub const LONG_LIVED: Slot = 0;
/// This member's volume can be filled.
pub const ON_SMALL_VOLUME: Slot = 2;

impl Fault {
    pub const ALL: [Fault; 9] = [
        Fault::Kill,
        Fault::Restart,
        Fault::Pause,
        Fault::Partition,
        Fault::PartialPartition,
        Fault::FullDisk,
        Fault::BucketOutage,
        Fault::Replace,
        Fault::Overload,
    ];

    fn targets(self) -> &'static [Slot] {
        match self {
            Fault::Kill | Fault::Restart | Fault::Replace => &SLOTS[LONG_LIVED + 1..],
            Fault::Overload => &[LONG_LIVED],
            Fault::FullDisk => &[ON_SMALL_VOLUME],
            Fault::Pause | Fault::Partition | Fault::PartialPartition | Fault::BucketOutage => {
                &SLOTS
            }
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Step {
    /// Time without faults before this one.
    pub quiet: Duration,
    /// Leadership is transferred to this member just before the fault.
    pub leader: Slot,
    pub fault: Fault,
    pub target: Slot,
    pub hold: Duration,
}

/// Returns endless rounds, each with every fault once. A short run has shorter steps, so that it gets through a round.
pub fn steps(seed: &str, run: Duration) -> impl Iterator<Item = Step> + use<> {
    let mut rng = Rng::with_seed(crc32c::crc32c(seed.as_bytes()).into());
    let quiet = (run / 40).min(Duration::from_secs(20));
    // The longest faults outlast the clients' attempt timeout and the workers' leases.
    let hold_ms_max = (run.as_millis() as u64 / 30).clamp(2_000, 12_000);
    let round = move || {
        let mut faults = Fault::ALL;
        rng.shuffle(&mut faults);
        faults.map(|fault| {
            let targets = fault.targets();
            let target = targets[rng.usize(..targets.len())];
            Step {
                // Two faults in three hit the leader.
                leader: match rng.bool() {
                    true => target,
                    false => rng.usize(..SLOTS.len()),
                },
                quiet,
                fault,
                target,
                hold: match fault {
                    // In a long run, every workload must have its first turn during the warm-up.
                    Fault::Overload => (run / 30).min(Duration::from_secs(45)),
                    _ => Duration::from_millis(rng.u64(1_000..=hold_ms_max)),
                },
            }
        })
    };
    std::iter::repeat_with(round).flatten()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn first(count: usize, seed: &str) -> Vec<Step> {
        steps(seed, Duration::from_hours(1)).take(count).collect()
    }

    #[test]
    fn the_seed_determines_the_schedule() {
        assert_eq!(first(50, "a"), first(50, "a"));
        assert_ne!(first(50, "a"), first(50, "b"));
    }

    #[test]
    fn every_round_has_every_fault() {
        for round in first(10 * Fault::ALL.len(), "a").chunks(Fault::ALL.len()) {
            let mut faults: Vec<Fault> = round.iter().map(|step| step.fault).collect();
            faults.sort();
            assert_eq!(faults, Fault::ALL);
        }
    }

    #[test]
    fn the_long_lived_member_leads_and_has_faults_but_never_exits() {
        let steps = first(800, "a");
        let own = steps.iter().filter(|step| step.target == LONG_LIVED);
        let faults: Vec<Fault> = own.map(|step| step.fault).collect();
        assert!(faults.contains(&Fault::Pause) && faults.contains(&Fault::Partition));
        for fatal in [Fault::Kill, Fault::Restart, Fault::Replace] {
            assert!(!faults.contains(&fatal), "{fatal}");
        }
        assert!(steps.iter().any(|step| step.leader == LONG_LIVED));
    }
}
