//! Chooses a seeded sample of long tests.

/// Orders names so that any prefix is a sample. A new name does not change the order of the others.
pub fn shuffle<T: AsRef<str>>(names: &mut [T], seed: &str) {
    names.sort_by_key(|name| rank(name.as_ref(), seed));
}

pub fn rank(name: &str, seed: &str) -> [u8; 32] {
    blake3::hash(format!("{seed} {name}").as_bytes()).into()
}
