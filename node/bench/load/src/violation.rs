//! What a check of a store can find.

/// A broken guarantee of the store.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum Violation {
    #[error("lost write: {0}")]
    LostWrite(String),
    #[error("write applied twice: {0}")]
    AppliedTwice(String),
    #[error("task {id} was settled under the lease tokens {tokens:?}")]
    SettledTwice { id: String, tokens: Vec<u64> },
    #[error("FIFO order broken: {later} was claimed before {earlier} had finished")]
    OutOfOrder { earlier: String, later: String },
    #[error("the payload or result of task {0} is corrupt")]
    Corrupt(String),
}
