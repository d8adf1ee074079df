//! One lazy connection, which is replaced after any failure.

use std::collections::HashMap;
use std::ops::RangeInclusive;
use std::path::PathBuf;
use std::time::Duration;

use tokio::time::timeout;
use tokio_postgres::error::SqlState;
use tokio_postgres::types::{ToSql, Type};
use tokio_postgres::{Client, Row};
use tokio_postgres_rustls::MakeRustlsConnect;
use tokio_util::task::AbortOnDropHandle;

use super::url;
use crate::error::Error;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(30);
/// The time for the server to report a statement timeout. Without a response by then, it is presumed lost.
const RESPONSE_GRACE: Duration = Duration::from_secs(1);

type Parameters<'a> = [(&'a (dyn ToSql + Sync), Type)];

pub struct Database {
    url_file: PathBuf,
    connection: Option<Connection>,
    timeouts: RangeInclusive<Duration>,
    /// The next timeout of each statement that has timed out since its last success.
    slow: HashMap<String, Duration>,
}

struct Connection {
    client: Client,
    _driver: AbortOnDropHandle<Result<(), tokio_postgres::Error>>,
}

impl Database {
    /// A statement gets the shortest timeout first, so that a lost server is noticed soon. That doubles with each
    /// timeout, so that a slow statement still finishes.
    pub fn new(url_file: PathBuf, timeouts: RangeInclusive<Duration>) -> Database {
        Database {
            url_file,
            connection: None,
            timeouts,
            slow: HashMap::new(),
        }
    }

    pub(super) async fn query(
        &mut self,
        sql: &str,
        parameters: &Parameters<'_>,
    ) -> Result<Vec<Row>, Error> {
        // Only a success keeps the connection. After a failover, the old server may still respond, but read-only.
        let connection = match self.connection.take() {
            Some(connection) if !connection.client.is_closed() => connection,
            _ => self.connect().await?,
        };
        let limit = *self.slow.get(sql).unwrap_or(self.timeouts.start());
        let rows = connection.query(sql, parameters, limit).await;
        if let Err(Error::Timeout) = rows {
            let longer = (limit * 2).min(*self.timeouts.end());
            self.slow.insert(sql.to_owned(), longer);
        }
        let rows = rows?;
        self.slow.remove(sql);
        self.connection = Some(connection);
        Ok(rows)
    }

    /// Runs a `SELECT count(*)`.
    pub(super) async fn count(
        &mut self,
        sql: &str,
        parameters: &Parameters<'_>,
    ) -> Result<u64, Error> {
        let count: i64 = self.query(sql, parameters).await?[0].try_get(0)?;
        Ok(count.unsigned_abs())
    }

    /// Rereads the URL and the certificates, so that they can be rotated.
    async fn connect(&self) -> Result<Connection, Error> {
        let (url, tls) = url::read(&self.url_file)?;
        let connect = url.config.connect(MakeRustlsConnect::new(tls));
        let connected = timeout(CONNECT_TIMEOUT, connect).await;
        let (client, driver) = connected.map_err(|_| Error::Timeout)??;
        let _driver = AbortOnDropHandle::new(tokio::spawn(driver));
        Ok(Connection { client, _driver })
    }
}

impl Connection {
    /// The server enforces the timeout, because a backend that waits for a lock does not notice that its client is gone.
    async fn query(
        &self,
        sql: &str,
        parameters: &Parameters<'_>,
        limit: Duration,
    ) -> Result<Vec<Row>, Error> {
        // On a large table, the estimates can trigger JIT compilation, which takes far longer than the statement.
        let begin = format!(
            "BEGIN; SET LOCAL statement_timeout = {0}; SET LOCAL idle_in_transaction_session_timeout = {0};
             SET LOCAL jit = off",
            limit.as_millis()
        );
        // The driver sends requests in the order of their first poll, so this takes one round trip.
        let transaction = async {
            tokio::try_join!(
                biased;
                self.client.batch_execute(&begin),
                self.client.query_typed(sql, parameters),
                self.client.batch_execute("COMMIT"),
            )
        };
        match timeout(limit + RESPONSE_GRACE, transaction).await {
            Ok(Ok(((), rows, ()))) => Ok(rows),
            Ok(Err(error)) if error.code() != Some(&SqlState::QUERY_CANCELED) => Err(error.into()),
            _ => Err(Error::Timeout),
        }
    }
}
