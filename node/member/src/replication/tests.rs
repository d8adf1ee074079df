//! Drives the decisions about a follower through time. Its leader commits 1,000 entries and 1 MB per second.

use taskstore_proto::v1::CatchUpState::{self, Blocked, Progressing, Throttling, TooSlow};
use tokio::time::Instant;

use super::{Commits, Follower, Observed, Phase, SAMPLE_INTERVAL, Term};
use raft::transport::lagging::{Attempt, Failure};
use storage::types::MemberId;

struct Leader {
    commits: Commits,
    follower: Follower,
    seen: Observed,
    now: Instant,
}

impl Leader {
    fn new() -> Leader {
        let (commits, follower, seen) = Default::default();
        let mut leader = Leader {
            commits,
            follower,
            seen,
            now: Instant::now(),
        };
        leader.replay(20, 0);
        leader
    }

    fn run(
        &mut self,
        seconds: u64,
        act: impl Fn(&mut Observed, u64, Instant),
    ) -> Option<CatchUpState> {
        for _ in 0..4 * seconds {
            self.now += SAMPLE_INTERVAL;
            self.commits.record(self.commits.last() + 250, self.now);
            act(&mut self.seen, self.commits.last(), self.now);
            let step = Phase {
                took: SAMPLE_INTERVAL,
                created_bytes: 250_000,
            };
            self.follower
                .sample(&self.seen, &self.commits, step, self.now);
        }
        let catch_up = self
            .follower
            .catch_up(MemberId(2), &self.seen, &self.commits, self.now);
        catch_up.map(|it| it.state())
    }

    fn replay(&mut self, seconds: u64, behind: u64) -> Option<CatchUpState> {
        self.run(seconds, |seen, last, _| seen.matched = last - behind)
    }

    /// Returns the state at the end of each round.
    fn rounds<const N: usize>(&mut self, seconds: [u64; N]) -> [CatchUpState; N] {
        seconds.map(|seconds| {
            self.seen.transfers.attempt = Some(Attempt::default());
            let state = self.run(seconds, |seen, _, now| {
                seen.transfers.advanced_at = Some(now)
            });
            self.seen.transfers.attempt = None;
            self.seen.transfers.installs += 1;
            state.unwrap()
        })
    }

    fn is_caught_up(&self) -> bool {
        self.seen.is_caught_up(&self.commits, self.now)
    }

    fn limit(&self, headroom_bytes: Option<u64>) -> Option<u64> {
        self.follower
            .rate_limit(&self.seen, 8 << 20, headroom_bytes, self.now)
    }
}

#[test]
fn lag_is_measured_in_time_and_reported_once_it_has_lasted() {
    let mut leader = Leader::new();
    assert_eq!(
        (leader.replay(3_600, 900), leader.is_caught_up()),
        (None, true)
    );
    assert_eq!(
        (leader.replay(9, 1_100), leader.is_caught_up()),
        (None, false)
    );
    assert_eq!(leader.replay(2, 1_100), Some(Progressing));
    assert_eq!(leader.commits.lag(0, leader.now).as_secs(), 3_630);
}

#[test]
fn one_entry_from_before_the_election_is_lag() {
    let (mut commits, now) = (Commits::default(), Instant::now());
    commits.record(5, now);
    let is_caught_up = |matched| {
        Observed {
            matched,
            ..Default::default()
        }
        .is_caught_up(&commits, now)
    };
    assert_eq!([4, 5].map(is_caught_up), [false, true]);
}

#[test]
fn a_follower_that_flushes_without_applying_is_blocked() {
    let mut leader = Leader::new();
    let state = leader.run(31 + 1, |seen, last, now| {
        (seen.matched, seen.applied) = (last, Some((20_000, now)))
    });
    assert_eq!((state, leader.limit(None)), (Some(Blocked), None));
}

#[test]
fn rounds_that_shrink_are_not_throttled() {
    assert_eq!(
        Leader::new().rounds([900, 800, 290, 200, 100, 60]),
        [Progressing; 6]
    );
}

#[test]
fn two_rounds_are_throttled_before_a_follower_is_too_slow() {
    let mut leader = Leader::new();
    assert_eq!(
        leader.rounds([20, 20, 20]),
        [Progressing, Progressing, Throttling]
    );
    let limits = [None, Some(4_000_000), Some(0)].map(|headroom| leader.limit(headroom));
    assert_eq!(limits, [500_000, 100_000, 1_024].map(Some));
    assert_eq!(
        leader.rounds([10, 5, 20, 20]),
        [Throttling, TooSlow, TooSlow, TooSlow]
    );
    assert_eq!(leader.limit(None), None);
    assert_eq!(leader.replay(1, 0), None);
}

#[test]
fn nothing_is_throttled_for_a_follower_that_it_cannot_help() {
    assert_eq!(Leader::new().rounds([400, 400, 1])[2], TooSlow);
    let mut leader = Leader::new();
    leader.rounds([20, 20, 20]);
    leader.run(6, |_, _, _| {});
    assert_eq!(leader.limit(None), None);
    let state = leader.run(1, |seen, _, at| {
        seen.transfers.advanced_at = Some(at);
        seen.transfers.failure = Some(Failure {
            at,
            reason: "no space".into(),
            is_repeated: true,
        });
    });
    assert_eq!((state, leader.limit(None)), (Some(Blocked), None));
}

#[test]
fn lag_that_does_not_fall_for_a_minute_is_throttled() {
    let mut leader = Leader::new();
    let states = [59, 2, 60, 60].map(|seconds| leader.replay(seconds, 15_000).unwrap());
    assert_eq!(states, [Progressing, Throttling, Throttling, TooSlow]);
}

#[test]
fn a_follower_that_lags_by_under_ten_seconds_throttles_nobody() {
    let mut leader = Leader::new();
    for _ in 0..600 {
        assert_ne!(leader.replay(1, 9_000), Some(Throttling));
        assert_eq!(leader.limit(None), None);
    }
    let mut leader = Leader::new();
    assert_eq!(leader.replay(61, 15_000), Some(Throttling));
    assert_eq!(leader.replay(1, 9_000), Some(Progressing));
    assert_eq!(leader.limit(None), None);
}

#[test]
fn a_throttled_round_includes_the_replay_after_its_snapshot() {
    let mut leader = Leader::new();
    assert_eq!(leader.rounds([4, 4, 4])[2], Throttling);
    assert_eq!(leader.replay(1, 4_000), Some(Throttling));
    assert!(leader.limit(None).is_some());
    leader.replay(60, 4_000);
    assert_eq!(leader.limit(None), None);
}

#[test]
fn a_follower_with_a_stalled_disk_is_advancing_while_it_loads_or_replays() {
    let mut leader = Leader::new();
    leader.seen.is_stalled = true;
    let is_advancing = |it: &Leader| {
        let catch_up = (it.follower).catch_up(MemberId(2), &it.seen, &it.commits, it.now);
        catch_up.unwrap().advancing
    };
    assert_eq!(leader.rounds([100]), [Blocked]);
    assert!(is_advancing(&leader));
    leader.replay(100, 50_000);
    assert!(is_advancing(&leader));
    leader.run(30, |_, _, _| {});
    assert!(!is_advancing(&leader));
    leader.replay(1, 0);
    assert!(leader.seen.has_no_lag(&leader.commits, leader.now) && !leader.is_caught_up());
}

#[test]
fn only_entries_that_wait_without_any_commit_count_towards_a_stall() {
    let (mut term, now) = (Term::default(), Instant::now());
    for (committed, is_waiting, expected_seconds) in [
        (5, false, 0),
        (5, true, 40),
        (5, true, 80),
        (5, false, 0),
        (5, true, 40),
        (6, true, 39),
    ] {
        (0..4 * 40).for_each(|_| term.record_commit(committed, is_waiting, now));
        assert_eq!(term.waited.as_secs(), expected_seconds);
    }
}

#[test]
fn a_follower_that_keeps_falling_behind_is_throttled_for_ten_minutes_in_all() {
    let mut leader = Leader::new();
    let states = [1, 1, 1, 1, 61].map(|caught_up_for| {
        leader.replay(caught_up_for, 0);
        leader.rounds([20, 20, 250])[2]
    });
    assert_eq!(
        states,
        [Throttling, Throttling, TooSlow, TooSlow, Throttling]
    );
}
