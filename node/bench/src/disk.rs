//! Measures the disk alone: how fast it appends as many bytes as a task has, each time with an fdatasync, and what a
//! folder holds.

use std::fs::{self, File, Metadata};
use std::io::{self, Seek, SeekFrom, Write};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

const MEASURE_FOR: Duration = Duration::from_millis(500);
/// Size of the file, which is filled first, like the log's segments, so that no measured write allocates space.
const FILE_BYTES: usize = 16 << 20;

/// Returns how many appends with fdatasync the disk does per second.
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

/// Returns all files below a folder.
pub fn files(folder: &Path) -> io::Result<Vec<(PathBuf, Metadata)>> {
    let mut found = Vec::new();
    for entry in fs::read_dir(folder)? {
        let entry = entry?;
        match entry.metadata() {
            Ok(of) if of.is_dir() => found.extend(files(&entry.path())?),
            Ok(of) => found.push((entry.path(), of)),
            // The file was deleted meanwhile.
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            Err(error) => return Err(error),
        }
    }
    Ok(found)
}
