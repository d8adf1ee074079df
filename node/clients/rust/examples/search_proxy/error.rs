//! Why the proxy refuses a request.

use taskstore_api::{CallError, v1};

pub type Result<T> = std::result::Result<T, Error>;

#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error(transparent)]
    Store(#[from] CallError),
    #[error("this does not exist")]
    Missing,
    #[error("somebody else was faster")]
    Conflict,
    #[error("another request had this idempotency key")]
    KeyReused,
    #[error("the tables are of version {0}")]
    WrongSchema(u64),
}

impl Error {
    /// Returns the status of the HTTP answer.
    pub fn status(&self) -> u16 {
        match self {
            Error::Missing => 404,
            Error::Conflict | Error::KeyReused => 409,
            Error::Store(_) | Error::WrongSchema(_) => 503,
        }
    }
}

/// Turns the answer to a write with conditions into an error if one was not met.
pub fn done(written: v1::WriteResponse) -> Result<()> {
    written.done.then_some(()).ok_or(Error::Conflict)
}
