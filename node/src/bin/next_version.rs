//! Simulates the next version of `taskstore`, for rolling upgrade tests. Release images omit it, because no release can
//! open a store at its feature level.

use std::process::ExitCode;

use state::commands::Command;

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// Stands in for a new feature: tasks of this kind require the next feature level.
const NEW_KIND: &str = "of-the-next-version";

fn main() -> ExitCode {
    storage::version::simulate_next_version(|command| match command {
        Command::CreateTasks(create) => {
            let mut tasks = create.tasks.iter();
            tasks.any(|new| new.task.kind == NEW_KIND)
        }
        _ => false,
    });
    cli::main()
}
