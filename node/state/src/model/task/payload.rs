//! Payload metadata. The payload bytes are stored outside the state.

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PayloadFacts {
    /// The task's `seq`, under which the payload is stored.
    pub seq: u64,
    pub bytes: usize,
    pub hash: [u8; 16],
}

pub fn payload_hash(payload: &[u8]) -> [u8; 16] {
    let hash: [u8; 32] = blake3::hash(payload).into();
    *hash.first_chunk().expect("a BLAKE3 hash has 32 bytes")
}
