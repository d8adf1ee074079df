//! `taskstore` with bugs in its state machine, for tests of divergence and of entries that crash members. Release
//! images omit it. A bug is triggered whenever the create of a task with one of these kinds is applied:
//!
//! | Kind | Effect |
//! |---|---|
//! | `plant-difference-N` | The member with the number N stores another kind |
//! | `plant-panic` | Apply panics |
//! | `plant-memory-N` | Apply uses N MiB for a moment |
//! | `plant-spin` | Apply uses CPU for ever |
//! | `plant-hang` | Apply blocks for ever |

use std::hint::{black_box, spin_loop};
use std::process::ExitCode;
use std::thread::park;

use state::commands::Command;
use storage::types::MemberId;

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> ExitCode {
    storage::faults::plant(|_, entry| entry.commands.iter_mut().for_each(visit));
    cli::main()
}

fn visit(command: &mut Command) {
    match command {
        Command::WithCaller(inner) => visit(&mut inner.command),
        Command::CreateTasks(create) => {
            let tasks = create.tasks.iter_mut();
            tasks.for_each(|new| trigger(&mut new.task.kind));
        }
        _ => {}
    }
}

fn trigger(kind: &mut String) {
    let Some(fault) = kind.strip_prefix("plant-") else {
        return;
    };
    tracing::warn!(fault, "triggering a planted fault");
    match fault.split_once('-').unwrap_or((fault, "")) {
        ("difference", number) if number.parse().ok() == member_number() => kind.push('!'),
        ("panic", _) => panic!("a planted panic"),
        ("memory", mib) if let Ok(mib) = mib.parse::<usize>() => {
            black_box(vec![1_u8; mib << 20]);
        }
        ("spin", _) => loop {
            spin_loop();
        },
        ("hang", _) => loop {
            park();
        },
        _ => {}
    }
}

fn member_number() -> Option<u32> {
    let id = std::env::args().find_map(|it| it.strip_prefix("--member-id=")?.parse().ok())?;
    Some(MemberId(id).number())
}
