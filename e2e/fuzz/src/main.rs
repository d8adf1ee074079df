//! `cargo fuzzer`. libFuzzer owns `main`, so the runner takes over in its initialization hook.

#![no_main]

use std::sync::LazyLock;

use taskstore_fuzz::{Target, runner};

static TARGET: LazyLock<&Target> = LazyLock::new(runner::target_or_exit);

libfuzzer_sys::fuzz_target!(init: LazyLock::force(&TARGET), |input: &[u8]| {
    TARGET.accepts(input);
});
