//! Reads entries from the segment files, verifying every sector.

use std::ops::Range;

use super::disk::Disk;
use super::frame::{self, FrameCheck};
use super::index::FramePosition;
use super::queue::ReadPlan;
use super::segment::{Segments, Window};
use super::{LogError, bail_damage};
use crate::codec::entry_bytes;
use crate::types::Entry;

const READ_BYTES: usize = 128 << 10;

/// Reads the plan's spans and appends its recent entries, up to `bytes_max`.
pub fn read_plan<D: Disk>(
    segments: &Segments<D>,
    plan: ReadPlan,
    bytes_max: usize,
) -> Result<Vec<Entry>, LogError> {
    crate::step::before_read();
    let mut bytes_left = bytes_max;
    let mut entries: Vec<Entry> = Vec::new();
    for (position, range) in plan.spans {
        let end = range.end;
        read_span(segments, position, range, &mut bytes_left, &mut entries)?;
        if ends_before(&entries, end) {
            return Ok(entries);
        }
    }
    for entry in plan.recent {
        let bytes = entry_bytes(&entry);
        if bytes > bytes_left {
            break;
        }
        bytes_left -= bytes;
        entries.push(entry);
    }
    Ok(entries)
}

fn ends_before(entries: &[Entry], end: u64) -> bool {
    let last = entries.last();
    last.is_none_or(|last| last.log_id.index + 1 < end)
}

/// Appends the entries in `range` from the span that starts at `position`, until `bytes_left` is 0. An empty `into`
/// gets at least one entry.
fn read_span<D: Disk>(
    segments: &Segments<D>,
    position: FramePosition,
    range: Range<u64>,
    bytes_left: &mut usize,
    into: &mut Vec<Entry>,
) -> Result<(), LogError> {
    let mut window = Window::new(segments, position.generation, READ_BYTES);
    let (mut at, mut sequence) = (position.sector, position.sequence);
    while (*bytes_left > 0 || into.is_empty()) && ends_before(into, range.end) {
        if at >= segments.geometry().sectors() {
            bail_damage!(
                "entries {range:?} are not in segment {}",
                position.generation
            );
        }
        let count = frame::sectors_at(window.sectors(at, 1)?, segments.salt);
        let sectors = window.sectors(at, count)?;
        match frame::check(sectors, segments.salt, position.generation, sequence) {
            FrameCheck::Frame { header, .. } => {
                frame::take_entries(&header, sectors, range.clone(), bytes_left, into)
                    .map_err(LogError::damage)?
            }
            FrameCheck::Gap => bail_damage!("frame {sequence} is missing"),
            FrameCheck::Damage(reason) => return Err(LogError::damage(reason)),
        }
        at += count;
        sequence += 1;
    }
    Ok(())
}
