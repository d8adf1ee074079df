//! Measures the member's memory limit and volume, from which the service derives its budgets.

use std::path::Path;

use member::cgroup::MemoryCgroup;
use member::config::Config;
use service::resources::Resources;
use storage::files::volume_bytes;
use storage::log_store::LogStore;

pub fn measure(config: &Config, log: &LogStore) -> impl FnMut() -> Option<Resources> + use<> {
    let memory_limit_bytes = memory_limit(config);
    // An existing log ignores the flag. If it grows later, that does not change the budget.
    let log_bytes = log
        .disk()
        .map_or(config.log_budget_bytes, |disk| disk.budget_bytes);
    let (data_dir, size_file) = (config.data_dir.clone(), config.volume_size_file.clone());
    let mut largest_bytes = 0;
    move || {
        // A volume never shrinks, but ZFS reports a smaller size as other data fills its pool. That is a full disk,
        // which must not lower the budget and evict the whole store's history.
        largest_bytes = volume_bytes(&data_dir).ok()?.max(largest_bytes);
        let granted_bytes = match &size_file {
            Some(path) => Some(read_size(path)?),
            None => None,
        };
        Some(Resources {
            memory_limit_bytes: memory_limit_bytes(),
            volume_bytes: largest_bytes,
            granted_bytes,
            log_bytes,
        })
    }
}

fn read_size(path: &Path) -> Option<u64> {
    let read = || anyhow::Ok(std::fs::read_to_string(path)?.trim().parse()?);
    let warn = |error: &_| tracing::warn!(%error, path = %path.display(), "cannot read the size of the volume");
    read().inspect_err(warn).ok()
}

/// Returns a function that reads the current limit, in bytes.
pub fn memory_limit(config: &Config) -> impl Fn() -> Option<u64> + use<> {
    let (cgroup, configured_bytes) = (MemoryCgroup::own(), config.memory_limit_bytes);
    move || {
        let limit_bytes = host::simulated_memory_limit().or(configured_bytes);
        limit_bytes
            .or_else(|| cgroup.as_ref()?.limit_bytes())
            .filter(|bytes| *bytes > 0)
    }
}
