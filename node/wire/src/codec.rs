//! Encodes and decodes Protobuf messages with small buffers and a limit on the number of fields.
//!
//! Most messages are short, and the operator keeps a stream open per cluster, so tonic's default 8 KiB buffers would
//! use a tenth of its memory. An empty list item takes two bytes on the wire but a hundred in memory, so without the
//! field limit a message of legal size could decode to a gigabyte.

use std::marker::PhantomData;

use bytes::Buf;
use prost::Message;
use prost::encoding::{DecodeContext, decode_key, skip_field};
use tonic::Status;
use tonic::codec::{BufferSettings, Codec, DecodeBuf, Decoder};
use tonic_prost::{ProstCodec, ProstDecoder};

/// Initial buffer size. Buffers grow as needed.
const BUFFER_BYTES: usize = 1 << 10;
/// Stream output is coalesced up to this size, which is tonic's default.
const YIELD_BYTES: usize = 32 << 10;
/// Limits the top-level fields of one message. The longest legitimate list has 100,000 backup names.
pub(crate) const FIELDS_MAX: usize = 1 << 17;

/// The codec of the generated gRPC stubs.
#[derive(Debug, Default)]
pub struct BoundedCodec<T, U>(PhantomData<(T, U)>);

impl<T, U> Codec for BoundedCodec<T, U>
where
    T: Message + Send + 'static,
    U: Message + Default + Send + 'static,
{
    type Encode = T;
    type Decode = U;
    type Encoder = <ProstCodec<T, U> as Codec>::Encoder;
    type Decoder = BoundedDecoder<U>;

    fn encoder(&mut self) -> Self::Encoder {
        ProstCodec::<T, U>::raw_encoder(settings())
    }

    fn decoder(&mut self) -> Self::Decoder {
        BoundedDecoder(ProstDecoder::new(settings()))
    }
}

fn settings() -> BufferSettings {
    BufferSettings::new(BUFFER_BYTES, YIELD_BYTES)
}

/// Counts a message's fields before decoding it.
#[derive(Debug)]
pub struct BoundedDecoder<U>(ProstDecoder<U>);

impl<U: Message + Default> Decoder for BoundedDecoder<U> {
    type Item = U;
    type Error = Status;

    fn decode(&mut self, message: &mut DecodeBuf<'_>) -> Result<Option<U>, Status> {
        // `DecodeBuf` holds a whole message in one contiguous chunk.
        if has_too_many_fields(message.chunk()) {
            return Err(Status::internal(format!("more than {FIELDS_MAX} fields")));
        }
        self.0.decode(message)
    }

    fn buffer_settings(&self) -> BufferSettings {
        self.0.buffer_settings()
    }
}

/// Returns whether `message` has more than `FIELDS_MAX` top-level fields. Counting stops at the first malformed
/// field, which the decoder then reports.
pub(crate) fn has_too_many_fields(mut message: &[u8]) -> bool {
    // A field takes at least two bytes.
    if message.len() <= 2 * FIELDS_MAX {
        return false;
    }
    let mut skip = || {
        let (tag, wire_type) = decode_key(&mut message).ok()?;
        skip_field(wire_type, tag, &mut message, DecodeContext::default()).ok()
    };
    (0..=FIELDS_MAX).all(|_| skip().is_some())
}
