//! The 512-byte sector, the unit that a disk writes completely or not at all.
//!
//! ```text
//! | 492 bytes of the frame | segment generation u32 | frame sequence u64 | number in frame u32 | CRC32C u32 |
//! ```
//! The checksum is seeded with the volume's salt, so a sector from another volume fails the check. A
//! sector of zeros, or of an earlier generation, was not written in this use of its segment.

use bytes::Buf;

pub const SECTOR_BYTES: usize = 512;
pub const SECTOR_DATA_BYTES: usize = 492;
const CHECKSUM_AT: usize = 508;
const ZEROS: [u8; SECTOR_BYTES] = [0; SECTOR_BYTES];

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Sector {
    Zero,
    Good {
        generation: u32,
        sequence: u64,
        number: u32,
    },
    Bad,
}

impl Sector {
    pub fn is_unwritten_in(self, current: u32) -> bool {
        match self {
            Sector::Zero => true,
            Sector::Good { generation, .. } => generation < current,
            Sector::Bad => false,
        }
    }
}

pub fn classify(sector: &[u8], salt: u32) -> Sector {
    if sector == ZEROS {
        return Sector::Zero;
    }
    if sector[CHECKSUM_AT..SECTOR_BYTES] != checksum(sector, salt) {
        return Sector::Bad;
    }
    let mut trailer = &sector[SECTOR_DATA_BYTES..];
    Sector::Good {
        generation: trailer.get_u32_le(),
        sequence: trailer.get_u64_le(),
        number: trailer.get_u32_le(),
    }
}

/// Computes the checksum stored in a sector's last four bytes.
fn checksum(sector: &[u8], salt: u32) -> [u8; 4] {
    crc32c::crc32c_append(salt, &sector[..CHECKSUM_AT]).to_le_bytes()
}

/// Returns the checksum of a whole frame. It covers only the sectors' checksums, which cover everything
/// else.
pub fn frame_checksum(sectors: &[u8]) -> u32 {
    let (sectors, _) = sectors.as_chunks::<SECTOR_BYTES>();
    sectors.iter().fold(0, |sum, sector| {
        crc32c::crc32c_append(sum, &sector[CHECKSUM_AT..])
    })
}

/// Returns the number of sectors that hold this many bytes of a frame.
pub fn sectors_for(data_bytes: usize) -> usize {
    data_bytes.div_ceil(SECTOR_DATA_BYTES)
}

/// A buffer in which a frame is laid out. Its memory is reused for the next frame.
#[derive(Default)]
pub struct FrameBuffer {
    bytes: Vec<u8>,
    data_bytes: usize,
}

impl FrameBuffer {
    /// Clears the buffer and leaves room for a header of this many bytes.
    pub fn clear(&mut self, header_bytes: usize) {
        self.bytes.clear();
        self.bytes.resize(header_bytes, 0);
        self.data_bytes = header_bytes;
    }

    pub fn put(&mut self, mut data: &[u8]) {
        while !data.is_empty() {
            let room = SECTOR_DATA_BYTES - self.data_bytes % SECTOR_DATA_BYTES;
            let (now, later) = data.split_at(room.min(data.len()));
            self.bytes.extend_from_slice(now);
            self.data_bytes += now.len();
            if now.len() == room {
                self.bytes
                    .resize(self.bytes.len() + SECTOR_BYTES - SECTOR_DATA_BYTES, 0);
            }
            data = later;
        }
    }

    /// Writes the header and the sector trailers. Returns the sectors and the frame's checksum.
    pub fn seal(
        &mut self,
        header: &[u8],
        salt: u32,
        generation: u32,
        sequence: u64,
    ) -> (&[u8], u32) {
        self.bytes[..header.len()].copy_from_slice(header);
        self.bytes
            .resize(sectors_for(self.data_bytes) * SECTOR_BYTES, 0);
        let (sectors, _) = self.bytes.as_chunks_mut::<SECTOR_BYTES>();
        for (number, sector) in sectors.iter_mut().enumerate() {
            sector[492..496].copy_from_slice(&generation.to_le_bytes());
            sector[496..504].copy_from_slice(&sequence.to_le_bytes());
            sector[504..CHECKSUM_AT].copy_from_slice(&(number as u32).to_le_bytes());
            let sum = checksum(sector, salt);
            sector[CHECKSUM_AT..].copy_from_slice(&sum);
        }
        (&self.bytes, frame_checksum(&self.bytes))
    }

    /// Returns the sealed frame, followed by zeros up to this many sectors.
    pub fn padded(&mut self, sectors: usize) -> &[u8] {
        self.bytes.resize(sectors * SECTOR_BYTES, 0);
        &self.bytes
    }
}

/// Reads a frame's bytes out of its sectors.
pub struct FrameCursor<'a> {
    sectors: &'a [u8],
    at: usize,
}

impl<'a> FrameCursor<'a> {
    pub fn new(sectors: &'a [u8], at: usize) -> FrameCursor<'a> {
        FrameCursor { sectors, at }
    }

    pub fn left(&self) -> usize {
        (self.sectors.len() / SECTOR_BYTES * SECTOR_DATA_BYTES).saturating_sub(self.at)
    }

    pub fn skip(&mut self, bytes: usize) {
        self.at += bytes;
    }

    /// Fills `into`. The caller must check `left` first.
    pub fn read(&mut self, mut into: &mut [u8]) {
        while !into.is_empty() {
            let (sector, offset) = (self.at / SECTOR_DATA_BYTES, self.at % SECTOR_DATA_BYTES);
            let bytes = into.len().min(SECTOR_DATA_BYTES - offset);
            let from = sector * SECTOR_BYTES + offset;
            let (now, later) = into.split_at_mut(bytes);
            now.copy_from_slice(&self.sectors[from..from + bytes]);
            self.at += bytes;
            into = later;
        }
    }
}
