//! A snapshot. The input is the file, which is opened as it is and then resealed.

use crate::snapshot_files::{Content, bytes_of, load, open, written};

pub fn seeds() -> Vec<Vec<u8>> {
    written()
        .map(|it| bytes_of(&it.export().unwrap()))
        .collect()
}

pub fn run(input: &[u8]) -> Option<()> {
    let dir = tempfile::tempdir().unwrap();
    open(dir.path(), input, &[]);
    load(&open(dir.path(), &Content::of(input)?.seal(), &[])?).map(drop)
}
