//! The protobuf wire format. The protocol uses only varints and length-delimited fields.

use prost::encoding::{WireType, decode_key, decode_varint, encode_key, encode_varint};

use crate::protocol::Field;

#[derive(Debug, Clone, Copy, PartialEq)]
pub enum Value<'a> {
    Number(u64),
    Bytes(&'a [u8]),
}

pub fn zigzag(number: i64) -> u64 {
    ((number << 1) ^ (number >> 63)) as u64
}

pub fn signed(zigzag: u64) -> i64 {
    (zigzag >> 1) as i64 ^ -((zigzag & 1) as i64)
}

fn encode(number: u32, value: Value, out: &mut Vec<u8>) {
    match value {
        Value::Number(value) => {
            encode_key(number, WireType::Varint, out);
            encode_varint(value, out);
        }
        Value::Bytes(bytes) => {
            encode_key(number, WireType::LengthDelimited, out);
            encode_varint(bytes.len() as u64, out);
            out.extend_from_slice(bytes);
        }
    }
}

/// Appends a value. A flattened lease field gets a `lease` message of its own, which decoders merge with the others.
pub fn put(field: &Field, value: Value, out: &mut Vec<u8>) {
    let Some(outer) = field.within else {
        return encode(field.number, value, out);
    };
    let mut inner = Vec::new();
    encode(field.number, value, &mut inner);
    encode(outer, Value::Bytes(&inner), out);
}

/// Returns the values of a field in order, stopping at malformed input.
pub fn values(message: &[u8], number: u32) -> impl Iterator<Item = Value<'_>> {
    fields(message).filter_map(move |(found, value)| (found == number).then_some(value))
}

pub fn has(message: &[u8], number: u32) -> bool {
    values(message, number).next().is_some()
}

/// Empty if the field is absent.
pub fn last_bytes(message: &[u8], number: u32) -> &[u8] {
    match values(message, number).last() {
        Some(Value::Bytes(bytes)) => bytes,
        _ => &[],
    }
}

/// 0 if the field is absent.
pub fn last_number(message: &[u8], number: u32) -> u64 {
    match values(message, number).last() {
        Some(Value::Number(value)) => value,
        _ => 0,
    }
}

pub fn fields(mut message: &[u8]) -> impl Iterator<Item = (u32, Value<'_>)> {
    std::iter::from_fn(move || {
        let (number, wire_type) = decode_key(&mut message).ok()?;
        let value = decode_varint(&mut message).ok()?;
        if wire_type == WireType::Varint {
            return Some((number, Value::Number(value)));
        }
        let (bytes, rest) = message.split_at_checked(value as usize)?;
        message = rest;
        (wire_type == WireType::LengthDelimited).then_some((number, Value::Bytes(bytes)))
    })
}

#[cfg(test)]
mod tests {
    use prost::Message;
    use taskstore_wire::v1;

    use super::*;

    #[test]
    fn the_encoding_matches_prost() {
        let lease = v1::Lease {
            namespace: "n".into(),
            id: "t".into(),
            lease_token: u64::MAX,
            ..Default::default()
        };
        let written = lease.encode_to_vec();
        let found: Vec<_> = fields(&written).collect();
        let expected = [
            (1, Value::Bytes(b"n")),
            (2, Value::Bytes(b"t")),
            (3, Value::Number(u64::MAX)),
        ];
        assert_eq!(found, expected);
        let mut again = Vec::new();
        for (number, value) in found {
            encode(number, value, &mut again);
        }
        assert_eq!(v1::Lease::decode(&again[..]), Ok(lease));
        assert_eq!(fields(&written[..4]).count(), 1, "the second is cut off");
    }
}
