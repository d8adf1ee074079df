//! How `taskstore lock` tells its command about the lock: in the environment.

use anyhow::{Context, anyhow};
use taskstore_api::v1;

/// Name of the lock.
pub const NAME: &str = "TASKSTORE_LOCK";
/// The fencing token, which is greater than that of each earlier holder.
pub const TOKEN: &str = "TASKSTORE_LOCK_TOKEN";

/// Returns the lease of the lock around this process.
pub fn lease() -> anyhow::Result<v1::Lease> {
    let of = |name| {
        let value = std::env::var(name).ok();
        value.ok_or_else(|| anyhow!("--if-locked needs a command that `taskstore lock` runs"))
    };
    Ok(v1::Lease {
        key: of(NAME)?,
        lease_token: of(TOKEN)?.parse().context(TOKEN)?,
        ..Default::default()
    })
}
