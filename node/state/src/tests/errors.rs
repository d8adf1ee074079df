//! Error histories.

use prost::Message;

use super::*;
use limits::{
    BATCH_ITEMS_MAX, CLAIM_BYTES_MAX, EARLIER_ERROR_BYTES_MAX, ERROR_BYTES_MAX, RESPONSE_BYTES_MAX,
};

pub fn create(world: &mut World, text: &str) {
    let patient = NewTask {
        max_attempts: 10,
        ..task(text)
    };
    let created = world.create_one(patient);
    created.expect("within the limits");
}

pub fn failure(error: &str) -> SettleAction {
    retry_after(error, 0)
}

/// Advances one second, and ends an attempt of the only available task.
pub fn end(world: &mut World, text: &str, action: SettleAction) {
    world.pass(1_000);
    let claim = claim_of(&["q"], &format!("c{}", world.index), 1);
    let token = world.claim(claim).remove(0).token;
    world.settle(text, token, action).expect("settled");
    world.check();
}

pub fn errors(world: &World, text: &str) -> Vec<(u64, String)> {
    let errors = world.message(text).errors.into_iter();
    errors
        .map(|error| (error.failed_ms, error.message))
        .collect()
}

#[test]
fn a_task_shows_its_last_five_errors_with_their_times_also_after_a_restart() {
    let mut world = World::new();
    create(&mut world, "a");
    for n in 1..=6 {
        end(&mut world, "a", failure(&format!("no {n}")));
    }
    let expected = (2..=6).map(|n| (START_MS + n * 1_000, format!("no {n}")));
    let expected: Vec<_> = expected.collect();
    assert_eq!(errors(&world, "a"), expected);
    assert_eq!(world.get("a").expect("there").error, "no 6");
    let hash = world.state.hash();
    world.state = reload(&world.state);
    assert_eq!((errors(&world, "a"), world.state.hash()), (expected, hash));
}

#[test]
fn errors_survive_retry_and_completion_until_the_task_is_deleted() {
    let mut world = World::new();
    create(&mut world, "a");
    end(&mut world, "a", failure("no"));
    end(&mut world, "a", discard());
    let before = errors(&world, "a");
    let expected = [(START_MS + 1_000, "no"), (START_MS + 2_000, "never")];
    assert_eq!(before, expected.map(|(ms, text)| (ms, text.to_owned())));
    world.act("a", Action::Run).expect("it has its payload");
    assert_eq!(errors(&world, "a"), before);
    end(&mut world, "a", complete());
    assert_eq!(errors(&world, "a"), before);
    assert_eq!(world.get("a").expect("there").error, "");
    world.act("a", Action::Delete).expect("deleted");
    assert_eq!(world.state.index.errors_bytes, 0);
    world.check();
}

#[test]
fn every_lease_expiration_records_an_error() {
    let mut world = World::new();
    create(&mut world, "a");
    end(&mut world, "a", failure("no"));
    for n in 1..=10 {
        let claimed = world.claim(claim_of(&["q"], &format!("crash {n}"), 1));
        assert_eq!(claimed.len(), 1);
        world.pass(30_000);
        assert_eq!(errors(&world, "a").len(), (n + 1).min(5));
        world.pass(3_600_000);
    }
    let texts = Vec::from_iter(errors(&world, "a").into_iter().map(|(_, text)| text));
    assert_eq!(texts[..4], ["the lease expired"; 4]);
    assert_eq!(texts[4], "abandoned: 10 leases ran out");
    world.check();
}

#[test]
fn earlier_errors_are_truncated_at_a_character_boundary() {
    let mut world = World::new();
    create(&mut world, "a");
    let long = format!("-{}", "ä".repeat(1_000));
    for _ in 0..2 {
        end(&mut world, "a", failure(&long));
    }
    let lengths = errors(&world, "a").into_iter().map(|(_, text)| text.len());
    let lengths: Vec<_> = lengths.collect();
    assert_eq!(lengths, [EARLIER_ERROR_BYTES_MAX - 1, long.len()]);
}

#[test]
fn a_claim_counts_error_histories_against_the_response_limit() {
    let mut world = World::new();
    let ids: Vec<String> = (0..BATCH_ITEMS_MAX).map(|n| format!("t{n:04}")).collect();
    world.create("q", ids.iter().map(|id| task(id)).collect());
    let claim = |claim_id: &str| Claim {
        max_bytes: CLAIM_BYTES_MAX,
        ..claim_of(&["q"], claim_id, BATCH_ITEMS_MAX as u32)
    };
    let action = failure(&"e".repeat(ERROR_BYTES_MAX));
    for claimed in world.claim(claim("first")) {
        let id = claimed.task.id.to_string();
        let settled = world.settle(&id, claimed.token, action.clone());
        settled.expect("settled");
    }
    let again = world.claim(claim("again"));
    assert!(
        (401..BATCH_ITEMS_MAX).contains(&again.len()),
        "{}",
        again.len()
    );
    let tasks = again.iter().map(|one| world.message(&one.task.id));
    let bytes: usize = tasks.map(|task| task.encoded_len()).sum();
    assert!(bytes <= RESPONSE_BYTES_MAX, "{bytes}");
}
