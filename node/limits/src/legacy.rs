//! The fixed limits of a store without budgets, that is, below feature level 7.

/// Tasks per store, including finished ones. A full store rejects creates but still accepts settles.
pub const TASK_ROWS_MAX: u64 = 4_000_000;
/// Payload bytes of all tasks that are unfinished or discarded. Payloads are stored on disk.
pub const PAYLOADS_BYTES_MAX: u64 = 4 << 30;
/// Total size of the results and error texts in task rows.
pub const RESULTS_BYTES_MAX: u64 = 256 << 20;
/// Error text kept for a task awaiting retry, once half of `RESULTS_BYTES_MAX` is used. Such tasks cannot be deleted,
/// and at this size `TASK_ROWS_MAX` of them fit.
pub const ERROR_BYTES_LOW_MEMORY: usize = 32;
/// The same for a discarded task, which stays longer and whose error people read.
pub const DISCARDED_ERROR_BYTES_LOW_MEMORY: usize = 256;
/// Memory for all error histories, in addition to `RESULTS_BYTES_MAX`. Those of the oldest tasks are evicted first.
pub const ERRORS_BYTES_MAX: u64 = 64 << 20;
/// Memory for all labels, timeouts, expirations, traces and progress.
pub const ALL_DETAILS_BYTES_MAX: u64 = 256 << 20;
/// Records per store, and the total size of their keys and values.
pub const RECORDS_MAX: u64 = 2_000_000;
pub const RECORDS_BYTES_MAX: u64 = 256 << 20;
/// Memory for the results of transactions that are kept for retries.
pub const WRITES_BYTES_MAX: u64 = 256 << 20;
/// Total size of the names and definitions of schedules.
pub const SCHEDULES_BYTES_MAX: u64 = 64 << 20;
