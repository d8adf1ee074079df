//! `cargo xtask fuzz`. libFuzzer owns `main`, so the runner takes over in its initialization hook.

#![cfg_attr(libfuzzer, no_main)]

#[cfg(libfuzzer)]
mod instrumented {
    use std::sync::LazyLock;

    use taskstore_fuzz::{Target, runner};

    static TARGET: LazyLock<&Target> = LazyLock::new(runner::target_or_exit);

    libfuzzer_sys::fuzz_target!(init: LazyLock::force(&TARGET), |input: &[u8]| {
        TARGET.accepts(input);
    });
}

#[cfg(not(libfuzzer))]
fn main() -> Result<(), &'static str> {
    Err("run the fuzzer with `cargo xtask fuzz`")
}
