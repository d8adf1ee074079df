//! Seeds and iteration counts for randomized tests.
//!
//! By default a test runs a sample with a fresh seed, because many short runs cover more than one long run.
//! `TASKSTORE_TRIALS=all` runs the full count, as before a release. `TASKSTORE_SEED` reproduces a run. A seed that is
//! not a number is hashed, so a commit hash works too.

const SEED: &str = "TASKSTORE_SEED";
const TRIALS: &str = "TASKSTORE_TRIALS";

/// Returns this run's seed, and prints the command that reproduces it. `test` is the selector for `cargo test`, such as
/// `--test log_faults`. The seed leaves room to count up without overflow.
pub fn seed(test: &str) -> u64 {
    let given = std::env::var(SEED).ok();
    let seed = given.map_or_else(|| fastrand::u64(..), |text| from_text(&text)) >> 1;
    let all = if is_all() {
        "TASKSTORE_TRIALS=all "
    } else {
        ""
    };
    println!(
        "To repeat: {all}{SEED}={} cargo test {test} -- --include-ignored",
        seed << 1
    );
    seed
}

/// Returns the number of iterations for this run.
pub fn count<N>(sample: N, all: N) -> N {
    if is_all() { all } else { sample }
}

/// Returns `0..end`, or in a sampled run every `one_in`-th number from a random offset.
pub fn some(
    rng: &mut fastrand::Rng,
    end: usize,
    one_in: usize,
) -> impl Iterator<Item = usize> + use<> {
    let step = count(one_in, 1);
    (rng.usize(..step)..end).step_by(step)
}

/// Whether this is a full run instead of a sample.
pub fn is_all() -> bool {
    std::env::var(TRIALS).is_ok_and(|trials| trials == "all")
}

/// Parses a number, or hashes the text with FNV-1a, which is stable across compiler versions.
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
    fn seeds_parse_or_hash_deterministically() {
        assert_eq!(from_text("42"), 42);
        assert_eq!(from_text("a"), 0xaf63_dc4c_8601_ec8c);
        assert_ne!(from_text("8178984a"), from_text("8178984b"));
    }
}
