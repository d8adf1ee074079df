//! The flag that overrides a member's memory limit.

use clap::Args;

use settings::size;

/// A smaller number is probably missing its unit.
const LIMIT_BYTES_MIN: u64 = 64 << 20;

#[derive(Debug, Clone, Args)]
pub struct MemoryLimit {
    /// Memory limit, such as 2GiB. The store's capacity follows from it; see docs/capacity.md. Defaults to the limit
    /// of the cgroup. With 0, or without a cgroup limit, 4GiB is assumed.
    #[arg(long, env = "TASKSTORE_MEMORY_LIMIT", value_name = "SIZE", value_parser = parse)]
    pub memory_limit: Option<u64>,
}

fn parse(text: &str) -> Result<u64, String> {
    match size::parse(text).map_err(|error| error.to_string())? {
        1..LIMIT_BYTES_MIN => Err(format!(
            "must be 0 or at least {}",
            size::format(LIMIT_BYTES_MIN)
        )),
        bytes => Ok(bytes),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_limit_is_zero_or_large_enough_to_run() {
        assert_eq!(parse("0"), Ok(0));
        assert_eq!(parse("64Mi"), Ok(64 << 20));
        assert_eq!(parse("512"), Err("must be 0 or at least 64MiB".into()));
    }
}
