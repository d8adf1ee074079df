//! What the state knows about a payload. Its bytes are stored elsewhere.

/// The hash by which payloads are compared.
pub fn payload_hash(payload: &[u8]) -> [u8; 16] {
    let hash = blake3::hash(payload);
    *hash
        .as_bytes()
        .first_chunk()
        .expect("a BLAKE3 hash has 32 bytes")
}

/// The facts of a task's payload. The bytes themselves are not part of the state.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PayloadFacts {
    /// The number of the task, under which the payload is kept.
    pub seq: u64,
    pub bytes: usize,
    pub hash: [u8; 16],
}
