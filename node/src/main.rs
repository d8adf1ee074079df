//! The `taskstore` binary: a cluster member and the command-line client.

use std::process::ExitCode;

/// mimalloc returns the memory of short-lived batches, state copies and responses to the OS.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> ExitCode {
    taskstore::cli::main()
}
