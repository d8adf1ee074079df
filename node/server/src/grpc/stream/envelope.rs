//! The envelopes of calls on a stream: `CallRequest` and `CallAnswer`.
//!
//! The generated types own their fields, which costs several allocations per call. These borrow them.

use prost::encoding::{self, DecodeContext, WireType};
use taskstore_wire::frames::{HEAD_BYTES, Malformed};

/// A `CallRequest`.
#[derive(Debug, Default, PartialEq)]
pub struct Request<'a> {
    pub number: u64,
    pub method: &'a [u8],
    pub timeout_ms: u64,
    pub incarnation: u32,
    pub request: &'a [u8],
    pub token: &'a str,
}

impl<'a> Request<'a> {
    pub fn decode(mut message: &'a [u8]) -> Result<Request<'a>, Malformed> {
        let mut call = Request::default();
        while !message.is_empty() {
            let invalid = || Malformed::Undecodable("invalid CallRequest".into());
            call.merge_field(&mut message).ok_or_else(invalid)?;
        }
        Ok(call)
    }

    fn merge_field(&mut self, rest: &mut &'a [u8]) -> Option<()> {
        match encoding::decode_key(rest).ok()? {
            (1, WireType::Varint) => self.number = varint(rest)?,
            (2, WireType::LengthDelimited) => self.method = bytes(rest)?,
            (3, WireType::Varint) => self.timeout_ms = varint(rest)?,
            (4, WireType::Varint) => self.incarnation = varint(rest)? as u32,
            (5, WireType::LengthDelimited) => self.request = bytes(rest)?,
            (6, WireType::LengthDelimited) => self.token = str::from_utf8(bytes(rest)?).ok()?,
            (1..=6, _) => return None,
            (tag, wire_type) => {
                encoding::skip_field(wire_type, tag, rest, DecodeContext::default()).ok()?
            }
        }
        Some(())
    }
}

#[inline(always)]
fn varint(rest: &mut &[u8]) -> Option<u64> {
    encoding::decode_varint(rest).ok()
}

fn bytes<'a>(rest: &mut &'a [u8]) -> Option<&'a [u8]> {
    let length = varint(rest)?.try_into().ok()?;
    rest.split_off(..length)
}

/// A `CallAnswer`.
#[derive(Default)]
pub struct Response<'a> {
    pub number: u64,
    /// The encoded response of the call: the field `answer`.
    pub message: &'a [u8],
    pub error: &'a [u8],
    pub leader: &'a str,
}

impl Response<'_> {
    /// Appends the message with its gRPC frame header.
    pub fn put(&self, out: &mut Vec<u8>) {
        /// The tags, the number and the lengths.
        const OVERHEAD_BYTES: usize = 32;
        let (message, error, leader) = (self.message, self.error, self.leader.as_bytes());
        out.reserve(HEAD_BYTES + OVERHEAD_BYTES + message.len() + error.len() + leader.len());
        out.extend_from_slice(&[0; HEAD_BYTES]);
        let start = out.len();
        encoding::uint64::encode(1, &self.number, out);
        for (tag, field) in [(2, message), (3, error), (4, leader)] {
            if !field.is_empty() {
                encoding::encode_key(tag, WireType::LengthDelimited, out);
                encoding::encode_varint(field.len() as u64, out);
                out.extend_from_slice(field);
            }
        }
        let length =
            u32::try_from(out.len() - start).expect("responses are far shorter than 4 GiB");
        out[start - size_of::<u32>()..start].copy_from_slice(&length.to_be_bytes());
    }
}

#[cfg(test)]
mod tests {
    use prost::Message;
    use taskstore_wire::frames::Frames;
    use taskstore_wire::v1::{CallAnswer, CallRequest};

    use super::*;

    /// Names every field, so that a new one does not compile until it is handled here.
    fn borrowed(call: &CallRequest) -> Request<'_> {
        let CallRequest {
            number,
            method,
            timeout_ms,
            incarnation,
            request,
            token,
        } = call;
        Request {
            number: *number,
            method: method.as_bytes(),
            timeout_ms: *timeout_ms,
            incarnation: *incarnation,
            request,
            token,
        }
    }

    #[test]
    fn requests_decode_as_with_the_generated_type() {
        let call = CallRequest {
            number: u64::MAX,
            method: "/a.B/C".into(),
            timeout_ms: 300,
            incarnation: 7,
            request: vec![1; 200].into(),
            token: "tökén".into(),
        };
        // A repeated field, and an unknown one.
        let encoded = [&call.encode_to_vec()[..], b"\x08\x05\x3a\x01x"].concat();
        let truncated = (0..=encoded.len()).map(|length| encoded[..length].to_vec());
        let flipped = (0..encoded.len() * 7).map(|bit| {
            let mut changed = encoded.clone();
            changed[bit / 7] ^= 1 << (bit % 7);
            changed
        });
        for message in truncated.chain(flipped) {
            // A method that is not UTF-8 is merely unknown.
            let ours = Request::decode(&message).ok();
            let ours = ours.filter(|call| str::from_utf8(call.method).is_ok());
            let generated = CallRequest::decode(&message[..]).ok();
            assert_eq!(ours, generated.as_ref().map(borrowed), "{message:?}");
        }
    }

    #[test]
    fn responses_decode_with_the_generated_type() {
        let full = CallAnswer {
            number: u64::MAX,
            answer: vec![1; 70_000].into(),
            error: vec![2; 200].into(),
            leader: "member-1".into(),
        };
        let (expected, mut out) = ([full, CallAnswer::default()], Vec::new());
        for CallAnswer {
            number,
            answer,
            error,
            leader,
        } in &expected
        {
            Response {
                number: *number,
                message: answer,
                error,
                leader,
            }
            .put(&mut out);
        }
        let mut frames = Frames::new(1 << 20);
        frames.push(out.into());
        assert_eq!(
            [(); 2].map(|()| frames.message::<CallAnswer>().unwrap().unwrap()),
            expected
        );
        assert!(frames.is_empty());
    }
}
