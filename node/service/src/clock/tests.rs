//! Tests the clocks with simulated time.

use super::*;

const START: u64 = 1_700_000_000_000;
const HOUR: u64 = 3_600_000;

/// The clocks of a member that has just started.
struct Rig {
    clocks: Clocks,
    now: Duration,
    system_ms: u64,
    applied: Applied,
}

impl Rig {
    fn new() -> Rig {
        let now = since_boot();
        Rig {
            clocks: Clocks::new(now, UNIX_EPOCH + Duration::from_millis(START)),
            now,
            system_ms: START,
            applied: Applied::default(),
        }
    }

    /// Advances the monotonic and system clocks.
    fn pass(&mut self, ms: u64) {
        self.now += Duration::from_millis(ms);
        self.system_ms += ms;
    }

    fn sample(&mut self, term: Option<u64>) -> Option<Stamp> {
        let system = UNIX_EPOCH + Duration::from_millis(self.system_ms);
        self.clocks.sample(term, self.applied, self.now, system)
    }

    fn lead(&mut self) -> Stamp {
        self.sample(Some(1)).expect("a leader has clocks")
    }

    fn ignored_jump_ms(&self) -> u64 {
        let ahead = self
            .clocks
            .ignored_jump
            .map_or(Duration::ZERO, |jump| jump.ahead);
        ahead.as_millis() as u64
    }
}

#[test]
fn lease_time_resumes_from_the_state_and_advances_while_leading() {
    let mut rig = Rig::new();
    rig.applied.lease_time_ms = 5_000;
    assert_eq!(rig.sample(None), None);
    rig.pass(10_000);
    rig.lead();
    rig.pass(250);
    let stamp = rig.lead();
    assert_eq!(stamp.lease_time_ms, 5_250);
    assert_eq!(stamp.wall_time_ms, START + 10_250);
    (rig.applied.lease_time_ms, rig.applied.wall_time_ms) = (5_250, START + 10_250);
    rig.pass(500);
    let next_term = rig.sample(Some(2)).unwrap();
    assert_eq!(next_term.lease_time_ms, 5_250, "a new office begins anew");
}

#[test]
fn a_paused_process_adds_at_most_one_second() {
    let mut rig = Rig::new();
    rig.lead();
    rig.pass(30_000);
    assert_eq!(rig.lead().lease_time_ms, 1_000);
}

#[test]
fn lease_time_pauses_without_a_quorum() {
    let mut rig = Rig::new();
    rig.lead();
    for is_isolated in [false, true, true, true, false] {
        rig.clocks.is_isolated = is_isolated;
        rig.pass(250);
        rig.lead();
    }
    assert_eq!(rig.lead().lease_time_ms, 500);
}

#[test]
fn regular_sampling_loses_no_lease_time() {
    let mut rig = Rig::new();
    rig.lead();
    for _ in 0..120 {
        rig.pass(250);
        rig.lead();
    }
    assert_eq!(rig.lead().lease_time_ms, 30_000);
}

#[test]
fn wall_time_ignores_jumps_over_a_minute() {
    let mut rig = Rig::new();
    rig.applied.wall_time_ms = START + 500;
    assert_eq!(rig.lead().wall_time_ms, START + 500);
    rig.system_ms = START + HOUR;
    assert_eq!(rig.lead().wall_time_ms, START + 500);
    assert_eq!(rig.ignored_jump_ms(), HOUR - 500);
    rig.system_ms = START + 20_000;
    assert_eq!(rig.lead().wall_time_ms, START + 20_000);
    assert_eq!(rig.ignored_jump_ms(), 0);
}

#[test]
fn a_clock_that_was_ahead_only_at_startup_does_not_affect_leadership() {
    let mut rig = Rig::new();
    rig.system_ms -= HOUR;
    rig.applied.wall_time_ms = START - 2 * HOUR;
    rig.sample(None);
    assert_eq!(rig.lead().wall_time_ms, START - HOUR);
}

/// The clock was ahead when an earlier process started, or is set back while this one leads.
#[test]
fn wall_time_follows_a_corrected_clock_back() {
    let mut rig = Rig::new();
    rig.applied.wall_time_ms = START + HOUR;
    assert_eq!(rig.lead().wall_time_ms, START);
    rig.applied.wall_time_ms = START;
    rig.pass(1_000);
    assert_eq!(rig.lead().wall_time_ms, START + 1_000);
    rig.system_ms -= 900;
    assert_eq!(rig.lead().wall_time_ms, START + 1_000, "it waits a little");
    rig.system_ms -= HOUR;
    assert_eq!(rig.lead().wall_time_ms, START + 100 - HOUR);
}

#[test]
fn a_jump_seen_as_follower_stays_ignored_as_leader() {
    let mut rig = Rig::new();
    rig.sample(None);
    rig.pass(250);
    rig.system_ms += HOUR;
    rig.sample(None);
    rig.pass(250);
    assert_eq!(rig.lead().wall_time_ms, START + 500);
    assert_eq!(rig.ignored_jump_ms(), HOUR);
}

#[test]
fn wall_time_does_not_drift_while_a_jump_is_ignored() {
    let mut rig = Rig::new();
    rig.system_ms += HOUR;
    for _ in 0..10_000 {
        rig.now += Duration::from_micros(100);
        rig.lead();
    }
    assert_eq!(rig.lead().wall_time_ms, START + 1_000);
}

#[test]
fn a_clock_that_was_set_back_may_be_corrected() {
    let mut rig = Rig::new();
    rig.lead();
    rig.system_ms -= HOUR;
    rig.pass(600_000);
    assert_eq!(rig.lead().wall_time_ms, START - HOUR + 600_000);
    rig.system_ms += HOUR;
    assert_eq!(rig.lead().wall_time_ms, START + 600_000);
    assert_eq!(rig.ignored_jump_ms(), 0);
}

impl Rig {
    fn hear(&mut self, agreed_ms: u64) {
        let system = Duration::from_millis(self.system_ms);
        self.clocks.agree(Duration::from_millis(agreed_ms), system);
    }
}

/// A suspended machine resumes, and its clock is corrected.
#[test]
fn a_persistent_jump_is_accepted_once_a_quorum_agrees() {
    let mut rig = Rig::new();
    rig.lead();
    rig.system_ms += 2 * HOUR;
    for second in 0..30 {
        assert_eq!(rig.lead().wall_time_ms, START + second * 1_000);
        assert!(!rig.clocks.needs_confirmation());
        rig.hear(rig.system_ms);
        rig.pass(1_000);
    }
    assert_eq!(rig.lead().wall_time_ms, START + 30_000);
    assert!(rig.clocks.needs_confirmation());
    rig.hear(rig.system_ms);
    assert_eq!(rig.lead().wall_time_ms, START + 2 * HOUR + 30_000);
    assert_eq!(rig.ignored_jump_ms(), 0);
}

#[test]
fn an_unconfirmed_jump_stays_ignored() {
    let mut rig = Rig::new();
    rig.lead();
    rig.system_ms += 2 * HOUR;
    for _ in 0..600 {
        rig.lead();
        rig.hear(rig.system_ms - 2 * HOUR);
        rig.pass(1_000);
    }
    assert_eq!(rig.lead().wall_time_ms, START + 600_000);
    assert_eq!(rig.ignored_jump_ms(), 2 * HOUR);
}

#[test]
fn an_erratic_clock_is_not_trusted() {
    let mut rig = Rig::new();
    rig.lead();
    for _ in 0..100 {
        rig.system_ms += HOUR;
        rig.lead();
        rig.pass(20_000);
        rig.lead();
        assert!(!rig.clocks.needs_confirmation());
    }
}

#[test]
fn a_clock_that_is_ahead_at_startup_yields_to_the_quorum() {
    let mut rig = Rig::new();
    rig.sample(None);
    rig.hear(START - HOUR);
    rig.pass(1_000);
    assert_eq!(rig.lead().wall_time_ms, START - HOUR + 1_000);
    assert_eq!(rig.ignored_jump_ms(), HOUR);
}
