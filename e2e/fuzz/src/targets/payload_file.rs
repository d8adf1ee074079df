//! The payload files of a fixed checkpoint. Whatever their layout and content, an export must either report damage or
//! return the original payloads.

use std::sync::LazyLock;

use serde::{Deserialize, Serialize};

use crate::snapshot_files::{Content, checkpoints, open, unless_damaged};
use storage::snapshot::format::{FileEntry, Kind};

const FILES_MAX: usize = 8;

static ORIGINAL: LazyLock<(Vec<u8>, Vec<u8>)> = LazyLock::new(|| checkpoints().next().unwrap());

#[derive(Serialize, Deserialize)]
struct Input<'a> {
    offsets: Vec<[u8; 8]>,
    /// The last task and the content of each file.
    #[serde(borrow)]
    files: Vec<(u64, &'a [u8])>,
}

pub fn seeds() -> Vec<Vec<u8>> {
    let (checkpoint, payloads) = &*ORIGINAL;
    let content = Content::of(checkpoint).unwrap();
    let offsets = content
        .records
        .iter()
        .filter_map(|it| it.payload?.try_into().ok());
    let last_seq = content.header.meta.last_seq;
    let seed = |count| Input {
        offsets: offsets.clone().collect(),
        files: (1..=count)
            .map(|number| (last_seq * number / count, &payloads[..]))
            .collect(),
    };
    [1, 3]
        .map(|count| postcard::to_vec(&seed(count)).unwrap())
        .into()
}

pub fn run(input: &[u8]) -> Option<()> {
    static EXPECTED: LazyLock<String> = LazyLock::new(|| export_id(&seeds()[0]).unwrap());
    assert_eq!(export_id(input)?, *EXPECTED);
    Some(())
}

fn export_id(input: &[u8]) -> Option<String> {
    let Input { offsets, mut files } = postcard::from_bytes(input).ok()?;
    files.truncate(FILES_MAX);
    let mut content = Content::of(&ORIGINAL.0).unwrap();
    let stored = content
        .records
        .iter_mut()
        .filter_map(|it| it.payload.as_mut());
    for (stored, offset) in stored.zip(&offsets) {
        *stored = offset;
    }
    let entries = (1..)
        .zip(&files)
        .map(|(number, &(last_seq, file))| FileEntry {
            number,
            last_seq,
            bytes: file.len() as u64,
            created_ms: 0,
        });
    content.kind = Kind::Checkpoint(entries.collect());
    let files = Vec::from_iter(files.iter().map(|(_, file)| *file));
    let dir = tempfile::tempdir().unwrap();
    let checkpoint = open(dir.path(), &content.seal(), &files)?;
    Some(unless_damaged(checkpoint.export())?.id)
}
