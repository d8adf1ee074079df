//! A delta for a member that has no payloads. The input is a snapshot, whose counts and hash are corrected before its
//! records are sent. The checkpoint that the member writes must have the same state, and every payload.

use std::path::Path;
use std::sync::Arc;

use crate::recorded::{limits, lineage};
use crate::snapshot_files::{Content, bytes_of, load, unless_damaged, written};
use state::model::Feature;
use storage::log::FatalHook;
use storage::shared_state::{AppliedState, DeltaReceiver, SharedState};
use storage::snapshot::{SnapshotHandle, Snapshots};
use storage::spill::Scratch;

pub fn seeds() -> Vec<Vec<u8>> {
    let sources = written().filter(SnapshotHandle::has_deltas);
    sources.map(|it| bytes_of(&it.export().unwrap())).collect()
}

pub fn run(input: &[u8]) -> Option<()> {
    let mut content =
        Content::of(input).filter(|it| it.header.meta.feature_level.has(Feature::Checkpoints))?;
    content.correct_header();
    let dir = tempfile::tempdir().unwrap();
    let store = empty_store(dir.path());
    let mut receiver = DeltaReceiver::begin(&store);
    let start = postcard::to_vec(&(&content.header, input.len())).unwrap();
    unless_damaged(receiver.write(&start))?;
    for record in &content.records {
        let mut chunk = Vec::new();
        record.encode(&mut chunk);
        unless_damaged(receiver.write(&chunk))?;
    }
    let checkpoint = unless_damaged(receiver.finish())?;
    assert_eq!(checkpoint.header.state_hash, content.header.state_hash);
    checkpoint.export().unwrap();
    load(&checkpoint).map(drop)
}

fn empty_store(dir: &Path) -> Arc<SharedState> {
    let snapshots = Snapshots::open(&dir.join("snapshots"), lineage(), Vec::new()).unwrap();
    let scratch = Scratch::open(&dir.join("scratch"), 0).unwrap();
    let fatal: FatalHook = Arc::new(|doing, error| panic!("{doing}: {error}"));
    SharedState::with(
        snapshots,
        scratch,
        AppliedState::new(limits()),
        limits(),
        fatal,
    )
    .unwrap()
}
