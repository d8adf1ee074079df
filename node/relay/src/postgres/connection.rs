//! One lazy connection, which is replaced after any failure.

use std::path::PathBuf;
use std::time::Duration;

use tokio::time::timeout;
use tokio_postgres::types::{ToSql, Type};
use tokio_postgres::{Client, Row};
use tokio_postgres_rustls::MakeRustlsConnect;
use tokio_util::task::AbortOnDropHandle;

use super::url::{self, UrlError};
use crate::error::Error;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(30);
/// Long enough to scan the table after a restore. TCP keepalives detect a lost server sooner.
const QUERY_TIMEOUT: Duration = Duration::from_secs(300);

type Parameters<'a> = [(&'a (dyn ToSql + Sync), Type)];

pub struct Database {
    url_file: PathBuf,
    connection: Option<Connection>,
}

struct Connection {
    client: Client,
    _driver: AbortOnDropHandle<Result<(), tokio_postgres::Error>>,
}

impl Database {
    /// Checks the URL, but does not connect yet.
    pub fn new(url_file: PathBuf) -> Result<Database, UrlError> {
        url::read(&url_file)?;
        Ok(Database {
            url_file,
            connection: None,
        })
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
        let query = connection.client.query_typed(sql, parameters);
        let rows = timeout(QUERY_TIMEOUT, query).await;
        let rows = rows.map_err(|_| Error::Timeout)??;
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
        let (config, tls) = url::read(&self.url_file)?;
        let connected = timeout(CONNECT_TIMEOUT, config.connect(MakeRustlsConnect::new(tls))).await;
        let (client, driver) = connected.map_err(|_| Error::Timeout)??;
        let _driver = AbortOnDropHandle::new(tokio::spawn(driver));
        Ok(Connection { client, _driver })
    }
}
