//! The transition table: the outcome and next state for every state and command.

use super::*;
use crate::commands::SettleAction;
use crate::model::{Rejection, TaskState, Token};

#[derive(Debug, Clone, Copy, PartialEq)]
enum From {
    Absent,
    Scheduled,
    Available,
    Running,
    Retryable,
    Completed,
    Discarded,
}

/// The initial state, the outcome, and the next state.
type Row = (From, &'static str, &'static str);

#[derive(Debug, Clone, Copy, PartialEq)]
enum Do {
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
fn world(from: From, level: u32) -> (World, Token) {
    let mut world = match level {
        1 => World::new(),
        _ => World::at_level_2(Limits::default()),
    };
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

fn act(from: From, what: Do, level: u32) -> (String, String) {
    let (mut world, token) = world(from, level);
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
            .get("t")
            .map_or("absent".into(), |view| format!("{:?}", view.state)),
    )
}

#[test]
fn every_command_in_every_state_does_what_the_table_says() {
    use self::From::*;
    use Do::*;
    let table: &[(Do, [Row; 7])] = &[
        (
            CreateSame,
            [
                (Absent, "created", "Available"),
                (Scheduled, "existed", "Scheduled"),
                (Available, "existed", "Available"),
                (Running, "existed", "Running"),
                (Retryable, "existed", "Retryable"),
                (Completed, "existed", "Completed"),
                (Discarded, "existed", "Discarded"),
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
                (Running, "", "Available"),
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
                (Discarded, "", "absent"),
            ],
        ),
    ];
    // What changes or is added at feature level 2.
    let at_level_2 = [
        (CreateSame, (Discarded, "already ended", "Discarded")),
        (LeaseRunsOut, (Running, "", "Retryable")),
        (DayPasses, (Discarded, "", "Discarded")),
        (Act(Action::Run), (Absent, "not found", "absent")),
        (Act(Action::Run), (Scheduled, "Available", "Available")),
        (Act(Action::Run), (Available, "Available", "Available")),
        (Act(Action::Run), (Running, "Running", "Running")),
        (Act(Action::Run), (Retryable, "Available", "Available")),
        (Act(Action::Run), (Completed, "wrong state", "Completed")),
        (Act(Action::Run), (Discarded, "Available", "Available")),
        (Act(Action::Cancel), (Absent, "not found", "absent")),
        (Act(Action::Cancel), (Scheduled, "Cancelled", "Cancelled")),
        (Act(Action::Cancel), (Available, "Cancelled", "Cancelled")),
        (Act(Action::Cancel), (Running, "Cancelled", "Cancelled")),
        (Act(Action::Cancel), (Retryable, "Cancelled", "Cancelled")),
        (Act(Action::Cancel), (Completed, "wrong state", "Completed")),
        (Act(Action::Cancel), (Discarded, "Discarded", "Discarded")),
        (Act(Action::Delete), (Absent, "not found", "absent")),
        (Act(Action::Delete), (Scheduled, "Scheduled", "absent")),
        (Act(Action::Delete), (Available, "Available", "absent")),
        (Act(Action::Delete), (Running, "Running", "absent")),
        (Act(Action::Delete), (Retryable, "Retryable", "absent")),
        (Act(Action::Delete), (Completed, "Completed", "absent")),
        (Act(Action::Delete), (Discarded, "Discarded", "absent")),
    ];
    let cells = table
        .iter()
        .flat_map(|(what, rows)| rows.iter().map(|row| (*what, *row)));
    let cells: Vec<(Do, Row)> = cells.collect();
    let differs = |(what, row): &(Do, Row)| {
        let mut others = at_level_2.iter();
        others.any(|(other, other_row)| (other, other_row.0) == (what, row.0))
    };
    let same = cells.iter().filter(|cell| !differs(cell)).copied();
    let second: Vec<(Do, Row)> = same.chain(at_level_2).collect();
    let mut wrong = Vec::new();
    for (level, cells) in [(1, cells), (2, second)] {
        for (what, (from, response, then)) in cells {
            let got = act(from, what, level);
            if (got.0.as_str(), got.1.as_str()) != (response, then) {
                let expected = (response, then);
                wrong.push(format!(
                    "{what:?} from {from:?} at level {level}: {got:?}, the table says {expected:?}"
                ));
            }
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}
