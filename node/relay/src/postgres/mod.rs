//! The outbox table in PostgreSQL.
//!
//! Each operation is one unnamed statement and leaves no session state, so it works behind a transaction pooler.

mod connection;
mod inspect;
mod table;
mod tls;
pub mod url;

use std::time::Duration;

use tokio_postgres::types::Type;

pub use self::connection::Database;
use self::inspect::{Features, inspect};
pub use self::table::Table;
use crate::batch::{BYTES_MAX, InvalidRow, ROW_BYTES_MAX, Row};
use crate::cursor::LostRange;
use crate::error::Error;
pub use crate::error::UrlError;
use crate::relay::Outbox;

/// Matches the table's first index.
const IS_PENDING: &str = "sent_at IS NULL AND error IS NULL";
/// The same for the index by queue. The spelling differs, so that stale statistics cannot make a query use the wrong one.
const IS_QUEUED: &str = "num_nonnulls(sent_at, error) = 0";
/// `$1` and `$2` are the bounds of the lost ranges.
const IS_LOST: &str = "EXISTS (SELECT FROM unnest($1::numeric[], $2::numeric[]) AS lost (low, high)
                               WHERE revision > low AND revision < high)";
const LOST_ERROR: &str = "'LOST_IN_RESTORE'";
/// Rows deleted per statement.
const CLEANUP_ROWS_MAX: i64 = 5_000;
/// Limits the memory for a queue name. The store rejects far shorter ones.
const QUEUE_CHARS_MAX: usize = 1_024;

pub struct PostgresOutbox {
    database: Database,
    table: Table,
    /// Retention of sent rows.
    keep: Duration,
    features: Features,
}

impl PostgresOutbox {
    pub fn new(database: Database, table: Table, keep: Duration) -> PostgresOutbox {
        PostgresOutbox {
            database,
            table,
            keep,
            features: Features::default(),
        }
    }

    /// Selects the ids of the first `$1` pending rows that are not in the queues `$2`.
    fn pending_ids(&self, skips_queues: bool) -> String {
        let table = &self.table;
        if !(skips_queues && self.features.has_queue_index) {
            return format!(
                "SELECT id FROM {table} WHERE {IS_PENDING} AND queue <> ALL($2) ORDER BY seq LIMIT $1"
            );
        }
        // Jumps from queue to queue in the index, so the backlog of a skipped queue is never read.
        let first = |condition| {
            format!(
                "SELECT queue FROM {table} WHERE {IS_QUEUED} {condition} ORDER BY queue LIMIT 1"
            )
        };
        format!(
            "WITH RECURSIVE queues (name) AS (({}) UNION ALL SELECT next.queue FROM queues, LATERAL ({}) next)
             SELECT id FROM queues, LATERAL (
                 SELECT id, seq FROM {table} WHERE {IS_QUEUED} AND queue = queues.name ORDER BY seq LIMIT $1) head
             WHERE name <> ALL($2) ORDER BY seq LIMIT $1",
            first(""),
            first("AND queue > queues.name")
        )
    }
}

impl Outbox for PostgresOutbox {
    async fn inspect(&mut self) -> Result<(), Error> {
        self.features = inspect(&mut self.database, &self.table).await?;
        Ok(())
    }

    async fn pending(&mut self, limit: usize, skipped: &[&str]) -> Result<Vec<Row>, Error> {
        let ids = self.pending_ids(!skipped.is_empty());
        let row = format!(
            "SELECT id, queue, task, octet_length(task::text) AS size FROM {}",
            self.table
        );
        // Recursion stops at the size limit. A window function would first read every large value.
        let sql = format!(
            "WITH RECURSIVE ids AS (SELECT ARRAY({ids})),
             batch AS (
                 SELECT head.*, 1 AS count, head.size AS total FROM ({row} WHERE id = (TABLE ids)[1]) head
                 UNION ALL
                 SELECT tail.*, batch.count + 1, batch.total + tail.size
                 FROM batch, LATERAL ({row} WHERE id = (TABLE ids)[batch.count + 1] LIMIT 1) tail
                 WHERE batch.total < {BYTES_MAX})
             SELECT id::text, left(queue, {QUEUE_CHARS_MAX}), CASE WHEN size <= {ROW_BYTES_MAX} THEN task::text END
             FROM batch ORDER BY count"
        );
        let limit = limit as i64;
        let parameters = [(&limit as _, Type::INT8), (&skipped as _, Type::TEXT_ARRAY)];
        let rows = self.database.query(&sql, &parameters).await?;
        let row = |row: &tokio_postgres::Row| {
            Ok(Row {
                id: row.try_get(0)?,
                queue: row.try_get(1)?,
                task: row.try_get(2)?,
            })
        };
        rows.iter().map(row).collect()
    }

    async fn mark_sent(&mut self, rows: &[String], revision: u64) -> Result<(), Error> {
        // The next batch replaces the only other record of these rows, so this commit must survive a crash.
        let sql = format!(
            "WITH marked AS (
                 UPDATE {} SET sent_at = now(), revision = $2::numeric, error = NULL
                 WHERE id = ANY($1::uuid[]) AND revision IS DISTINCT FROM $2::numeric
                   AND (sent_at IS NULL OR revision < $2::numeric))
             SELECT set_config('synchronous_commit', 'on', true) WHERE current_setting('synchronous_commit') = 'off'",
            self.table
        );
        let revision = revision.to_string();
        let parameters = [(&rows as _, Type::TEXT_ARRAY), (&revision as _, Type::TEXT)];
        self.database.query(&sql, &parameters).await.map(drop)
    }

    async fn mark_invalid(&mut self, rows: &[InvalidRow]) -> Result<(), Error> {
        let sql = format!(
            "UPDATE {} AS outbox SET error = invalid.error FROM unnest($1::uuid[], $2) AS invalid (id, error)
             WHERE outbox.id = invalid.id AND sent_at IS NULL",
            self.table
        );
        let ids: Vec<&str> = rows.iter().map(|row| row.id.as_str()).collect();
        let errors: Vec<String> = rows.iter().map(|row| printable(&row.error)).collect();
        let parameters = [
            (&ids as _, Type::TEXT_ARRAY),
            (&errors as _, Type::TEXT_ARRAY),
        ];
        self.database.query(&sql, &parameters).await.map(drop)
    }

    async fn mark_lost(&mut self, lost: &[LostRange]) -> Result<u64, Error> {
        let sql = format!(
            "WITH marked AS (
                 UPDATE {} SET sent_at = NULL, error = {LOST_ERROR} WHERE sent_at IS NOT NULL AND {IS_LOST} RETURNING 1)
             SELECT count(*) FROM marked",
            self.table
        );
        let (low, high) = bounds(lost);
        let parameters = [
            (&low as _, Type::TEXT_ARRAY),
            (&high as _, Type::TEXT_ARRAY),
        ];
        self.database.count(&sql, &parameters).await
    }

    async fn clean_up(&mut self, lost: &[LostRange]) -> Result<bool, Error> {
        let table = &self.table;
        let sql = format!(
            "WITH expired AS (
                 SELECT id, {IS_LOST} AS is_lost FROM {table} WHERE sent_at < now() - make_interval(secs => $3)
                 ORDER BY sent_at LIMIT {CLEANUP_ROWS_MAX} FOR UPDATE SKIP LOCKED),
             marked AS (
                 UPDATE {table} SET sent_at = NULL, error = {LOST_ERROR}
                 WHERE id = ANY(ARRAY(SELECT id FROM expired WHERE is_lost))),
             deleted AS (
                 DELETE FROM {table} WHERE id = ANY(ARRAY(SELECT id FROM expired WHERE NOT is_lost)))
             SELECT count(*) FROM expired"
        );
        let ((low, high), seconds) = (bounds(lost), self.keep.as_secs_f64());
        let parameters = [
            (&low as _, Type::TEXT_ARRAY),
            (&high as _, Type::TEXT_ARRAY),
            (&seconds as _, Type::FLOAT8),
        ];
        Ok(self.database.count(&sql, &parameters).await? == CLEANUP_ROWS_MAX as u64)
    }
}

/// Makes the rows that were lost in a restore pending again. Returns their number.
pub async fn resend(database: &mut Database, table: &Table) -> Result<u64, Error> {
    inspect(database, table).await?;
    let sql = format!(
        "WITH cleared AS (UPDATE {table} SET error = NULL WHERE error = {LOST_ERROR} RETURNING 1)
         SELECT count(*) FROM cleared"
    );
    database.count(&sql, &[]).await
}

pub struct Backlog {
    /// The age of the first pending row, or 0.
    pub oldest_seconds: f64,
    pub failed_rows: i64,
}

pub async fn backlog(database: &mut Database, table: &Table) -> Result<Backlog, Error> {
    inspect(database, table).await?;
    let sql = format!(
        "SELECT coalesce((SELECT extract(epoch FROM now() - created_at)::float8 FROM {table}
                          WHERE {IS_PENDING} ORDER BY seq LIMIT 1), 0),
                (SELECT count(*) FROM {table} WHERE error IS NOT NULL)"
    );
    let row = &database.query(&sql, &[]).await?[0];
    Ok(Backlog {
        oldest_seconds: row.try_get(0)?,
        failed_rows: row.try_get(1)?,
    })
}

/// Revisions are sent as text, because they can exceed a `bigint`.
fn bounds(lost: &[LostRange]) -> (Vec<String>, Vec<String>) {
    let bounds = |range: &LostRange| (range.after.to_string(), range.before.to_string());
    lost.iter().map(bounds).unzip()
}

/// An error may quote the row. PostgreSQL rejects NUL, and characters that the database's encoding lacks.
fn printable(error: &str) -> String {
    let escape = |c: char| match c {
        ' '..='~' => c.to_string(),
        _ => c.escape_default().to_string(),
    };
    error.chars().map(escape).collect()
}
