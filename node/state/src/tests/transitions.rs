//! The transition table: the outcome and next state for every state and command.

use super::*;
use crate::commands::SettleAction;
use crate::model::{Rejection, TaskState, Token};

#[derive(Debug, Clone, Copy, PartialEq)]
pub enum From {
    Absent,
    Scheduled,
    Available,
    Running,
    Retryable,
    Completed,
    Discarded,
}

/// The initial state, the outcome, and the next state.
pub type Row = (From, &'static str, &'static str);

#[derive(Debug, Clone, Copy, PartialEq)]
pub enum Do {
    CreateSame,
    CreateOther,
    Claim,
    Complete,
    Fail,
    FailAtOnce,
    Discard,
    Release,
    Extend,
    StaleComplete,
    LeaseRunsOut,
    HourPasses,
    DayPasses,
    Act(Action),
}

/// The task `t` in the given state, and the token of its last lease.
fn prepare(mut world: World, from: From) -> (World, Token) {
    let mut token = Token(0);
    let mut new = task("t");
    if from == From::Scheduled {
        new.not_before_ms = START_MS + 60_000;
    }
    if from != From::Absent {
        world.create_one(new).expect("created");
    }
    if matches!(
        from,
        From::Running | From::Retryable | From::Completed | From::Discarded
    ) {
        token = world.claim(claim_of(&["q"], "c", 1)).remove(0).token;
    }
    match from {
        From::Retryable => drop(world.settle("t", token, fail()).expect("settled")),
        From::Completed => drop(world.settle("t", token, complete()).expect("settled")),
        From::Discarded => drop(world.settle("t", token, discard()).expect("settled")),
        _ => {}
    }
    (world, token)
}

fn short(result: Result<TaskState, Rejection>) -> String {
    match result {
        Ok(state) => format!("{state:?}"),
        Err(Rejection::TaskNotFound { .. }) => "not found".into(),
        Err(Rejection::LeaseLost { .. }) => "lost".into(),
        Err(Rejection::Duplicate { .. }) => "duplicate".into(),
        Err(Rejection::AlreadyEnded { .. }) => "already ended".into(),
        Err(Rejection::WrongState { .. }) => "wrong state".into(),
        Err(other) => format!("{other:?}"),
    }
}

fn act(world: World, from: From, what: Do) -> (String, String) {
    let (mut world, token) = prepare(world, from);
    let mut settle = |action: SettleAction, token: Token| {
        short(world.settle("t", token, action).map(|s| s.state))
    };
    let response = match what {
        Do::Complete => settle(complete(), token),
        Do::Fail => settle(fail(), token),
        Do::FailAtOnce => settle(retry_after("", 0), token),
        Do::Discard => settle(discard(), token),
        Do::Release => settle(SettleAction::Release, token),
        Do::StaleComplete => settle(complete(), Token(token.0 + 99)),
        Do::CreateSame | Do::CreateOther => {
            let mut new = task("t");
            if from == From::Scheduled {
                new.not_before_ms = START_MS + 60_000;
            }
            if let Do::CreateOther = what {
                new.priority = 1;
            }
            match world.create_one(new) {
                Ok(created) if created.existed => "existed".into(),
                Ok(_) => "created".into(),
                Err(rejection) => short(Err(rejection)),
            }
        }
        Do::Claim => format!("{} tasks", world.claim(claim_of(&["q"], "d", 9)).len()),
        Do::Extend => match world.extend("t", token, 5_000) {
            Ok(lease_ms) => format!("{lease_ms} ms"),
            Err(rejection) => short(Err(rejection)),
        },
        Do::LeaseRunsOut => {
            world.lease_time_ms += 30_000;
            world.tick();
            String::new()
        }
        Do::HourPasses => {
            world.wall_time_ms += 3_600_000;
            world.tick();
            String::new()
        }
        Do::DayPasses => {
            world.wall_time_ms += 24 * 3_600_000;
            world.tick();
            String::new()
        }
        Do::Act(action) => short(world.act("t", action).map(|task_state| task_state.state)),
    };
    world.check();
    (
        response,
        world
            .state_of("t")
            .map_or("absent".into(), |state| format!("{state:?}")),
    )
}

pub fn table() -> impl Iterator<Item = (Do, Row)> {
    use self::From::*;
    use Do::*;
    let table = [
        (
            CreateSame,
            [
                (Absent, "created", "Available"),
                (Scheduled, "existed", "Scheduled"),
                (Available, "existed", "Available"),
                (Running, "existed", "Running"),
                (Retryable, "existed", "Retryable"),
                (Completed, "existed", "Completed"),
                (Discarded, "already ended", "Discarded"),
            ],
        ),
        (
            CreateOther,
            [
                (Absent, "created", "Available"),
                (Scheduled, "duplicate", "Scheduled"),
                (Available, "duplicate", "Available"),
                (Running, "duplicate", "Running"),
                (Retryable, "duplicate", "Retryable"),
                (Completed, "duplicate", "Completed"),
                (Discarded, "duplicate", "Discarded"),
            ],
        ),
        (
            Claim,
            [
                (Absent, "0 tasks", "absent"),
                (Scheduled, "0 tasks", "Scheduled"),
                (Available, "1 tasks", "Running"),
                (Running, "0 tasks", "Running"),
                (Retryable, "0 tasks", "Retryable"),
                (Completed, "0 tasks", "Completed"),
                (Discarded, "0 tasks", "Discarded"),
            ],
        ),
        (
            Complete,
            [
                (Absent, "not found", "absent"),
                (Scheduled, "lost", "Scheduled"),
                (Available, "lost", "Available"),
                (Running, "Completed", "Completed"),
                (Retryable, "lost", "Retryable"),
                (Completed, "Completed", "Completed"),
                (Discarded, "lost", "Discarded"),
            ],
        ),
        (
            Fail,
            [
                (Absent, "not found", "absent"),
                (Scheduled, "lost", "Scheduled"),
                (Available, "lost", "Available"),
                (Running, "Retryable", "Retryable"),
                (Retryable, "Retryable", "Retryable"),
                (Completed, "lost", "Completed"),
                (Discarded, "Discarded", "Discarded"),
            ],
        ),
        (
            FailAtOnce,
            [
                (Absent, "not found", "absent"),
                (Scheduled, "lost", "Scheduled"),
                (Available, "lost", "Available"),
                (Running, "Available", "Available"),
                (Retryable, "Retryable", "Retryable"),
                (Completed, "lost", "Completed"),
                (Discarded, "Discarded", "Discarded"),
            ],
        ),
        (
            Discard,
            [
                (Absent, "not found", "absent"),
                (Scheduled, "lost", "Scheduled"),
                (Available, "lost", "Available"),
                (Running, "Discarded", "Discarded"),
                (Retryable, "Retryable", "Retryable"),
                (Completed, "lost", "Completed"),
                (Discarded, "Discarded", "Discarded"),
            ],
        ),
        (
            Release,
            [
                (Absent, "not found", "absent"),
                (Scheduled, "lost", "Scheduled"),
                (Available, "lost", "Available"),
                (Running, "Available", "Available"),
                (Retryable, "lost", "Retryable"),
                (Completed, "lost", "Completed"),
                (Discarded, "lost", "Discarded"),
            ],
        ),
        (
            Extend,
            [
                (Absent, "not found", "absent"),
                (Scheduled, "lost", "Scheduled"),
                (Available, "lost", "Available"),
                (Running, "5000 ms", "Running"),
                (Retryable, "lost", "Retryable"),
                (Completed, "lost", "Completed"),
                (Discarded, "lost", "Discarded"),
            ],
        ),
        (
            StaleComplete,
            [
                (Absent, "not found", "absent"),
                (Scheduled, "lost", "Scheduled"),
                (Available, "lost", "Available"),
                (Running, "lost", "Running"),
                (Retryable, "lost", "Retryable"),
                (Completed, "lost", "Completed"),
                (Discarded, "lost", "Discarded"),
            ],
        ),
        (
            LeaseRunsOut,
            [
                (Absent, "", "absent"),
                (Scheduled, "", "Scheduled"),
                (Available, "", "Available"),
                (Running, "", "Retryable"),
                (Retryable, "", "Retryable"),
                (Completed, "", "Completed"),
                (Discarded, "", "Discarded"),
            ],
        ),
        (
            HourPasses,
            [
                (Absent, "", "absent"),
                (Scheduled, "", "Available"),
                (Available, "", "Available"),
                (Running, "", "Running"),
                (Retryable, "", "Available"),
                (Completed, "", "Completed"),
                (Discarded, "", "Discarded"),
            ],
        ),
        (
            DayPasses,
            [
                (Absent, "", "absent"),
                (Scheduled, "", "Available"),
                (Available, "", "Available"),
                (Running, "", "Running"),
                (Retryable, "", "Available"),
                (Completed, "", "absent"),
                (Discarded, "", "Discarded"),
            ],
        ),
        (
            Act(Action::Run),
            [
                (Absent, "not found", "absent"),
                (Scheduled, "Available", "Available"),
                (Available, "Available", "Available"),
                (Running, "Running", "Running"),
                (Retryable, "Available", "Available"),
                (Completed, "wrong state", "Completed"),
                (Discarded, "Available", "Available"),
            ],
        ),
        (
            Act(Action::Cancel),
            [
                (Absent, "not found", "absent"),
                (Scheduled, "Cancelled", "Cancelled"),
                (Available, "Cancelled", "Cancelled"),
                (Running, "Cancelled", "Cancelled"),
                (Retryable, "Cancelled", "Cancelled"),
                (Completed, "wrong state", "Completed"),
                (Discarded, "Cancelled", "Cancelled"),
            ],
        ),
        (
            Act(Action::Delete),
            [
                (Absent, "not found", "absent"),
                (Scheduled, "Scheduled", "absent"),
                (Available, "Available", "absent"),
                (Running, "Running", "absent"),
                (Retryable, "Retryable", "absent"),
                (Completed, "Completed", "absent"),
                (Discarded, "Discarded", "absent"),
            ],
        ),
    ];
    table
        .into_iter()
        .flat_map(|(what, rows)| rows.map(|row| (what, row)))
}

pub fn check(world: impl Fn() -> World, cells: impl Iterator<Item = (Do, Row)>) {
    let mut wrong = Vec::new();
    for (what, (from, response, then)) in cells {
        let (got, expected) = (act(world(), from, what), (response, then));
        if (got.0.as_str(), got.1.as_str()) != expected {
            wrong.push(format!(
                "{what:?} from {from:?}: {got:?}, the table says {expected:?}"
            ));
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

#[test]
fn every_command_in_every_state_does_what_the_table_says() {
    check(World::new, table());
}
