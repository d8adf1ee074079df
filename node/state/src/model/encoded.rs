//! A protobuf message embedded in a row or command. Fields that were added to the protocol later decode as absent.

use bytes::Bytes;
use prost::Message;
use serde::{Deserialize, Deserializer, Serialize, Serializer, de};

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(bound = "M: Message + Default")]
pub struct Encoded<M>(#[serde(with = "self")] pub M);

pub fn serialize<S: Serializer>(message: &impl Message, to: S) -> Result<S::Ok, S::Error> {
    to.serialize_bytes(&message.encode_to_vec())
}

pub fn deserialize<'de, M: Message + Default, D: Deserializer<'de>>(
    from: D,
) -> Result<M, D::Error> {
    M::decode(Bytes::deserialize(from)?).map_err(de::Error::custom)
}
