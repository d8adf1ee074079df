//! `taskstore` as its next version, for tests of rolling updates. No release image contains it: no released
//! version can open a store that has reached this program's feature level.

use std::process::ExitCode;

use state::command::Command;

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// Stands for something new in a request: tasks of this kind start at the next feature level.
const NEW_KIND: &str = "of-the-next-version";

fn main() -> ExitCode {
    storage::version::play_next(|command| match command {
        Command::CreateTasks(create) => {
            let mut tasks = create.tasks.iter();
            tasks.any(|new| new.task.kind == NEW_KIND)
        }
        _ => false,
    });
    taskstore::cli::main()
}
