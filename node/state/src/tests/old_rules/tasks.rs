//! Claims, leases, retries and errors.

use limits::{BATCH_ITEMS_MAX, CLAIM_BYTES_MAX, ERROR_BYTES_MAX, RESPONSE_BYTES_MAX};
use prost::Message;
use taskstore_proto::v1;

use super::*;
use crate::model::TaskState;
use crate::tests::claims::{dispatch_order, next_after_a_release};
use crate::tests::errors::{create, end, errors, failure};
use crate::tests::isolation::{
    claimed_after_crashes, completed_beside_a_crashing_task, sqs_receives,
};
use crate::tests::lost_payloads::can_extend_and_complete_without_payload;
use crate::tests::transitions::{self, Do, From};
use crate::tests::{details, takeover};

#[test]
fn an_overdue_task_jumps_the_queue_up_to_level_4() {
    assert_eq!(
        dispatch_order(at(4)),
        [
            "urgent",
            "overdue",
            "first",
            "second",
            "due-first",
            "due",
            "idle"
        ]
    );
    assert_eq!(dispatch_order(at(5)), dispatch_order(World::new()));
}

#[test]
fn a_released_task_keeps_its_position_up_to_level_4() {
    assert_eq!([4, 5].map(at).map(next_after_a_release), ["t1", "t2"]);
}

#[test]
fn a_claim_counts_only_the_last_error_against_the_response_limit_up_to_level_3() {
    let mut world = at(3);
    let error = "e".repeat(ERROR_BYTES_MAX);
    let ids: Vec<String> = (0..BATCH_ITEMS_MAX).map(|n| format!("t{n:04}")).collect();
    world.create("q", ids.iter().map(|id| task(id)).collect());
    let all = Claim {
        max_bytes: CLAIM_BYTES_MAX,
        ..claim_of(&["q"], "first", BATCH_ITEMS_MAX as u32)
    };
    for claimed in world.claim(all.clone()) {
        let failed = SettleAction::Fail {
            error: error.clone(),
            retry_after_ms: Some(0),
            discard: false,
        };
        world
            .settle(&claimed.task.id, claimed.token, failed)
            .unwrap();
    }
    world.pass(1_000);
    let again = world.claim(Claim {
        claim_id: "again".into(),
        ..all
    });
    assert!(again.len() > 500 && again.len() < BATCH_ITEMS_MAX);
    let bytes: usize = again.iter().map(|one| one.task.encoded_len()).sum();
    assert!(bytes <= RESPONSE_BYTES_MAX, "{bytes}");
}

#[test]
fn wall_time_never_goes_back_at_level_1() {
    let mut world = at(1);
    world.lease_time_ms = 1_000;
    world.tick();
    world.lease_time_ms = 10;
    world.wall_time_ms = 5;
    world.tick();
    assert_eq!(
        (world.state.lease_time_ms(), world.state.wall_time_ms()),
        (1_000, START_MS)
    );
}

#[test]
fn an_expired_lease_has_no_backoff_and_no_late_settle_at_level_1() {
    let mut world = at(1);
    world.create("q", vec![task("a")]);
    let token = world.claim(claim_of(&["q"], "c", 1)).remove(0).token;
    world.wall_time_ms += 12 * 3_600_000;
    world.tick();
    assert_eq!(world.state_of("a"), Some(TaskState::Running));
    world.lease_time_ms += 30_000;
    assert!(
        world.settle("a", token, complete()).is_err(),
        "the entry itself lets it run out first"
    );
    let view = world.get("a").expect("it exists");
    assert_eq!(
        (view.state(), view.lease_expirations, view.attempts),
        (v1::TaskState::Available, 1, 0)
    );
}

#[test]
fn only_the_final_lease_expiration_records_an_error_up_to_level_7() {
    let mut world = at(7);
    create(&mut world, "a");
    end(&mut world, "a", failure("no"));
    for n in 1..=10 {
        let claimed = world.claim(claim_of(&["q"], &format!("crash {n}"), 1));
        assert_eq!(claimed.len(), 1);
        world.pass(30_000);
        assert_eq!(errors(&world, "a").len(), if n < 10 { 1 } else { 2 });
        world.pass(3_600_000);
    }
    let last = errors(&world, "a").remove(1).1;
    assert_eq!(last, "abandoned: 10 leases ran out");
    world.check();
}

#[test]
fn level_1_differs_from_the_transition_table() {
    let cells = transitions::table().filter_map(|(what, row @ (from, ..))| {
        let row = match (what, from) {
            (Do::Act(_), _) => return None,
            (Do::CreateSame, From::Discarded) => (from, "existed", "Discarded"),
            (Do::LeaseRunsOut, From::Running) => (from, "", "Available"),
            (Do::DayPasses, From::Discarded) => (from, "", "absent"),
            _ => row,
        };
        Some((what, row))
    });
    transitions::check(|| at(1), cells);
}

#[test]
fn a_cancel_leaves_a_dead_letter_as_it_is_up_to_level_10() {
    for level in [2, 10] {
        let cells = transitions::table().map(|(what, row @ (from, ..))| match (what, from) {
            (Do::Act(Action::Cancel), From::Discarded) => (what, (from, "Discarded", "Discarded")),
            _ => (what, row),
        });
        transitions::check(|| at(level), cells);
    }
}

#[test]
fn progress_excuses_no_crash_up_to_level_10() {
    let claimed =
        [10, 11].map(|level| claimed_after_crashes(at(level), 2, |round| round.to_string()));
    assert_eq!(claimed, [1, 2]);
}

#[test]
fn sqs_receives_use_up_lease_expirations_up_to_level_10() {
    assert_eq!([10, 11].map(|level| sqs_receives(at(level), 0)), [5, 100]);
}

#[test]
fn a_crashing_task_takes_others_with_it_up_to_level_6() {
    let completed = |level| completed_beside_a_crashing_task(at(level), "w");
    assert_eq!([6, 7].map(completed), [0, 9]);
}

#[test]
fn a_lost_payload_ends_the_running_attempt_at_level_8() {
    let can = [8, 9].map(at).map(can_extend_and_complete_without_payload);
    assert_eq!(can, [[false; 2], [true; 2]]);
}

#[test]
fn only_a_claim_expires_a_task_at_level_5() {
    let mut world = at(5);
    for (text, ms) in [("late", 1_000), ("early", 9_000)] {
        let fields = v1::NewTask {
            expires_ms: START_MS + ms,
            ..Default::default()
        };
        details::create(&mut world, text, fields, "");
    }
    world.pass(2_000);
    assert_eq!(world.state_of("late"), Some(TaskState::Available));
    assert_eq!(details::claimed(&mut world, "1"), ["early"]);
    assert_eq!(world.state_of("late"), Some(TaskState::Discarded));
}

#[test]
fn a_seal_records_no_hash_at_level_6() {
    let seals = [6, 7].map(|level| takeover::seals(at(level), "a").len());
    assert_eq!(seals, [0, 1]);
}
