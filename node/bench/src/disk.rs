//! Measures the raw fdatasync rate of the disk, and the size of directories.

use std::fs::{self, File, Metadata};
use std::io::{self, Seek, SeekFrom, Write};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

const MEASURE_FOR: Duration = Duration::from_millis(500);
/// The file is preallocated like a log segment, so that no measured write allocates space.
const FILE_BYTES: usize = 16 << 20;

pub fn fdatasync_per_second(dir: &Path, bytes: usize) -> io::Result<f64> {
    let path = dir.join("fdatasync.probe");
    let measured = measure(&path, bytes);
    fs::remove_file(&path)?;
    measured
}

fn measure(path: &Path, bytes: usize) -> io::Result<f64> {
    let mut file = File::create(path)?;
    file.write_all(&vec![0; FILE_BYTES])?;
    file.sync_all()?;
    file.seek(SeekFrom::Start(0))?;
    // The log writes whole sectors, too.
    let block = vec![7; bytes.next_multiple_of(512)];
    let (begin, mut writes, mut written) = (Instant::now(), 0u32, 0);
    while begin.elapsed() < MEASURE_FOR {
        if written + block.len() > FILE_BYTES {
            file.seek(SeekFrom::Start(0))?;
            written = 0;
        }
        file.write_all(&block)?;
        file.sync_data()?;
        written += block.len();
        writes += 1;
    }
    Ok(f64::from(writes) / begin.elapsed().as_secs_f64())
}

/// Returns the disk space that the files under a directory take.
pub fn allocated_bytes(dir: &Path) -> io::Result<u64> {
    Ok(files(dir)?
        .iter()
        .map(|(_, file)| file.blocks() * 512)
        .sum())
}

/// Lists the files under a directory, recursively.
pub fn files(dir: &Path) -> io::Result<Vec<(PathBuf, Metadata)>> {
    let mut found = Vec::new();
    for entry in fs::read_dir(dir)? {
        let entry = entry?;
        match entry.metadata() {
            Ok(metadata) if metadata.is_dir() => found.extend(files(&entry.path())?),
            Ok(metadata) => found.push((entry.path(), metadata)),
            // The file was deleted meanwhile.
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            Err(error) => return Err(error),
        }
    }
    Ok(found)
}
