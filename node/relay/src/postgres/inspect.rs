//! Reads what the relay must know about its table from the catalog.

use tokio_postgres::types::Type;

use super::{Database, Table};
use crate::error::Error;

/// Rows may be hidden unless, for each of `SELECT`, `UPDATE` and `DELETE`, a policy allows all and none restricts them.
const SQL: &str = "
    WITH policies AS (
        SELECT polcmd::text, polpermissive, pg_get_expr(polqual, polrelid) = 'true' AS allows_all FROM pg_policy
        WHERE polrelid = $1::regclass
          AND EXISTS (SELECT FROM unnest(polroles) AS role WHERE role = 0 OR pg_has_role(role, 'USAGE')))
    SELECT row_security_active($1::regclass) AND EXISTS (
               SELECT FROM unnest(ARRAY['r', 'w', 'd']) AS command
               WHERE NOT EXISTS (SELECT FROM policies WHERE polcmd IN ('*', command) AND polpermissive AND allows_all)
                  OR EXISTS (SELECT FROM policies WHERE polcmd IN ('*', command) AND NOT (polpermissive OR allows_all))),
           EXISTS (SELECT FROM pg_index WHERE indrelid = $1::regclass AND indexrelid = to_regclass($2) AND indisvalid)";

/// The optional parts of the schema.
#[derive(Debug, Default)]
pub struct Features {
    pub has_queue_index: bool,
}

/// Fails if row-level security may hide rows, because PostgreSQL reports no error for that.
pub async fn inspect(database: &mut Database, table: &Table) -> Result<Features, Error> {
    let (name, index) = (table.to_string(), table.queue_index());
    let parameters = [(&name as _, Type::TEXT), (&index as _, Type::TEXT)];
    let row = &database.query(SQL, &parameters).await?[0];
    if row.try_get(0)? {
        return Err(Error::RowSecurity { table: name });
    }
    let has_queue_index = row.try_get(1)?;
    Ok(Features { has_queue_index })
}
