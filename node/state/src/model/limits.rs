//! The store-wide limits that apply enforces. They are the same on every member; only tests use smaller ones.

use super::Level;

macro_rules! limits {
    ($($name:ident: $kind:ty = $default:expr;)*) => {
        /// Identical on every member, except for `feature_level_max`.
        #[derive(Debug, Clone, Copy, PartialEq, Eq)]
        pub struct Limits {
            $(pub $name: $kind,)*
        }

        impl Default for Limits {
            fn default() -> Limits {
                Limits { $($name: $default,)* }
            }
        }
    };
}

limits! {
    feature_level_max: Level = Level::LATEST;
    task_rows_max: u64 = limits::legacy::TASK_ROWS_MAX;
    queues_max: usize = limits::QUEUES_MAX;
    payloads_bytes_max: u64 = limits::legacy::PAYLOADS_BYTES_MAX;
    results_bytes_max: u64 = limits::legacy::RESULTS_BYTES_MAX;
    errors_bytes_max: u64 = limits::legacy::ERRORS_BYTES_MAX;
    details_bytes_max: u64 = limits::legacy::ALL_DETAILS_BYTES_MAX;
    finished_rows_max: u64 = limits::FINISHED_ROWS_MAX;
    finished_age_ms_max: u64 = limits::FINISHED_AGE_MS_MAX;
    finished_age_ms_min: u64 = limits::FINISHED_AGE_MS_MIN;
    discarded_age_ms_max: u64 = limits::DISCARDED_AGE_MS_MAX;
    tick_items_max: usize = limits::TICK_ITEMS_MAX;
    namespaces_max: usize = limits::NAMESPACES_MAX;
    records_max: u64 = limits::legacy::RECORDS_MAX;
    records_bytes_max: u64 = limits::legacy::RECORDS_BYTES_MAX;
    tombstones_max: usize = limits::TOMBSTONES_MAX;
    tombstone_bytes_max: u64 = limits::TOMBSTONES_BYTES_MAX;
    writes_bytes_max: u64 = limits::legacy::WRITES_BYTES_MAX;
    schedules_max: usize = limits::SCHEDULES_MAX;
    schedules_bytes_max: u64 = limits::legacy::SCHEDULES_BYTES_MAX;
}

impl Limits {
    /// Lifts the limits that budgets replace.
    pub(crate) fn with_budgets(self) -> Limits {
        Limits {
            task_rows_max: u64::MAX,
            payloads_bytes_max: u64::MAX,
            results_bytes_max: u64::MAX,
            errors_bytes_max: u64::MAX,
            details_bytes_max: u64::MAX,
            records_max: u64::MAX,
            records_bytes_max: u64::MAX,
            writes_bytes_max: u64::MAX,
            schedules_bytes_max: u64::MAX,
            ..self
        }
    }
}
