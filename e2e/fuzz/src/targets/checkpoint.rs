//! A checkpoint. The input is a length-prefixed payload file and then the checkpoint, which is resealed. Its export
//! must have the predicted size and the same state.

use crate::snapshot_files::{Content, bytes_of, checkpoints, load, open, unless_damaged};

pub fn seeds() -> Vec<Vec<u8>> {
    let seed = |(file, payloads)| [postcard::to_vec(&payloads).unwrap(), file].concat();
    checkpoints().map(seed).collect()
}

pub fn run(input: &[u8]) -> Option<()> {
    let (payloads, file) = postcard::take_from_bytes(input).ok()?;
    let dir = tempfile::tempdir().unwrap();
    let checkpoint = open(dir.path(), &Content::of(file)?.seal(), &[payloads])?;
    let hash = load(&checkpoint)?;
    let export = bytes_of(&unless_damaged(checkpoint.export())?);
    assert_eq!(checkpoint.export_bytes().unwrap(), export.len() as u64);
    assert_eq!(load(&open(dir.path(), &export, &[]).unwrap()), Some(hash));
    Some(())
}
