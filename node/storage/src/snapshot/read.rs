//! Reads untrusted snapshot files. `verify` checks every byte against the hash chain. `load` also checks the rows
//! against each other and against the state hash.

use std::fs::File;
use std::io::{self, BufReader, Read};
use std::ops::Deref;
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::sync::{Arc, mpsc};
use std::thread;

use bytes::Buf;
use host::os::{Advice, advise};
use serde::de::DeserializeOwned;

use super::format::{
    BLOCK_BYTES, BLOCK_BYTES_MAX, CHECKPOINT_FORMAT, FORMAT, HASH_BYTES, HEADER_BYTES_MAX, Header,
    Kind, MAGIC, Record, chained, id_of,
};
use super::{SnapshotHandle, corrupt};
use crate::files::bail_corrupt;
use crate::watchdog::{Call, Watchdog};
use state::State;
use state::data::Loader;
use state::format::RowCounts;
use state::model::Limits;

/// Number of verified blocks to read ahead. Most are little larger than `BLOCK_BYTES`.
const BLOCKS_AHEAD: usize = 4;

/// Reads a file from its start, independent of other readers of the same open file.
pub struct FileAt<F> {
    file: F,
    offset: u64,
    watchdog: Option<Arc<Watchdog>>,
}

impl<F> FileAt<F> {
    pub fn new(file: F) -> FileAt<F> {
        FileAt {
            file,
            offset: 0,
            watchdog: None,
        }
    }

    /// For reads that a start, an install or a checkpoint waits for.
    pub fn timed(file: F, path: &Path) -> FileAt<F> {
        FileAt {
            watchdog: Watchdog::of(path),
            ..FileAt::new(file)
        }
    }
}

impl<F: Deref<Target = File>> Read for FileAt<F> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let timer = self.watchdog.as_ref().map(|it| it.time(Call::BulkRead));
        let read = self.file.read_at(buffer, self.offset)?;
        drop(timer);
        self.offset += read as u64;
        crate::pacing::pace(read);
        Ok(read)
    }
}

pub struct Checked {
    pub header: Header,
    pub id: String,
    pub(super) kind: Kind,
}

/// Checks that the file is complete and unchanged, without decoding its rows. Read-ahead is off, so that a
/// sync of another file waits for one small read and not for megabytes.
pub fn verify(file: &File, path: &Path) -> io::Result<Checked> {
    advise(file, Advice::Random)?;
    let checked = Blocks::begin(FileAt::timed(file, path)).and_then(|mut blocks| {
        while blocks.next()?.is_some() {}
        blocks.end(None)
    });
    advise(file, Advice::Normal)?;
    checked
}

/// Reads the header and the id. The rest of the file is not verified.
pub fn peek(file: &File) -> io::Result<Checked> {
    let Blocks { header, kind, .. } = Blocks::begin(FileAt::new(file))?;
    let mut last_hash = [0; HASH_BYTES];
    let end = file.metadata()?.len();
    file.read_exact_at(&mut last_hash, end.saturating_sub(HASH_BYTES as u64))?;
    let id = id_of(&last_hash);
    Ok(Checked { header, id, kind })
}

pub struct Loaded {
    pub state: State,
    /// The snapshot, now verified and with its payload offsets.
    pub snapshot: SnapshotHandle,
}

/// The offset of each payload in its file. Takes 16 bytes of memory per payload.
#[derive(Debug, Default)]
pub struct PayloadOffsets {
    /// Task numbers, sorted.
    seqs: Vec<u64>,
    offsets: Vec<u64>,
}

impl PayloadOffsets {
    pub fn add(&mut self, seq: u64, offset: u64) {
        self.seqs.push(seq);
        self.offsets.push(offset);
    }

    pub fn get(&self, seq: u64) -> Option<u64> {
        Some(self.offsets[self.seqs.binary_search(&seq).ok()?])
    }

    pub fn in_order(&self) -> impl Iterator<Item = u64> {
        self.offsets.iter().copied()
    }
}

pub(crate) fn loader(header: &Header, limits: Limits) -> io::Result<Loader> {
    let (level, known) = (header.meta.feature_level, limits.feature_level_max);
    if level > known {
        bail_corrupt!(
            "the snapshot requires feature level {level}, but this build supports up to {known}"
        );
    }
    Ok(Loader::new(header.meta.clone(), limits))
}

/// Loads the state. This takes seconds for millions of rows, so it must not run on an async thread.
pub fn load(handle: &SnapshotHandle, limits: Limits) -> io::Result<Loaded> {
    let blocks = Blocks::begin(FileAt::timed(&*handle.file, &handle.path))?;
    let mut loader = loader(&blocks.header, limits)?;
    let mut payload_offsets = PayloadOffsets::default();
    let checked = blocks.each(|record, offset| {
        if let Some(payload) = record.row.payload() {
            payload_offsets.add(payload.seq, offset);
        }
        Ok(loader.row(record.row)?)
    })?;
    let state = loader.finish(checked.header.state_hash)?;
    let snapshot = SnapshotHandle {
        payload_offsets: Arc::new(payload_offsets),
        is_verified: true,
        ..handle.clone()
    };
    Ok(Loaded { state, snapshot })
}

/// The counts of a file's records, to compare with its header and its end.
#[derive(Default)]
struct Tally {
    records: u64,
    rows: RowCounts,
    payload_bytes: u64,
}

impl Tally {
    /// Counts a record. Fails unless its payload has the length given in its row.
    fn note(&mut self, record: &Record<'_>, kind: &Kind) -> io::Result<()> {
        self.records += 1;
        self.rows.add(&record.row);
        let bytes = record.row.payload().map(|expected| expected.bytes);
        let stored = |bytes| match kind {
            Kind::Snapshot => bytes,
            Kind::Checkpoint(_) => size_of::<u64>(),
        };
        if record.payload.map(<[u8]>::len) != bytes.map(stored) {
            let number = self.records;
            bail_corrupt!("the payload of record {number} does not match its row");
        }
        self.payload_bytes += bytes.unwrap_or(0) as u64;
        Ok(())
    }

    fn check(&self, header: &Header) -> io::Result<()> {
        let found = (self.rows, self.payload_bytes);
        let written = (header.rows, header.payload_bytes);
        if found != written {
            bail_corrupt!("the file holds {found:?}, but its header has {written:?}");
        }
        Ok(())
    }
}

pub(super) struct Blocks<R> {
    input: BufReader<R>,
    pub(super) header: Header,
    pub(super) kind: Kind,
    /// Where the next block begins in the file.
    at: u64,
    chain: [u8; HASH_BYTES],
    blocks: u64,
}

pub(super) struct Block {
    pub records: Vec<u8>,
    /// Where the records begin in the file.
    pub at: u64,
}

impl<R: Read> Blocks<R> {
    pub(super) fn begin(input: R) -> io::Result<Blocks<R>> {
        let mut input = BufReader::with_capacity(BLOCK_BYTES, input);
        let mut start = vec![0; 16];
        input.read_exact(&mut start)?;
        let (magic, mut numbers) = start.split_at(8);
        let (format, length) = (numbers.get_u32_le(), numbers.get_u32_le() as usize);
        if magic != MAGIC {
            bail_corrupt!("not a snapshot file");
        }
        if ![FORMAT, CHECKPOINT_FORMAT].contains(&format) {
            bail_corrupt!(
                "the snapshot has format {format}, but this build supports only {FORMAT} and {CHECKPOINT_FORMAT}"
            );
        }
        if length > HEADER_BYTES_MAX {
            bail_corrupt!("the header is too large: {length} bytes");
        }
        start.resize(16 + length, 0);
        input.read_exact(&mut start[16..])?;
        let chain = chained(&[0; HASH_BYTES], &start);
        let (header, kind) = match format {
            FORMAT => (decode_header(&start[16..])?, Kind::Snapshot),
            _ => decode_header(&start[16..])
                .map(|(header, files)| (header, Kind::Checkpoint(files)))?,
        };
        let mut blocks = Blocks {
            input,
            header,
            kind,
            at: (start.len() + HASH_BYTES) as u64,
            chain,
            blocks: 0,
        };
        blocks.check_hash("the header")?;
        Ok(blocks)
    }

    /// Calls `take` with every record and its payload's offset, then checks the totals against the header and the
    /// trailer.
    pub(super) fn each(
        mut self,
        mut take: impl FnMut(Record<'_>, u64) -> io::Result<()>,
    ) -> io::Result<Checked>
    where
        R: Send,
    {
        let (mut tally, kind) = (Tally::default(), self.kind.clone());
        self.read_ahead(|Block { records, at }| {
            let mut rest: &[u8] = &records;
            while !rest.is_empty() {
                let (record, after) = Record::decode(rest)
                    .map_err(|error| corrupt(format!("cannot decode a record: {error}")))?;
                tally.note(&record, &kind)?;
                let offset = match (record.payload, &kind) {
                    (None, _) => 0,
                    (Some(payload), Kind::Snapshot) => {
                        at + (records.len() - after.len() - payload.len()) as u64
                    }
                    (Some(_), Kind::Checkpoint(_)) => record.payload_offset()?,
                };
                take(record, offset)?;
                rest = after;
            }
            Ok(())
        })?;
        tally.check(&self.header)?;
        self.end(Some(tally.records))
    }

    /// Calls `decode` with every block, while another thread reads and verifies the next ones.
    fn read_ahead(&mut self, mut decode: impl FnMut(Block) -> io::Result<()>) -> io::Result<()>
    where
        R: Send,
    {
        // The simulator has no scoped threads.
        if host::IS_SIMULATED {
            let mut blocks = std::iter::from_fn(|| self.next().transpose());
            return blocks.try_for_each(|block| decode(block?));
        }
        let (checked, blocks) = mpsc::sync_channel(BLOCKS_AHEAD);
        thread::scope(|scope| {
            let thread = thread::Builder::new().name("snapshot-reader".into());
            let reads = thread.spawn_scoped(scope, move || -> io::Result<()> {
                while let Some(block) = self.next()? {
                    // Decoding stops at the first invalid record.
                    if checked.send(block).is_err() {
                        break;
                    }
                }
                Ok(())
            })?;
            blocks.into_iter().try_for_each(decode)?;
            reads
                .join()
                .map_err(|_| io::Error::other("the snapshot reader thread panicked"))?
        })
    }

    /// Reads and verifies the next block. Returns `None` at the end marker.
    pub(super) fn next(&mut self) -> io::Result<Option<Block>> {
        let mut length = [0; 4];
        self.input.read_exact(&mut length)?;
        let length = u32::from_le_bytes(length) as usize;
        if length > BLOCK_BYTES_MAX {
            bail_corrupt!("a block is too large: {length} bytes");
        }
        if length == 0 {
            return Ok(None);
        }
        let mut records = vec![0; length];
        self.input.read_exact(&mut records)?;
        self.chain = chained(&self.chain, &records);
        self.blocks += 1;
        self.check_hash("a block")?;
        let at = self.at + 4;
        self.at = at + (length + HASH_BYTES) as u64;
        Ok(Some(Block { records, at }))
    }

    /// Reads the trailer: the counts and the last hash. Fails if they are wrong or more bytes follow.
    pub(super) fn end(mut self, records: Option<u64>) -> io::Result<Checked> {
        let mut counts = [0; 16];
        self.input.read_exact(&mut counts)?;
        self.chain = chained(&self.chain, &counts);
        self.check_hash("the trailer")?;
        let mut counts = &counts[..];
        let (blocks_written, records_written) = (counts.get_u64_le(), counts.get_u64_le());
        if blocks_written != self.blocks
            || records.is_some_and(|records| records != records_written)
        {
            bail_corrupt!("the counts in the trailer do not match the file");
        }
        if self.input.read(&mut [0])? != 0 {
            bail_corrupt!("unexpected bytes after the trailer");
        }
        let (header, kind, id) = (self.header, self.kind, id_of(&self.chain));
        Ok(Checked { header, id, kind })
    }

    fn check_hash(&mut self, of: &str) -> io::Result<()> {
        let mut hash = [0; HASH_BYTES];
        self.input.read_exact(&mut hash)?;
        if hash != self.chain {
            bail_corrupt!("{of} does not match its hash");
        }
        Ok(())
    }
}

fn decode_header<T: DeserializeOwned>(bytes: &[u8]) -> io::Result<T> {
    match postcard::take_from_bytes(bytes) {
        Ok((header, [])) => Ok(header),
        Ok(_) => Err(corrupt("unexpected bytes after the header")),
        Err(error) => Err(corrupt(format!("cannot decode the header: {error}"))),
    }
}
