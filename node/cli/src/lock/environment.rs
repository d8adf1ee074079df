//! The environment variables that `taskstore lock` passes to its command.

use anyhow::{Context, anyhow};
use taskstore_api::v1;

pub const NAME: &str = "TASKSTORE_LOCK";
/// The fencing token, greater than that of every earlier holder.
pub const TOKEN: &str = "TASKSTORE_LOCK_TOKEN";

/// Returns the lease of the enclosing `taskstore lock`.
pub fn lease() -> anyhow::Result<v1::Lease> {
    let of = |name| {
        let value = std::env::var(name).ok();
        value.ok_or_else(|| anyhow!("--if-locked only works under `taskstore lock`"))
    };
    Ok(v1::Lease {
        key: of(NAME)?,
        lease_token: of(TOKEN)?.parse().context(TOKEN)?,
        ..Default::default()
    })
}
