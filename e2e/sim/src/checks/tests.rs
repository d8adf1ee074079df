//! Each check rejects a history that breaks its invariant, and accepts the nearest one that does not.

use std::collections::BTreeMap;
use std::time::Duration;

use crds::MemberId;

use super::history::{Call, Entry, History, Injected, Origin, Response};
use super::quorum::{self, Member};
use super::restorable::{self, Archive, Backup};
use super::{Invariant, check, check_tasks, waits};
use crate::faults::Fault;

const FIRST: u64 = 1 << 48;
const SECOND: u64 = 2 << 48;

/// Each call takes a second, and starts at the given one. Calls of the second incarnation go to `west`.
fn history(calls: Vec<(u64, u64, Response)>) -> History {
    let call = |(second, revision, result)| Call {
        store: if revision < SECOND { "east" } else { "west" },
        namespace: "ns",
        sent: Duration::from_secs(second),
        returned: Duration::from_secs(second + 1),
        revision,
        result,
    };
    let mut history = History::default();
    history.calls = calls.into_iter().map(call).collect();
    history
}

fn taken_over(mut history: History, revision: u64, is_lossless: bool) -> History {
    let origin = Origin {
        parent: 1,
        revision,
        taken_over: &["ns"],
        is_lossless,
    };
    history.origins.insert(2, origin);
    history
}

fn broken(history: &History) -> Option<Invariant> {
    check(history).err().map(|it| it.invariant)
}

fn created(id: &str, group: &str) -> Response {
    let (id, group) = (id.into(), group.into());
    Response::Created { id, group }
}

fn claimed(id: &str, token: u64) -> Response {
    let (id, lease) = (id.into(), Duration::from_secs(10));
    Response::Claimed { id, token, lease }
}

fn completed(token: u64) -> Response {
    let id = "a".into();
    Response::Completed { id, token }
}

fn wrote(value: &str, replaced: Option<u64>) -> Response {
    let (key, value) = ("k", value.into());
    Response::Wrote {
        key,
        value,
        replaced,
    }
}

fn read(value: &str, version: u64) -> Response {
    let (key, value) = ("k", value.into());
    Response::Read {
        key,
        value,
        version,
    }
}

#[test]
fn a_lease_lasts_until_it_expires_or_is_settled() {
    let again_at = |second| {
        history(vec![
            (0, FIRST, claimed("a", 1)),
            (second, FIRST, claimed("a", 2)),
        ])
    };
    assert_eq!(broken(&again_at(9)), None);
    let mut early = again_at(5);
    assert_eq!(broken(&early), Some(Invariant::Lease));
    early
        .settles_sent
        .insert(("a".into(), 1), Duration::from_secs(3));
    assert_eq!(broken(&early), None);
}

#[test]
fn a_task_completes_twice_only_if_a_failover_lost_the_first_completion() {
    let twice = || {
        history(vec![
            (0, FIRST + 5, completed(1)),
            (5, SECOND, completed(2)),
        ])
    };
    assert_eq!(broken(&taken_over(twice(), FIRST + 4, false)), None);
    let kept = taken_over(twice(), FIRST + 5, false);
    assert_eq!(broken(&kept), Some(Invariant::SettledOnce));
    let lossless = taken_over(twice(), FIRST + 4, true);
    assert_eq!(broken(&lossless), Some(Invariant::Durability));
}

#[test]
fn a_group_waits_for_its_earlier_task() {
    let calls = [created("a", "g"), created("b", "g"), claimed("b", 1)];
    let mut overtaken = history(
        (0..)
            .zip(calls)
            .map(|(at, it)| (2 * at, FIRST, it))
            .collect(),
    );
    assert_eq!(broken(&overtaken), Some(Invariant::Order));
    overtaken
        .settles_sent
        .insert(("a".into(), 1), Duration::ZERO);
    assert_eq!(broken(&overtaken), None);
}

#[test]
fn order_is_required_only_if_a_restore_kept_the_queue_settings() {
    let restored_to = |revision| {
        let mut history = history(vec![
            (0, FIRST + 1, read("", 0)),
            (2, FIRST + 5, created("x", "")),
            (4, SECOND + 1, created("a", "g")),
            (6, SECOND + 2, created("b", "g")),
            (8, SECOND + 3, claimed("b", 1)),
        ]);
        history.calls.iter_mut().for_each(|it| it.store = "east");
        history.configured_in.insert(("east", "ns"), 1);
        broken(&taken_over(history, revision, false))
    };
    assert_eq!(restored_to(FIRST + 5), Some(Invariant::Order));
    assert_eq!(restored_to(FIRST + 1), None);
}

#[test]
fn records_never_go_back_skip_a_write_or_repeat_one() {
    let after_two_writes = |second, last| {
        let (x, y) = (
            (0, FIRST + 1, wrote("x", None)),
            (2, FIRST + 2, wrote("y", None)),
        );
        broken(&history(vec![x, y, (second, FIRST + 3, last)]))
    };
    let violated = Some(Invariant::Linearizability);
    assert_eq!(after_two_writes(2, read("x", FIRST + 1)), None);
    assert_eq!(after_two_writes(4, read("x", FIRST + 1)), violated);
    assert_eq!(after_two_writes(4, read("x", FIRST + 3)), violated);
    assert_eq!(after_two_writes(4, wrote("z", Some(FIRST + 2))), None);
    assert_eq!(after_two_writes(4, wrote("z", Some(FIRST + 1))), violated);
}

#[test]
fn a_read_includes_every_earlier_response() {
    let read_at = |second| {
        history(vec![
            (0, FIRST + 2, created("a", "")),
            (second, FIRST + 1, read("", 0)),
        ])
    };
    assert_eq!(broken(&read_at(1)), None);
    assert_eq!(broken(&read_at(2)), Some(Invariant::Linearizability));
}

#[test]
fn an_old_primary_may_serve_only_without_the_bucket() {
    let both = history(vec![
        (0, SECOND, created("a", "")),
        (60, FIRST, created("b", "")),
    ]);
    let mut both = taken_over(both, FIRST, false);
    assert_eq!(broken(&both), Some(Invariant::SingleOwner));
    let until = |second, is_bucket_outage| Injected {
        site: "east",
        during: Duration::ZERO..Duration::from_secs(second),
        kind: if is_bucket_outage {
            Fault::BucketOutage
        } else {
            Fault::Kill
        },
    };
    for (faults, is_excused) in [
        (vec![until(55, true)], true),
        (vec![until(30, true)], false),
        (vec![until(55, false)], false),
        (vec![until(30, true), until(55, false)], true),
        (vec![until(10, true), until(55, false)], false),
    ] {
        both.faults = faults;
        assert_eq!(broken(&both).is_none(), is_excused);
    }
}

#[test]
fn the_task_check_misses_only_what_the_incarnation_should_have() {
    let restored_to = |revision| {
        let history = taken_over(
            history(vec![(0, FIRST + 5, created("a", ""))]),
            revision,
            false,
        );
        check_tasks(&history, 2, "ns", &BTreeMap::new())
    };
    assert!(restored_to(FIRST + 4).is_ok());
    assert!(restored_to(FIRST + 5).is_err());
}

#[test]
fn only_settled_tasks_may_be_evicted_and_each_is_counted() {
    let passes = |settled: &[&str], evicted| {
        let mut history = history(vec![
            (0, FIRST + 1, created("a", "")),
            (1, FIRST + 2, created("b", "")),
        ]);
        let settles = settled.iter().map(|id| (id.to_string(), 1));
        history.settles_sent = settles.map(|it| (it, Duration::ZERO)).collect();
        history.evicted(1, evicted);
        check_tasks(&history, 1, "ns", &BTreeMap::new()).is_ok()
    };
    assert!(passes(&["a", "b"], 2));
    assert!(!passes(&["a", "b"], 1));
    assert!(!passes(&["a"], 2));
}

#[test]
fn a_rejected_task_is_never_delivered() {
    let rejecting = |id: &str| {
        let mut history = history(vec![(5, FIRST + 1, claimed("a", 1))]);
        history.rejections.insert(id.into(), Duration::ZERO);
        broken(&history)
    };
    assert_eq!(rejecting("a"), Some(Invariant::Rejection));
    assert_eq!(rejecting("b"), None);
}

#[test]
fn members_agree_on_the_state_at_an_index() {
    let mut history = History::default();
    let mut apply = |index, hash| {
        let (term, revision) = (1, FIRST);
        let entry = Entry {
            term,
            revision,
            hash,
            wall_time_ms: 0,
        };
        history.applied((1, index), entry, Duration::ZERO).is_ok()
    };
    assert_eq!(
        [apply(1, 7), apply(1, 7), apply(2, 8), apply(1, 8)],
        [true, true, true, false]
    );
}

#[test]
fn a_term_has_one_leader_that_commits_before_it_changes_the_membership() {
    fn leading(
        history: &mut History,
        member: (u16, u32),
        membership_term: u64,
    ) -> Option<Invariant> {
        let checked = history.leading(MemberId::new(member.0, member.1), 5, membership_term);
        checked.err().map(|it| it.invariant)
    }
    let history = &mut History::default();
    assert_eq!(leading(history, (1, 1), 4), None);
    assert_eq!(leading(history, (2, 2), 4), None);
    assert_eq!(leading(history, (1, 2), 4), Some(Invariant::SingleLeader));
    assert_eq!(
        leading(history, (1, 1), 5),
        Some(Invariant::MembershipChange)
    );
    let entry = Entry {
        term: 5,
        revision: FIRST,
        hash: 0,
        wall_time_ms: 0,
    };
    history.applied((1, 9), entry, Duration::ZERO).unwrap();
    assert_eq!(leading(history, (1, 1), 5), None);
}

#[test]
fn a_lock_excludes_and_fences_other_holders() {
    let locked = || Response::Locked {
        lease: Duration::from_secs(10),
    };
    let second_holder = |at, written| {
        let write = Response::WroteLocked { token: FIRST };
        history(vec![
            (0, FIRST, locked()),
            (at, FIRST + 2, locked()),
            (at, FIRST + written, write),
        ])
    };
    assert_eq!(broken(&second_holder(10, 1)), None);
    assert_eq!(broken(&second_holder(10, 3)), Some(Invariant::Locks));
    let mut early = second_holder(5, 1);
    assert_eq!(broken(&early), Some(Invariant::Locks));
    early.releases_sent.insert(FIRST, Duration::from_secs(5));
    assert_eq!(broken(&early), None);
}

const READY: Member = Member::Running { is_ready: true };
const DOWN: Member = Member::Down {
    since: Duration::ZERO,
};
const PODS: [&str; 3] = ["east-1-1", "east-1-2", "east-1-3"];

fn three_voters() -> History {
    let mut history = History::default();
    let voters = [1, 2, 3].map(|number| MemberId::new(1, number).0);
    history.voters.insert(1, (0, vec![voters.into()]));
    history.members = PODS.map(|pod| (pod.into(), READY)).into();
    history
}

#[test]
fn a_voter_counts_as_up_as_soon_as_it_restarts() {
    let history = &mut three_voters();
    let voters = [1, 2].map(|number| MemberId::new(1, number).0);
    let mut may_change = |member| {
        quorum::record(history, PODS[0], member);
        quorum::check_voters(history, "east", &voters, Duration::from_secs(20)).is_ok()
    };
    assert!(!may_change(DOWN));
    assert!(may_change(Member::Running { is_ready: false }));
}

#[test]
fn the_operator_knows_of_its_own_stops_at_once_and_of_failures_later() {
    for (states, second, may_stop) in [
        (&[DOWN][..], 5, true),
        (&[DOWN], 20, false),
        (&[Member::Stopped, DOWN], 5, false),
        (&[Member::Stopped, READY], 20, true),
    ] {
        let history = &mut three_voters();
        states
            .iter()
            .for_each(|it| quorum::record(history, PODS[0], *it));
        let checked = quorum::check_stop(history, "east", PODS[1], Duration::from_secs(second));
        assert_eq!(checked.is_ok(), may_stop, "{states:?} at {second}");
    }
}

#[test]
fn evictions_leave_a_quorum() {
    for (ready, allowed, is_safe) in [(3, 1, true), (3, 2, false), (2, 1, false), (1, 0, true)] {
        let checked = quorum::check_budget(&three_voters(), "east", &PODS[..ready], allowed);
        assert_eq!(checked.is_ok(), is_safe, "{allowed} of {ready}");
    }
}

/// Checks backups at 10, 20 and 40, of which two are kept, with the log up to 30. An entry's time is its index.
fn bucket_after(change: impl FnOnce(&mut Archive)) -> Option<Invariant> {
    let (mut history, mut archive) = (History::default(), Archive::default());
    for index in 1..50 {
        let entry = Entry {
            term: 1,
            revision: FIRST,
            hash: 0,
            wall_time_ms: index,
        };
        history.applied((1, index), entry, Duration::ZERO).unwrap();
    }
    for index in [10, 20, 40] {
        let (manifest, part) = (format!("manifest-{index}"), format!("part-{index}"));
        archive.objects.extend([manifest.clone(), part.clone()]);
        archive.backups.insert(
            manifest,
            Backup {
                index,
                parts: vec![part],
                is_requested: true,
            },
        );
    }
    archive.segments = [("log-11".into(), 11..=17), ("log-18".into(), 18..=30)].into();
    archive.objects.extend(archive.segments.keys().cloned());
    (archive.promise.keep_count, archive.promise.to_ms) = (2, 30);
    change(&mut archive);
    history.archives.insert(1, archive);
    restorable::check(&history, 1).err().map(|it| it.invariant)
}

#[test]
fn only_expired_objects_may_be_deleted() {
    for (path, expected) in [
        ("manifest-10", None),
        ("log-11", None),
        ("part-10", Some(Invariant::WholeBackups)),
        ("log-18", Some(Invariant::Retention)),
        ("manifest-40", Some(Invariant::Retention)),
    ] {
        assert_eq!(
            bucket_after(|it| assert!(it.objects.remove(path))),
            expected,
            "{path}"
        );
    }
}

#[test]
fn the_restore_window_lists_its_gaps() {
    let wrong = Some(Invariant::RestoreWindow);
    assert_eq!(bucket_after(|it| it.shipped = 41), wrong);
    assert_eq!(bucket_after(|it| it.promise.to_ms = 40), wrong);
    let with_gap = |it: &mut Archive| {
        it.promise.to_ms = 40;
        it.promise.gaps_ms.push(30..=40);
    };
    assert_eq!(bucket_after(with_gap), None);
    let commits_later = |it: &mut Archive| (it.promise.to_ms, it.promise.run_started_ms) = (40, 41);
    assert_eq!(bucket_after(commits_later), None);
}

#[test]
fn only_a_seal_shortens_the_wait_of_a_takeover() {
    let started_at = |second, is_lossless| {
        let mut history = taken_over(History::default(), FIRST, is_lossless);
        history.archives.insert(1, Archive::default());
        let at = Duration::from_secs(second);
        history.applied_at.insert((2, 7), at);
        history
    };
    let failover = |history| waits::check_failover(&history, 2, Duration::ZERO).is_ok();
    assert!(failover(started_at(30, false)) && failover(started_at(1, true)));
    assert!(!failover(started_at(29, false)));
    let recreation = |history| waits::check_recreation(&history, 2).is_ok();
    assert!(recreation(started_at(120, true)));
    assert!(!recreation(started_at(119, true)));
}
