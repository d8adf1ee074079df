//! Failures that the relay retries. None of them marks a row, and none contains the database URL.

use taskstore_api::CallError;

#[derive(Debug, thiserror::Error)]
pub enum UrlError {
    #[error("cannot read the file in --database-url-file")]
    Read(#[from] std::io::Error),
    #[error("invalid database URL: {0}")]
    Invalid(String),
    #[error("cannot use the database URL's {parameter}: {cause}")]
    Certificate {
        parameter: &'static str,
        cause: String,
    },
}

#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("store request failed")]
    Store(#[from] CallError),
    #[error("the record {key} is not an outbox cursor")]
    Cursor {
        key: String,
        source: serde_json::Error,
    },
    #[error(transparent)]
    Url(#[from] UrlError),
    #[error("database request failed")]
    Database(#[from] tokio_postgres::Error),
    #[error("database request timed out")]
    Timeout,
    #[error(
        "row-level security may hide rows of {table}: give the relay's user BYPASSRLS, or a policy with USING (true)"
    )]
    RowSecurity { table: String },
}
