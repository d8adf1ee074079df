//! The `taskstore-relay` binary.

fn main() -> std::process::ExitCode {
    taskstore_relay::main()
}
