//! gRPC message framing for the `Calls` stream, used by both client and server: a compression flag, a four-byte length
//! and the message. Framing by hand lets several messages share one write.

use bytes::{Buf, BufMut, Bytes, BytesMut};
use prost::Message;
pub use taskstore_proto::{
    STREAM_CALLS_MAX as CALLS_MAX, STREAM_REQUEST_BYTES_MAX as REQUEST_BYTES_MAX,
};

use crate::codec::{FIELDS_MAX, has_too_many_fields};

/// The path of the only method of `Calls`.
pub const PATH: &str = "/taskstore.v1.Calls/Make";

pub const HEAD_BYTES: usize = 5;

/// A framing or decoding error.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Malformed {
    #[error("compressed messages are not supported")]
    Compressed,
    #[error("message of {bytes} bytes exceeds the limit of {bytes_max}")]
    TooLong { bytes: usize, bytes_max: usize },
    #[error("message has more than {FIELDS_MAX} fields")]
    TooManyFields,
    #[error("message cannot be decoded: {0}")]
    Undecodable(String),
}

/// Appends a framed message.
pub fn put(message: &impl Message, out: &mut BytesMut) {
    put_header(message.encoded_len(), out);
    message.encode_raw(out);
}

/// Frames and appends an already encoded message.
pub fn put_bytes(message: &[u8], out: &mut BytesMut) {
    put_header(message.len(), out);
    out.put_slice(message);
}

fn put_header(length: usize, out: &mut BytesMut) {
    out.reserve(HEAD_BYTES + length);
    out.put_u8(0);
    out.put_u32(u32::try_from(length).expect("messages are far shorter than 4 GiB"));
}

/// Decodes a message, enforcing the limit on its number of fields.
pub fn decode<M: Message + Default>(message: Bytes) -> Result<M, Malformed> {
    if has_too_many_fields(&message) {
        return Err(Malformed::TooManyFields);
    }
    M::decode(message).map_err(|error| Malformed::Undecodable(error.to_string()))
}

/// Reassembles messages from the chunks of an HTTP/2 body.
#[derive(Debug)]
pub struct Frames {
    bytes_max: usize,
    /// The unread part of the latest chunk.
    chunk: Bytes,
    /// The start of a message that continues in a later chunk.
    partial: BytesMut,
}

impl Frames {
    /// `bytes_max` limits the size of each message.
    pub fn new(bytes_max: usize) -> Frames {
        Frames {
            bytes_max,
            chunk: Bytes::new(),
            partial: BytesMut::new(),
        }
    }

    /// Adds the next chunk. The previous one must have been consumed.
    pub fn push(&mut self, chunk: Bytes) {
        debug_assert!(self.chunk.is_empty());
        self.chunk = chunk;
    }

    /// Decodes the next complete message.
    pub fn message<M: Message + Default>(&mut self) -> Result<Option<M>, Malformed> {
        self.next_bytes()?.map(decode).transpose()
    }

    /// Returns the memory reserved for a partial message.
    pub fn incomplete_bytes(&self) -> usize {
        self.partial.capacity()
    }

    /// Returns whether nothing is buffered.
    pub fn is_empty(&self) -> bool {
        self.chunk.is_empty() && self.partial.is_empty()
    }

    /// Returns whether the latest chunk has unread bytes.
    pub fn has_rest(&self) -> bool {
        !self.chunk.is_empty()
    }

    /// Returns the next complete message, still encoded.
    pub fn next_bytes(&mut self) -> Result<Option<Bytes>, Malformed> {
        if self.is_empty() {
            return Ok(None);
        }
        if self.partial.is_empty()
            && let Some(len) = self.frame_len(&self.chunk)?
            && len <= self.chunk.len()
        {
            let mut message = self.chunk.split_to(len);
            message.advance(HEAD_BYTES);
            // Copy if other messages follow, so that a caller that retains this one doesn't pin the whole chunk.
            return Ok(Some(match self.chunk.is_empty() {
                true => message,
                false => Bytes::copy_from_slice(&message),
            }));
        }
        if self.partial.len() < HEAD_BYTES {
            self.fill_partial(HEAD_BYTES);
        }
        let Some(len) = self.frame_len(&self.partial)? else {
            return Ok(None);
        };
        self.fill_partial(len);
        if self.partial.len() < len {
            return Ok(None);
        }
        let mut message = std::mem::take(&mut self.partial).freeze();
        message.advance(HEAD_BYTES);
        Ok(Some(message))
    }

    /// Moves bytes from the chunk to the partial message, until it has `len` bytes.
    fn fill_partial(&mut self, len: usize) {
        let missing = len - self.partial.len();
        self.partial.reserve(missing);
        let more = self.chunk.split_to(missing.min(self.chunk.len()));
        self.partial.put_slice(&more);
    }

    /// Returns the length of a frame including its header, or `None` if the header is incomplete.
    fn frame_len(&self, message: &[u8]) -> Result<Option<usize>, Malformed> {
        let Some([compressed, length @ ..]) = message.first_chunk::<HEAD_BYTES>() else {
            return Ok(None);
        };
        if *compressed != 0 {
            return Err(Malformed::Compressed);
        }
        let bytes = u32::from_be_bytes(*length) as usize;
        match bytes > self.bytes_max {
            true => Err(Malformed::TooLong {
                bytes,
                bytes_max: self.bytes_max,
            }),
            false => Ok(Some(HEAD_BYTES + bytes)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::v1::CallAnswer;

    fn response(number: u64, bytes: usize) -> CallAnswer {
        CallAnswer {
            number,
            answer: vec![7; bytes].into(),
            ..CallAnswer::default()
        }
    }

    #[test]
    fn messages_are_reassembled_from_any_chunking() {
        let sent: Vec<CallAnswer> = (0..20)
            .map(|number| response(number, number as usize * 9))
            .collect();
        let mut out = BytesMut::new();
        sent.iter().for_each(|message| put(message, &mut out));
        let out = out.freeze();
        for chunk_bytes in [1, 2, 5, 6, 64, 500, out.len()] {
            let mut frames = Frames::new(1 << 10);
            let mut received: Vec<CallAnswer> = Vec::new();
            for chunk in out.chunks(chunk_bytes) {
                frames.push(Bytes::copy_from_slice(chunk));
                while let Some(message) = frames.message().unwrap() {
                    received.push(message);
                }
            }
            assert_eq!(received, sent, "{chunk_bytes}");
            assert_eq!(frames.incomplete_bytes(), 0);
        }
    }

    #[test]
    fn malformed_frames_get_specific_errors() {
        let read = |bytes: &[u8]| {
            let mut frames = Frames::new(99);
            frames.push(Bytes::copy_from_slice(bytes));
            frames.message::<CallAnswer>().unwrap_err()
        };
        assert_eq!(read(&[1, 0, 0, 0, 0]), Malformed::Compressed);
        let (bytes, bytes_max) = (100, 99);
        assert_eq!(
            read(&[0, 0, 0, 0, 100]),
            Malformed::TooLong { bytes, bytes_max }
        );
        assert!(matches!(
            read(&[0, 0, 0, 0, 1, 255]),
            Malformed::Undecodable(_)
        ));
    }
}
