//! Opens the log, verifying every frame in use. The data after the last valid frame decides the outcome:
//!
//! - Only unwritten sectors, which hold zeros or an earlier generation of the same file: the log ends here.
//! - Those and some sectors of the next frame: that frame is torn. It was never acknowledged, so it is truncated.
//! - Anything else: the log is damaged, and Raft does not start.

use std::path::Path;
use std::sync::Arc;

use super::disk::Disk;
use super::frame::{self, FrameCheck, Header};
use super::index::{FramePosition, Index, LogRange};
use super::sector::{SECTOR_BYTES, Sector, classify};
use super::segment::{Segments, Window};
use super::{Geometry, LogError, bail_damage};
use crate::step::Step;
use crate::types::{LogId, Vote};

const READ_BYTES: usize = 1 << 20;
static ZEROS: [u8; 64 << 10] = [0; 64 << 10];

/// The position of the next frame, and the last frame before it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Head {
    pub generation: u32,
    pub sector: usize,
    /// Sequence number of the last frame; 0 before the first.
    pub sequence: u64,
    pub checksum: u32,
    /// The oldest generation still needed, as named by the last frame.
    pub oldest: u32,
    /// Whether the last frame only advanced `synced_to` and the committed id.
    pub is_carried: bool,
}

impl Head {
    /// Returns the bytes from the oldest segment in use up to the head.
    pub fn used_bytes(&self, geometry: Geometry) -> u64 {
        self.bytes_since((self.oldest, 0), geometry)
    }

    /// Returns the bytes from this generation and sector up to the head.
    pub fn bytes_since(&self, (generation, sector): (u32, usize), geometry: Geometry) -> u64 {
        let whole = u64::from(self.generation - generation) * u64::from(geometry.segment_bytes);
        (whole + (self.sector * SECTOR_BYTES) as u64).saturating_sub((sector * SECTOR_BYTES) as u64)
    }
}

/// A log whose frames were all read and checked.
pub struct Recovered<D> {
    pub segments: Arc<Segments<D>>,
    pub head: Head,
    pub range: LogRange,
    pub vote: Option<Vote>,
    pub committed: Option<LogId>,
    pub index: Index,
    pub frames: u64,
    /// Number of torn frames that were truncated: 0 or 1.
    pub torn_frames: u32,
}

/// Reads the whole log and truncates a torn frame. Then syncs the tail, because after a kill the last frames may exist
/// only in the page cache.
pub fn recover<D: Disk>(
    directory: &Path,
    geometry: Geometry,
    salt: u32,
    disk: D,
) -> Result<Recovered<D>, LogError> {
    let segments = Arc::new(Segments::open(directory, geometry, salt, disk)?);
    let newest = newest_generation(&segments)?;
    let mut scan = Scan::new(&segments);
    if let Some(newest) = newest {
        scan.oldest = oldest_generation(&segments, newest)?;
        for generation in scan.oldest..=newest {
            scan.segment(generation, generation == newest)?;
        }
    }
    scan.check_coverage()?;
    let mark = segments.read_mark()?;
    let last = scan.log.head.sequence;
    if mark > last {
        bail_damage!("frame {mark} was durable, but the log now ends at frame {last}");
    }
    scan.tail(newest)?;
    if scan.log.frames == 0 {
        scan.log.index.enter_segment(1);
    }
    segments.sync(Step::LogTailSync, scan.log.head.generation)?;
    segments.sync_directory()?;
    Ok(scan.log)
}

fn newest_generation<D: Disk>(segments: &Segments<D>) -> Result<Option<u32>, LogError> {
    let mut newest = None;
    let mut first = [0; SECTOR_BYTES];
    for slot in 0..segments.geometry().segments {
        // `read` maps a generation to its file. Slot n belongs to generation n + 1, among others.
        segments.read(slot + 1, 0, &mut first)?;
        match classify(&first, segments.salt) {
            Sector::Zero => {}
            Sector::Good {
                generation,
                number: 0,
                ..
            } if generation > 0 && segments.slot_of(generation) == slot => {
                newest = newest.max(Some(generation));
            }
            found => bail_damage!("segment {slot} begins with {found:?}"),
        }
    }
    Ok(newest)
}

/// Returns the oldest generation that the last complete frame needs. This is only where the scan starts; the scan
/// verifies it.
fn oldest_generation<D: Disk>(segments: &Segments<D>, newest: u32) -> Result<u32, LogError> {
    for generation in [newest, newest.saturating_sub(1)] {
        if generation == 0 {
            return Ok(1);
        }
        let mut window = Window::new(segments, generation, READ_BYTES);
        let (mut at, mut oldest) = (0, None);
        while at < segments.geometry().sectors() {
            let first = window.sectors(at, 1)?;
            let Sector::Good { sequence, .. } = classify(first, segments.salt) else {
                break;
            };
            let count = frame::sectors_at(first, segments.salt);
            let sectors = window.sectors(at, count)?;
            match frame::check(sectors, segments.salt, generation, sequence) {
                FrameCheck::Frame { header, .. } => oldest = Some(header.oldest),
                _ => break,
            }
            at += count;
        }
        match oldest {
            Some(oldest) if (1..=generation).contains(&oldest) => return Ok(oldest),
            Some(oldest) => bail_damage!("segment {generation} needs segment {oldest}"),
            None => {}
        }
    }
    bail_damage!("neither segment {newest} nor its predecessor holds a complete frame")
}

/// A sector that belongs in another file is a misdirected write, which may have replaced a frame.
fn is_unwritten<D: Disk>(segments: &Segments<D>, found: Sector, current: u32) -> bool {
    let files = segments.geometry().segments;
    let is_foreign =
        matches!(found, Sector::Good { generation, .. } if generation % files != current % files);
    found.is_unwritten_in(current) && !is_foreign
}

struct Scan<'a, D> {
    segments: &'a Segments<D>,
    window: Window<'a, D>,
    /// The generation at which the scan starts.
    oldest: u32,
    /// The log up to the last frame that was read.
    log: Recovered<D>,
}

impl<'a, D: Disk> Scan<'a, D> {
    fn new(segments: &'a Arc<Segments<D>>) -> Scan<'a, D> {
        let log = Recovered {
            segments: segments.clone(),
            head: Head {
                generation: 1,
                sector: 0,
                sequence: 0,
                checksum: 0,
                oldest: 1,
                is_carried: true,
            },
            range: LogRange::default(),
            vote: None,
            committed: None,
            index: Index::default(),
            frames: 0,
            torn_frames: 0,
        };
        Scan {
            segments,
            window: Window::new(segments, 1, READ_BYTES),
            oldest: 1,
            log,
        }
    }

    fn segment(&mut self, generation: u32, is_newest: bool) -> Result<(), LogError> {
        let (salt, sectors) = (self.segments.salt, self.segments.geometry().sectors());
        self.window.switch_to(generation);
        let mut at = 0;
        while at < sectors {
            let first = self.window.sectors(at, 1)?;
            // If older segments were purged, the first frame may have any sequence number.
            let sequence = match classify(first, salt) {
                Sector::Good { sequence, .. } if self.log.frames == 0 && self.oldest > 1 => {
                    sequence
                }
                _ => self.log.head.sequence + 1,
            };
            let count = frame::sectors_at(first, salt);
            match frame::check(self.window.sectors(at, count)?, salt, generation, sequence) {
                FrameCheck::Frame { header, checksum } => {
                    let position = FramePosition {
                        generation,
                        sector: at,
                        sequence,
                    };
                    self.frame(position, header, checksum, count)?;
                }
                FrameCheck::Gap => break,
                FrameCheck::Damage(reason) => bail_damage!("segment {generation}: {reason}"),
            }
            at += count;
        }
        if is_newest {
            return Ok(());
        }
        if at == 0 {
            bail_damage!("segment {generation} holds no frame");
        }
        while at < sectors {
            let found = classify(self.window.sectors(at, 1)?, salt);
            if !is_unwritten(self.segments, found, generation) {
                bail_damage!("segment {generation} holds data after its last frame");
            }
            at += 1;
        }
        Ok(())
    }

    fn frame(
        &mut self,
        position: FramePosition,
        header: Header,
        checksum: u32,
        count: usize,
    ) -> Result<(), LogError> {
        let (log, frame) = (&mut self.log, position.sequence);
        let begins = log.frames == 0;
        if begins && self.oldest > 1 {
            let first = header.synced_to.map_or(0, |id| id.index + 1);
            log.range = LogRange {
                purged: None,
                last: header.synced_to,
                first,
            };
        } else if header.previous_checksum != log.head.checksum {
            bail_damage!("frame {frame}: does not follow the previous frame");
        }
        if header.synced_to != log.range.last {
            let (follows, last) = (header.synced_to, log.range.last);
            bail_damage!("frame {frame}: follows {follows:?}, not {last:?}");
        }
        if !(log.head.oldest..=position.generation).contains(&header.oldest) {
            let oldest = header.oldest;
            bail_damage!("frame {frame}: names segment {oldest} as the oldest");
        }
        if begins || position.generation != log.head.generation {
            log.index.enter_segment(position.generation);
        }
        if let Some(to) = header.truncate {
            log.range.truncate(to);
            log.index.truncate(log.range.next());
        }
        if header.purged < log.range.purged {
            bail_damage!("frame {frame}: the purge point moved backwards");
        }
        if let Some(purged) = header.purged {
            log.range.purge(purged);
        }
        let first = log.range.next();
        let mut entries = None;
        let sectors = self.window.sectors(position.sector, count)?;
        for head in frame::heads(&header, sectors) {
            let id = head.map_err(LogError::damage)?.log_id;
            if !log.range.follows(id.index) {
                bail_damage!("frame {frame}: entry {id} leaves a gap, expected index {first}");
            }
            log.range.append(id);
            entries = Some((entries.map_or(id.index, |(first, _)| first), id.index));
        }
        if let Some((first, last)) = entries {
            log.index.add_entries(position, first, last);
        }
        log.index.purge(log.range.purged);
        let is_carried = header.is_empty() && header.vote == log.vote && !begins;
        (log.vote, log.committed) = (header.vote, header.committed);
        log.head = Head {
            generation: position.generation,
            sector: position.sector + count,
            sequence: position.sequence,
            checksum,
            oldest: header.oldest,
            is_carried,
        };
        log.frames += 1;
        Ok(())
    }

    fn check_coverage(&self) -> Result<(), LogError> {
        if self.log.head.oldest != self.oldest {
            bail_damage!(
                "the log was read from segment {}, but the last frame needs segment {}",
                self.oldest,
                self.log.head.oldest
            );
        }
        let range = self.log.range;
        let (purged, last, first) = (range.purged, range.last, range.first);
        if last != purged
            && (purged.is_some() || self.oldest > 1)
            && purged.map(|id| id.index + 1) != Some(first)
        {
            bail_damage!("purged up to {purged:?}, but the entries begin at {first}");
        }
        Ok(())
    }

    /// Checks everything after the last valid frame: the rest of its segment, and the next segment.
    fn tail(&mut self, newest: Option<u32>) -> Result<(), LogError> {
        let (generation, sector) = (self.log.head.generation, self.log.head.sector);
        let torn = match newest {
            Some(newest) if newest == generation && self.log.frames > 0 => {
                let here = self.torn(generation, sector)?;
                let files = self.segments.geometry().segments;
                let next_is_free = (generation + 1).saturating_sub(files) < self.log.head.oldest;
                let next = match next_is_free {
                    true => self.torn(generation + 1, 0)?,
                    false => None,
                };
                if here.is_some() && next.is_some() {
                    bail_damage!("the last frame is in two segments");
                }
                here.or(next)
            }
            // The newest segment starts with a torn frame. The scan found nothing after the last valid one.
            Some(newest) => self.torn(newest, 0)?,
            None => self.torn(1, 0)?,
        };
        if let Some((generation, from, count)) = torn {
            let zeros = vec![0; count * SECTOR_BYTES];
            self.segments
                .write(Step::TornCut, generation, from, &zeros)?;
            self.segments.sync(Step::TornSync, generation)?;
            self.log.torn_frames = 1;
        }
        Ok(())
    }

    /// Returns the sectors of a torn frame at `from`, if any. Any other written sector is
    /// damage, as is a next frame that does not follow the last valid one.
    fn torn(
        &mut self,
        generation: u32,
        from: usize,
    ) -> Result<Option<(u32, usize, usize)>, LogError> {
        let (salt, geometry) = (self.segments.salt, self.segments.geometry());
        let next = self.log.head.sequence + 1;
        let mut frame_sectors = usize::MAX;
        let mut count = 0;
        self.window.switch_to(generation);
        let mut at = from;
        while at < geometry.sectors() {
            // A new segment is all zeros, so compare a large chunk at once.
            let ahead = self.window.sectors(at, ZEROS.len() / SECTOR_BYTES)?;
            if ahead == &ZEROS[..ahead.len()] {
                at += ahead.len() / SECTOR_BYTES;
                continue;
            }
            let sector = &ahead[..SECTOR_BYTES];
            match classify(sector, salt) {
                found if is_unwritten(self.segments, found, generation) => {}
                Sector::Good {
                    generation: found,
                    sequence,
                    number,
                } if found == generation && sequence == next && from + number as usize == at => {
                    if number == 0 {
                        let header = Header::decode(sector).map_err(LogError::damage)?;
                        if header.previous_checksum != self.log.head.checksum {
                            bail_damage!("torn frame {next} does not follow the previous frame");
                        }
                        frame_sectors = header.sectors();
                    }
                    if number as usize >= frame_sectors {
                        bail_damage!("torn frame {next} has too many sectors");
                    }
                    count = number as usize + 1;
                }
                found => {
                    let last = next - 1;
                    bail_damage!("segment {generation}, sector {at}: {found:?} after frame {last}");
                }
            }
            at += 1;
        }
        Ok((count > 0).then_some((generation, from, count)))
    }
}
