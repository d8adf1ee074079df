//! How many trials a random test runs, and from which seed.
//!
//! A test runs a sample by default, from a new seed each time: many short runs cover more than one long run.
//! `TASKSTORE_TRIALS=all` runs as many trials as before a release. `TASKSTORE_SEED` repeats a run. A text that is no
//! number is hashed, so that a commit's hash can choose the sample of all tests.

const SEED: &str = "TASKSTORE_SEED";
const TRIALS: &str = "TASKSTORE_TRIALS";

/// Returns the seed of this run, and prints the command that repeats it. `test` names the test as `cargo test` does:
/// `--test log_faults`. A test may count up from the seed without an overflow.
pub fn seed(test: &str) -> u64 {
    let given = std::env::var(SEED).ok();
    let seed = given.map_or_else(|| fastrand::u64(..), |text| from_text(&text)) >> 1;
    let all = if is_all() {
        "TASKSTORE_TRIALS=all "
    } else {
        ""
    };
    println!(
        "To repeat: {all}{SEED}={} cargo test --workspace {test}",
        seed << 1
    );
    seed
}

/// Returns how many trials to run: a sample, or all of them.
pub fn count<N>(sample: N, all: N) -> N {
    if is_all() { all } else { sample }
}

/// Returns the numbers below `end`, or for a sample every `one_in`-th of them from a random start.
pub fn some(
    rng: &mut fastrand::Rng,
    end: usize,
    one_in: usize,
) -> impl Iterator<Item = usize> + use<> {
    let step = count(one_in, 1);
    (rng.usize(..step)..end).step_by(step)
}

/// Returns whether all trials run, and not a sample.
pub fn is_all() -> bool {
    std::env::var(TRIALS).is_ok_and(|trials| trials == "all")
}

/// Reads a number, or hashes any other text with FNV-1a, which is the same in every version of the compiler.
fn from_text(text: &str) -> u64 {
    text.parse().unwrap_or_else(|_| {
        text.bytes().fold(0xcbf2_9ce4_8422_2325, |hash, byte| {
            (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3)
        })
    })
}

#[cfg(test)]
mod tests {
    use super::from_text;

    #[test]
    fn a_number_is_itself_and_a_text_always_gives_the_same_number() {
        assert_eq!(from_text("42"), 42);
        assert_eq!(from_text("a"), 0xaf63_dc4c_8601_ec8c);
        assert_ne!(from_text("8178984a"), from_text("8178984b"));
    }
}
