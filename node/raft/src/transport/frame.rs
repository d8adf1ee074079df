//! Length-prefixed frames: u32 length (big endian, of tag and body), one tag byte, body.
//!
//! The reader and the writer buffer partial frames internally, so all their futures are cancel-safe.

use std::convert::Infallible;
use std::io;
use std::pin::pin;

use bytes::{Buf, BufMut, Bytes, BytesMut};
use postcard::ser_flavors::Flavor;
use serde::Serialize;
use serde::de::DeserializeOwned;
use taskstore_wire::quiet::Branch;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};

const PREFIX_BYTES: usize = 4;
const READ_BYTES: usize = 64 << 10;
/// The read buffer is replaced once it has less capacity left than this.
const CHUNK_LEFT_BYTES: usize = 1 << 10;

/// The frame type. New types get new numbers, and existing numbers never change. `Enumeration` provides the conversion
/// from a number.
#[derive(Debug, Clone, Copy, PartialEq, Eq, prost::Enumeration)]
#[repr(u8)]
pub enum Tag {
    Hello = 1,
    Welcome = 2,
    Reject = 3,
    Ping = 4,
    Pong = 5,
    /// From here to `Cancel`, frames are multiplexed calls. Their body starts with the call's number (u64,
    /// big endian).
    Heartbeat = 10,
    PreVote = 11,
    Vote = 12,
    TransferLeader = 13,
    Forward = 14,
    Reply = 15,
    /// The receiver did not start the call.
    NotTaken = 16,
    Cancel = 17,
    Append = 20,
    AppendReply = 21,
    /// The follower asks for immediate commit notifications for a while.
    CommitWanted = 22,
    SnapshotBegin = 30,
    SnapshotAt = 31,
    SnapshotChunk = 32,
    SnapshotEnd = 33,
    /// Keeps the connection alive while one side works.
    SnapshotBusy = 34,
    SnapshotDone = 35,
    SnapshotFailed = 36,
    /// Precedes `SnapshotBegin` if the sender can leave out payloads. The receiver responds with `DeltaWanted`.
    DeltaOffer = 37,
    DeltaWanted = 38,
    /// Replaces a `SnapshotBusy` during an install, if the receiver's disk has done some work since the last one.
    SnapshotAdvanced = 39,
}

impl Tag {
    fn parse(byte: u8) -> Result<Tag, FrameError> {
        Tag::try_from(i32::from(byte)).map_err(|_| FrameError::UnknownTag(byte))
    }

    pub fn malformed(self, reason: impl ToString) -> FrameError {
        let reason = reason.to_string();
        FrameError::Malformed { tag: self, reason }
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Frame {
    pub tag: Tag,
    pub body: Bytes,
}

impl Frame {
    pub fn decode<T: DeserializeOwned>(self) -> Result<T, FrameError> {
        decode_whole(self.tag, self.body)
    }
}

#[derive(Debug, thiserror::Error)]
pub enum FrameError {
    #[error("a frame of {bytes} bytes exceeds the limit of {bytes_max}")]
    TooLong { bytes: usize, bytes_max: usize },
    #[error("empty frame")]
    Empty,
    #[error("unknown frame type {0}")]
    UnknownTag(u8),
    #[error("the connection closed in the middle of a frame")]
    Truncated,
    #[error("malformed {tag:?} frame: {reason}")]
    Malformed { tag: Tag, reason: String },
    #[error("unexpected {0:?} frame")]
    Unexpected(Tag),
    #[error(transparent)]
    Io(#[from] io::Error),
}

pub struct FrameReader<R> {
    io: R,
    buffer: BytesMut,
    bytes_max: usize,
    /// A connection's task wakes far more often than data arrives, and an empty read of TLS is expensive.
    reading: Branch,
}

impl<R: AsyncRead + Unpin> FrameReader<R> {
    pub fn new(io: R, bytes_max: usize) -> FrameReader<R> {
        FrameReader {
            io,
            buffer: BytesMut::new(),
            bytes_max,
            reading: Branch::default(),
        }
    }

    /// Returns the socket. Bytes that were read but not yet returned as a frame are lost.
    pub fn into_inner(self) -> R {
        self.io
    }

    pub fn set_bytes_max(&mut self, bytes_max: usize) {
        self.bytes_max = bytes_max;
    }

    /// Returns the next frame, or `None` if the peer closed the connection between two frames.
    pub async fn next(&mut self) -> Result<Option<Frame>, FrameError> {
        loop {
            let missing = match self.take()? {
                Taken::Frame(frame) => return Ok(Some(frame)),
                Taken::Missing(bytes) => bytes,
            };
            // Log entries in memory remain slices of these chunks, so fill each chunk before allocating the next.
            // Otherwise every small entry would pin a whole chunk.
            if self.buffer.capacity() - self.buffer.len() < missing.max(CHUNK_LEFT_BYTES) {
                self.buffer.reserve(missing.max(READ_BYTES));
            }
            let (io, buffer) = (&mut self.io, &mut self.buffer);
            let read = self.reading.next(|cx| pin!(io.read_buf(buffer)).poll(cx));
            if read.await? == 0 {
                return match self.buffer.is_empty() {
                    true => Ok(None),
                    false => Err(FrameError::Truncated),
                };
            }
        }
    }

    /// Like `next`, but a closed connection is an error.
    pub async fn expect(&mut self) -> Result<Frame, FrameError> {
        self.next().await?.ok_or(FrameError::Truncated)
    }

    fn take(&mut self) -> Result<Taken, FrameError> {
        let Some(prefix) = self.buffer.first_chunk::<PREFIX_BYTES>() else {
            return Ok(Taken::Missing(PREFIX_BYTES - self.buffer.len()));
        };
        let bytes = u32::from_be_bytes(*prefix) as usize;
        if bytes == 0 {
            return Err(FrameError::Empty);
        }
        check_length(bytes, self.bytes_max)?;
        if let Some(tag) = self.buffer.get(PREFIX_BYTES) {
            Tag::parse(*tag)?;
        }
        let whole = PREFIX_BYTES + bytes;
        if self.buffer.len() < whole {
            return Ok(Taken::Missing(whole - self.buffer.len()));
        }
        let mut body = self.buffer.split_to(whole).freeze();
        body.advance(PREFIX_BYTES);
        let tag = Tag::parse(body.get_u8())?;
        Ok(Taken::Frame(Frame { tag, body }))
    }
}

fn check_length(bytes: usize, bytes_max: usize) -> Result<(), FrameError> {
    if bytes > bytes_max {
        return Err(FrameError::TooLong { bytes, bytes_max });
    }
    Ok(())
}

enum Taken {
    Frame(Frame),
    Missing(usize),
}

pub struct FrameWriter<W> {
    io: W,
    buffer: BytesMut,
    is_flush_due: bool,
    bytes_max: usize,
}

impl<W: AsyncWrite + Unpin> FrameWriter<W> {
    pub fn new(io: W, bytes_max: usize) -> FrameWriter<W> {
        FrameWriter {
            io,
            buffer: BytesMut::new(),
            is_flush_due: false,
            bytes_max,
        }
    }

    /// Returns the socket. Queued bytes that are not written yet are lost.
    pub fn into_inner(self) -> W {
        self.io
    }

    /// Queues one frame; `encode` appends its body.
    pub fn push_with(
        &mut self,
        tag: Tag,
        encode: impl FnOnce(&mut BytesMut) -> Result<(), FrameError>,
    ) -> Result<(), FrameError> {
        let start = self.buffer.len();
        self.buffer.put_u32(0);
        self.buffer.put_u8(tag as u8);
        let outcome = encode(&mut self.buffer).and_then(|()| {
            let bytes = self.buffer.len() - start - PREFIX_BYTES;
            check_length(bytes, self.bytes_max)?;
            let length = u32::try_from(bytes).expect("the frame size limit fits in 32 bits");
            self.buffer[start..start + PREFIX_BYTES].copy_from_slice(&length.to_be_bytes());
            Ok(())
        });
        if outcome.is_err() {
            self.buffer.truncate(start);
        }
        outcome
    }

    pub fn push(&mut self, tag: Tag, body: &impl Serialize) -> Result<(), FrameError> {
        self.push_with(tag, |buffer| encode(tag, body, buffer))
    }

    /// Queues one frame of a multiplexed call: its number, then `head` and `body`.
    pub fn push_call(
        &mut self,
        tag: Tag,
        number: u64,
        head: &[u8],
        body: &[u8],
    ) -> Result<(), FrameError> {
        self.push_with(tag, |buffer| {
            buffer.reserve(8 + head.len() + body.len());
            buffer.put_u64(number);
            buffer.put_slice(head);
            buffer.put_slice(body);
            Ok(())
        })
    }

    /// Queues one frame, and writes all that is queued.
    pub async fn send(&mut self, tag: Tag, body: &impl Serialize) -> Result<(), FrameError> {
        self.push(tag, body)?;
        Ok(self.drive().await?)
    }

    /// Returns the bytes that are queued and not yet handed to the socket.
    pub fn queued_bytes(&self) -> usize {
        self.buffer.len()
    }

    pub fn has_work(&self) -> bool {
        !self.buffer.is_empty() || self.is_flush_due
    }

    /// Writes and flushes what is queued.
    pub async fn drive(&mut self) -> io::Result<()> {
        while !self.buffer.is_empty() {
            self.is_flush_due = true;
            if self.io.write_buf(&mut self.buffer).await? == 0 {
                return Err(io::ErrorKind::WriteZero.into());
            }
        }
        if self.is_flush_due {
            self.io.flush().await?;
            self.is_flush_due = false;
        }
        Ok(())
    }
}

/// Appends `value` to `buffer`, encoded with postcard.
pub fn encode(tag: Tag, value: &impl Serialize, buffer: &mut BytesMut) -> Result<(), FrameError> {
    postcard::serialize_with_flavor(value, Append(buffer)).map_err(|error| tag.malformed(error))
}

/// `postcard::to_extend` would copy a payload byte by byte.
struct Append<'a>(&'a mut BytesMut);

impl Flavor for Append<'_> {
    type Output = ();
    type PushError = Infallible;
    type FinalizeError = Infallible;

    fn try_push(&mut self, byte: u8) -> Result<(), Infallible> {
        self.try_extend(&[byte])
    }

    fn try_extend(&mut self, bytes: &[u8]) -> Result<(), Infallible> {
        self.0.extend_from_slice(bytes);
        Ok(())
    }

    fn finalize(self) -> Result<(), Infallible> {
        Ok(())
    }
}

/// Returns `value`, encoded with postcard.
pub fn encoded(tag: Tag, value: &impl Serialize) -> Result<Bytes, FrameError> {
    let mut buffer = BytesMut::new();
    encode(tag, value, &mut buffer)?;
    Ok(buffer.freeze())
}

/// Reads one value from the front of `body` and leaves the rest.
pub fn decode<T: DeserializeOwned>(tag: Tag, body: &mut Bytes) -> Result<T, FrameError> {
    let (value, rest) = postcard::take_from_bytes(body).map_err(|e| tag.malformed(e))?;
    let taken = body.len() - rest.len();
    body.advance(taken);
    Ok(value)
}

/// Reads one value that must be all of `body`.
pub fn decode_whole<T: DeserializeOwned>(tag: Tag, mut body: Bytes) -> Result<T, FrameError> {
    let value = decode(tag, &mut body)?;
    if body.is_empty() {
        return Ok(value);
    }
    Err(tag.malformed(format!("{} trailing bytes", body.len())))
}

#[cfg(test)]
mod tests {
    use super::*;

    async fn read(bytes: &[u8]) -> Result<Option<Frame>, FrameError> {
        FrameReader::new(bytes, 64).next().await
    }

    #[tokio::test]
    async fn frames_are_read_however_their_bytes_are_split() {
        let mut wire = Vec::new();
        let mut writer = FrameWriter::new(&mut wire, 64);
        writer.push(Tag::Vote, &7u64).unwrap();
        writer.push_with(Tag::Ping, |_| Ok(())).unwrap();
        writer.drive().await.unwrap();
        assert_eq!(wire, b"\0\0\0\x02\x0c\x07\0\0\0\x01\x04");

        // The bytes arrive one at a time, and every read is cancelled once.
        let (mut far, near) = tokio::io::duplex(1);
        let mut reader = FrameReader::new(near, 64);
        let send = tokio::spawn(async move {
            far.write_all(&wire).await.unwrap();
        });
        let mut frames = Vec::new();
        while frames.len() < 2 {
            tokio::select! {
                biased;
                frame = reader.next() => frames.push(frame.unwrap().unwrap()),
                () = tokio::task::yield_now() => {}
            }
        }
        send.await.unwrap();
        assert_eq!(
            frames[0],
            Frame {
                tag: Tag::Vote,
                body: Bytes::from_static(&[7])
            }
        );
        assert_eq!(frames[1].tag, Tag::Ping);
        assert!(reader.next().await.unwrap().is_none());
    }

    #[tokio::test]
    async fn each_kind_of_malformed_frame_has_its_own_error() {
        assert!(matches!(
            read(b"\0\0\0\x02\x0c").await,
            Err(FrameError::Truncated)
        ));
        assert!(matches!(read(b"\0\0").await, Err(FrameError::Truncated)));
        assert!(matches!(read(b"\0\0\0\0").await, Err(FrameError::Empty)));
        assert!(matches!(
            read(b"\0\0\0\x41\x01").await,
            Err(FrameError::TooLong {
                bytes: 65,
                bytes_max: 64
            })
        ));
        assert!(matches!(
            read(b"\0\0\0\x02\xee").await,
            Err(FrameError::UnknownTag(0xee))
        ));
        assert!(read(b"").await.unwrap().is_none());
    }

    #[tokio::test]
    async fn retained_small_frames_share_their_memory() {
        let (mut far, near) = tokio::io::duplex(4096);
        let mut reader = FrameReader::new(near, 4096);
        let mut kept: Vec<Bytes> = Vec::new();
        for _ in 0..64 {
            let mut writer = FrameWriter::new(&mut far, 4096);
            writer.push(Tag::Append, &[7u8; 32]).unwrap();
            writer.drive().await.unwrap();
            kept.push(reader.next().await.unwrap().unwrap().body);
        }
        let addresses = kept.iter().map(|body| body.as_ptr() as usize);
        let span = addresses.clone().max().unwrap() - addresses.min().unwrap();
        assert!(
            span < READ_BYTES,
            "one chunk holds them all, not {span} bytes"
        );
    }

    #[tokio::test]
    async fn an_oversized_frame_is_dropped_without_affecting_others() {
        let mut wire = Vec::new();
        let mut writer = FrameWriter::new(&mut wire, 64);
        let giant = vec![0u8; 100];
        assert!(matches!(
            writer.push(Tag::Reply, &giant),
            Err(FrameError::TooLong { .. })
        ));
        writer.push(Tag::Reply, &1u8).unwrap();
        writer.drive().await.unwrap();
        assert_eq!(wire, [0, 0, 0, 2, Tag::Reply as u8, 1]);
    }
}
