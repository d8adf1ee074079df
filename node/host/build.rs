//! Selects the simulator's operating system. A feature alone must not, because `--all-features` would turn it on.

use std::env::var_os;

fn main() {
    println!("cargo::rerun-if-env-changed=TASKSTORE_SIMULATION");
    if var_os("CARGO_FEATURE_SIMULATOR").is_some() && var_os("TASKSTORE_SIMULATION").is_some() {
        println!("cargo::rustc-cfg=simulation");
    }
}
