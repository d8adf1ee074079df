//! The proxy's errors.

use taskstore_api::{CallError, v1};

pub type Result<T> = std::result::Result<T, Error>;

#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error(transparent)]
    Store(#[from] CallError),
    #[error("not found")]
    Missing,
    #[error("conflicting update")]
    Conflict,
    #[error("idempotency key was used by a different request")]
    KeyReused,
    #[error("unsupported schema version {0}")]
    WrongSchema(u64),
}

impl Error {
    /// Returns the HTTP status code.
    pub fn status(&self) -> u16 {
        match self {
            Error::Missing => 404,
            Error::Conflict | Error::KeyReused => 409,
            Error::Store(_) | Error::WrongSchema(_) => 503,
        }
    }
}

/// Fails with `Conflict` unless the transaction committed.
pub fn done(written: v1::WriteResponse) -> Result<()> {
    written.done.then_some(()).ok_or(Error::Conflict)
}
