//! Chooses the payload files that a checkpoint keeps. It copies the live payloads of the others to new files.

use limits::{PAYLOAD_FILE_BYTES, SPILL_FREE_BYTES_MIN};

/// Neighbours below this size are merged, which limits the number of files.
const SMALL_BYTES: u64 = PAYLOAD_FILE_BYTES / 8;
/// A checkpoint starts no further copy after this much, because the log is not purged until it is done.
const COPY_BYTES_MAX: u64 = 4 * PAYLOAD_FILE_BYTES;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct FileUse {
    pub bytes: u64,
    pub live_bytes: u64,
    /// Whether the file is so old that its deleted payloads must be erased.
    pub is_overdue: bool,
}

/// Returns for each file whether it is kept. The checkpoint also writes `new_bytes` of payloads after the last one.
pub fn files_to_keep(files: &[FileUse], new_bytes: u64, free_bytes: u64) -> Vec<bool> {
    let mut keeps = Vec::from_iter(files.iter().map(|file| file.live_bytes > 0));
    let mut live = Vec::from_iter((0..files.len()).filter(|slot| keeps[*slot]));
    // Half a file may be garbage, but only an eighth once the files take more space than is free.
    let is_tight = files.iter().map(|file| file.bytes).sum::<u64>() > free_bytes;
    let live_eighths_min = if is_tight { 7 } else { 4 };
    let is_merged = merges(files, &live, new_bytes);
    // The emptiest files free the most space for each byte copied.
    live.sort_by_key(|slot| files[*slot].live_bytes * 1_024 / files[*slot].bytes);
    let room = free_bytes.saturating_sub(new_bytes + SPILL_FREE_BYTES_MIN);
    let mut copied = 0;
    for slot in live {
        let FileUse {
            bytes,
            live_bytes,
            is_overdue,
        } = files[slot];
        let pays = is_merged[slot] || live_bytes * 8 < bytes * live_eighths_min;
        let is_wanted = pays || (is_overdue && live_bytes < bytes);
        if is_wanted && copied < COPY_BYTES_MAX && copied + live_bytes <= room {
            keeps[slot] = false;
            copied += live_bytes;
        }
    }
    keeps
}

/// A small file joins the small ones after it once they have half its size, so a payload is copied only a few times.
fn merges(files: &[FileUse], live: &[usize], new_bytes: u64) -> Vec<bool> {
    let mut is_merged = vec![false; files.len() + 1];
    let (mut next, mut run_bytes) = (files.len(), new_bytes);
    for &slot in live.iter().rev() {
        let bytes = files[slot].live_bytes;
        if bytes.max(run_bytes) < SMALL_BYTES && bytes <= 2 * run_bytes {
            (is_merged[slot], is_merged[next]) = (true, true);
        } else {
            run_bytes = 0;
        }
        (next, run_bytes) = (slot, run_bytes + bytes);
    }
    is_merged
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Takes the size and the live part of each file, and the other sizes, in MiB.
    fn kept(files: &[(u64, u64)], new: u64, free: u64, is_overdue: bool) -> String {
        let file = |(bytes, live): &(u64, u64)| FileUse {
            bytes: bytes << 20,
            live_bytes: live << 20,
            is_overdue,
        };
        let keeps = files_to_keep(
            &Vec::from_iter(files.iter().map(file)),
            new << 20,
            free << 20,
        );
        keeps
            .iter()
            .map(|keeps| if *keeps { 'K' } else { '-' })
            .collect()
    }

    #[test]
    fn compaction_tightens_as_the_disk_fills_and_never_needs_more_than_is_free() {
        let files = [(64, 64), (64, 60), (64, 40), (64, 20), (64, 0)];
        assert_eq!(kept(&files, 0, 9_000, false), "KKK--");
        assert_eq!(kept(&files, 0, 200, false), "KK---");
        assert_eq!(kept(&files, 140, 200, false), "KKK--");
        assert_eq!(kept(&files, 0, 0, false), "KKKK-");
        assert_eq!(kept(&files, 0, 9_000, true), "K----");
    }

    #[test]
    fn one_checkpoint_copies_a_limited_amount() {
        assert_eq!(kept(&[(64, 30); 11], 0, 9_000, false), "---------KK");
        assert_eq!(kept(&[(64, 63); 7], 0, 9_000, true), "-----KK");
        assert_eq!(kept(&[(4_000, 1_000), (64, 30)], 0, 9_000, false), "-K");
    }

    #[test]
    fn small_neighbours_are_merged() {
        assert_eq!(
            kept(
                &[(1, 1), (64, 0), (1, 1), (64, 64), (1, 1)],
                0,
                9_000,
                false
            ),
            "---KK"
        );
        assert_eq!(kept(&[(7, 7), (1, 1)], 1, 9_000, false), "K-");
    }
}
