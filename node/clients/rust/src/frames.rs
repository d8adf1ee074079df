//! The messages of `Calls`, as both ends put them on the stream: a byte that says that the message is not compressed,
//! its length in four bytes, and the message. Messages that are ready together go out together.

use bytes::{Buf, BufMut, Bytes, BytesMut};
use prost::Message;
pub use taskstore_proto::{
    STREAM_CALLS_MAX as CALLS_MAX, STREAM_REQUEST_BYTES_MAX as REQUEST_BYTES_MAX,
};

use crate::codec::{FIELDS_MAX, has_too_many_fields};

/// The path of the only method of `Calls`.
pub const PATH: &str = "/taskstore.v1.Calls/Make";

pub const HEAD_BYTES: usize = 5;

/// Why the other end cannot be understood.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Malformed {
    #[error("a message is compressed, and nobody has asked for that")]
    Compressed,
    #[error("a message has {bytes} bytes, and may have {bytes_max} at most")]
    TooLong { bytes: usize, bytes_max: usize },
    #[error("a message has more than {FIELDS_MAX} fields")]
    TooManyFields,
    #[error("a message cannot be decoded: {0}")]
    Undecodable(String),
}

/// Adds a message to those that go out next.
pub fn put(message: &impl Message, out: &mut BytesMut) {
    put_head(message.encoded_len(), out);
    message.encode_raw(out);
}

/// Adds an encoded message.
pub fn put_bytes(message: &[u8], out: &mut BytesMut) {
    put_head(message.len(), out);
    out.put_slice(message);
}

fn put_head(length: usize, out: &mut BytesMut) {
    out.reserve(HEAD_BYTES + length);
    out.put_u8(0);
    out.put_u32(u32::try_from(length).expect("messages are far shorter than 4 GiB"));
}

/// Decodes a message within the limit on its fields.
pub fn decode<M: Message + Default>(message: Bytes) -> Result<M, Malformed> {
    if has_too_many_fields(&message) {
        return Err(Malformed::TooManyFields);
    }
    M::decode(message).map_err(|error| Malformed::Undecodable(error.to_string()))
}

/// Puts messages together from the pieces in which they arrive.
#[derive(Debug)]
pub struct Frames {
    bytes_max: usize,
    /// The rest of the newest piece.
    piece: Bytes,
    /// The beginning of a message that goes on in a later piece.
    begun: BytesMut,
}

impl Frames {
    /// No message may be longer than `bytes_max`.
    pub fn new(bytes_max: usize) -> Frames {
        Frames {
            bytes_max,
            piece: Bytes::new(),
            begun: BytesMut::new(),
        }
    }

    /// Takes the next piece. All messages of the last one must have been taken.
    pub fn push(&mut self, piece: Bytes) {
        debug_assert!(self.piece.is_empty());
        self.piece = piece;
    }

    /// Returns the next message that is complete.
    pub fn message<M: Message + Default>(&mut self) -> Result<Option<M>, Malformed> {
        self.next_bytes()?.map(decode).transpose()
    }

    /// Returns the bytes of the message that has begun and is not complete.
    pub fn incomplete_bytes(&self) -> usize {
        self.begun.capacity()
    }

    /// Returns whether there is neither a message nor a part of one.
    pub fn is_empty(&self) -> bool {
        self.piece.is_empty() && self.begun.is_empty()
    }

    /// Returns whether messages of the newest piece are still to be taken.
    pub fn has_rest(&self) -> bool {
        !self.piece.is_empty()
    }

    /// Returns the next complete message, still encoded.
    pub fn next_bytes(&mut self) -> Result<Option<Bytes>, Malformed> {
        if self.is_empty() {
            return Ok(None);
        }
        if self.begun.is_empty()
            && let Some(whole) = self.whole_bytes(&self.piece)?
            && whole <= self.piece.len()
        {
            let mut message = self.piece.split_to(whole);
            message.advance(HEAD_BYTES);
            // The rest of the piece belongs to other messages. A caller that keeps a part of this one must not keep
            // those in memory, too.
            return Ok(Some(match self.piece.is_empty() {
                true => message,
                false => Bytes::copy_from_slice(&message),
            }));
        }
        if self.begun.len() < HEAD_BYTES {
            self.go_on(HEAD_BYTES);
        }
        let Some(whole) = self.whole_bytes(&self.begun)? else {
            return Ok(None);
        };
        self.go_on(whole);
        if self.begun.len() < whole {
            return Ok(None);
        }
        let mut message = std::mem::take(&mut self.begun).freeze();
        message.advance(HEAD_BYTES);
        Ok(Some(message))
    }

    /// Moves bytes from the piece to the message that has begun, until that has `whole` bytes.
    fn go_on(&mut self, whole: usize) {
        let missing = whole - self.begun.len();
        self.begun.reserve(missing);
        let more = self.piece.split_to(missing.min(self.piece.len()));
        self.begun.put_slice(&more);
    }

    /// Returns the length of a message with its head, as soon as the head is complete.
    fn whole_bytes(&self, message: &[u8]) -> Result<Option<usize>, Malformed> {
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

    fn answer(number: u64, bytes: usize) -> CallAnswer {
        CallAnswer {
            number,
            answer: vec![7; bytes].into(),
            ..CallAnswer::default()
        }
    }

    #[test]
    fn messages_arrive_whole_however_they_are_cut() {
        let sent: Vec<CallAnswer> = (0..20)
            .map(|number| answer(number, number as usize * 9))
            .collect();
        let mut out = BytesMut::new();
        sent.iter().for_each(|answer| put(answer, &mut out));
        let out = out.freeze();
        for piece_bytes in [1, 2, 5, 6, 64, 500, out.len()] {
            let mut frames = Frames::new(1 << 10);
            let mut received: Vec<CallAnswer> = Vec::new();
            for piece in out.chunks(piece_bytes) {
                frames.push(Bytes::copy_from_slice(piece));
                while let Some(answer) = frames.message().unwrap() {
                    received.push(answer);
                }
            }
            assert_eq!(received, sent, "{piece_bytes}");
            assert_eq!(frames.incomplete_bytes(), 0);
        }
    }

    #[test]
    fn what_cannot_be_a_message_is_refused_by_name() {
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
