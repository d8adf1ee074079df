//! The limits that a member's crates share, as constants. An error caused by a limit names it. Units are in the names:
//! `_BYTES`, `_CHARS`, `_MS`.

mod budgets;
mod buffers;
pub mod legacy;
mod memory;

pub use self::budgets::{grown_log_bytes, memory_budget_bytes, storage_budget_bytes};
pub use self::buffers::BufferPlan;
pub use self::memory::{MEMORY_LIMIT_BYTES_MAX, MemoryPlan};
/// Limits of single fields, generated from the `.proto` files.
pub use taskstore_proto::v1::bounds::*;

/// The simulator shrinks buffers and files, so that snapshots, purges and spills happen within seconds.
pub const fn scaled(bytes: usize) -> usize {
    if host::IS_SIMULATED {
        bytes / 64
    } else {
        bytes
    }
}

pub const PAYLOAD_BYTES_MAX: usize = NEW_TASK_PAYLOAD_BYTES_MAX;
/// The error text kept for a failed attempt.
pub use taskstore_proto::ERROR_BYTES_MAX;
pub const TASK_ID_BYTES_MAX: usize = 128;
/// Applies to namespaces and queues. A prefix may be a whole name.
pub const NAME_CHARS_MAX: usize = LIST_QUEUES_PREFIX_BYTES_MAX;
/// Applies to record keys. A prefix may be a whole key.
pub const KEY_BYTES_MAX: usize = LIST_RECORDS_PREFIX_BYTES_MAX;
/// Conditions plus effects in one transaction, and its size. The size also limits the records in one response.
pub const WRITE_PARTS_MAX: usize = 1_000;
pub const WRITE_BYTES_MAX: usize = 3 << 20;
/// Tombstones of deleted records, their memory, and the overhead of one, excluding its key.
pub const TOMBSTONES_MAX: usize = 1_000_000;
pub const TOMBSTONES_BYTES_MAX: u64 = 64 << 20;
pub const TOMBSTONE_OVERHEAD_BYTES: u64 = 200;
/// How long a transaction's result is kept for idempotent retries, and the overhead of one, excluding its response.
pub const WRITE_RETENTION_MS: u64 = 180_000;
pub const WRITE_ROW_BYTES: u64 = 104;
/// Approximate overhead of a record in a response, excluding key, value and holder.
pub const RECORD_OVERHEAD_BYTES: usize = 128;
/// Schedules per store.
pub const SCHEDULES_MAX: usize = 100_000;
pub const SCHEDULE_PAYLOAD_BYTES_MAX: usize = 64 << 10;
/// Fits the kind, namespace and name of a Kubernetes object.
pub const SCHEDULE_PAUSED_BY_BYTES_MAX: usize = 512;
/// The shortest schedule interval.
pub const SCHEDULE_EVERY_MS_MIN: u64 = 1_000;
/// Retry delay for a scheduled task that a full store could not create.
pub const SCHEDULE_RETRY_MS: u64 = 10_000;
pub const NAMESPACES_MAX: usize = 100_000;
pub const QUOTA_PATTERNS_MAX: usize = 256;
/// Half the largest backup.
pub const STORAGE_BUDGET_BYTES_MAX: u64 = 32 << 30;
/// Namespaces with their own metrics.
pub const NAMESPACES_MEASURED_MAX: usize = 100;
/// Nesting depth of plain JSON in a request or response. Keeps a whole response below the 64 levels that some clients
/// accept.
pub const JSON_DEPTH_MAX: usize = 50;
/// Items in one batch of creates or settles, and tasks in one claim.
pub const BATCH_ITEMS_MAX: usize = CREATE_BATCH_TASKS_MAX;
/// Payload bytes of one batch of creates. One Raft entry (4 MiB) must hold the batch.
pub const BATCH_BYTES_MAX: usize = 3 << 20;
/// Size of a claim response or a page of tasks. At least one task is always returned. gRPC clients accept 4 MiB by
/// default.
pub const RESPONSE_BYTES_MAX: usize = (4 << 20) - (64 << 10);
/// Maximum overhead of a task in a response, excluding its kind, content type, error, payload and result.
pub const RESPONSE_ROW_BYTES: usize = 512;
/// The longest long poll.
pub const WAIT_MS_MAX: u64 = CLAIM_WAIT_MS_MAX;
/// Request timeout, excluding any long poll.
pub const CALL_MS_MAX: u64 = 10_000;
/// How long a member may keep serving after a shutdown signal.
pub const SHUTDOWN_DELAY_MS_MAX: u64 = 600_000;
/// A sign-in proxy sends a user's groups in the token, in its cookie and in a header, and a token may have 200 of them.
pub const REQUEST_HEADER_BYTES_MAX: usize = 64 << 10;
/// Over HTTP/2, where one byte can repeat a header. hyper allows 100 over HTTP/1.
pub const REQUEST_HEADERS_MAX: usize = 512;
/// Concurrent requests per client connection.
pub const CONNECTION_REQUESTS_MAX: u32 = 1_024;
pub const HEALTH_CONNECTIONS_MAX: usize = 64;
/// Apply fills this in, so changing it requires a new feature level.
pub const LEASE_MS_DEFAULT: u64 = 30_000;
/// With the default backoff, these attempts span 28 hours.
pub const ATTEMPTS_DEFAULT: u32 = 40;
/// The default at feature level 1.
pub const ATTEMPTS_DEFAULT_FIRST: u32 = 10;
pub const ATTEMPTS_MAX: u32 = NEW_TASK_ATTEMPTS_MAX as u32;
/// Lease expirations before a task is discarded. A task with more attempts than this gets as many leases as attempts.
pub const LEASE_EXPIRATIONS_MAX: u32 = 5;
/// How far in the future `not_before` may be: ten years.
pub const NOT_BEFORE_AHEAD_MS_MAX: u64 = RELEASE_DELAY_MS_MAX;
/// Tasks per page of a list.
pub const PAGE_SIZE_MAX: usize = LIST_PAGE_SIZE_MAX as usize;
pub const PAGE_SIZE_DEFAULT: usize = 100;
/// Retention of finished tasks: their age, and their count per queue.
pub const FINISHED_AGE_MS_MAX: u64 = 24 * 3600 * 1000;
pub const FINISHED_ROWS_MAX: u64 = QUEUE_SETTINGS_RETENTION_COUNT_MAX;
/// Retention of discarded (dead-lettered) tasks with their payloads: two weeks. Until then they can be retried.
pub const DISCARDED_AGE_MS_MAX: u64 = 14 * 24 * 3600 * 1000;
/// Retention of finished tasks once the store is nearly full, long enough for a caller that lost a response to retry
/// and find the result. An even fuller store deletes them sooner.
pub const FINISHED_AGE_MS_MIN: u64 = 60_000;
/// A create with a caller-supplied UUIDv7 older than this is rejected. The finished task with that id may have been
/// deleted by then, so a retry could run it twice.
pub const ID_AGE_MS_MAX: u64 = 24 * 3600 * 1000;
pub const QUEUES_MAX: usize = 100_000;
/// Queues with their own metrics and charts. Each has at most fifteen series.
pub const QUEUES_MEASURED_MAX: usize = 200;
/// Samples of those queues kept for charts, for the last ten minutes and the last day. They take at most 5 MiB.
pub const QUEUES_SAMPLES_MAX: usize = 40;
pub const QUEUES_DAY_SAMPLES_MAX: usize = 288;
/// Pairs of a worker and a queue that the leader remembers. They take at most 4 MiB.
pub const WORKERS_LISTED_MAX: usize = 10_000;
/// Labels and trace of one task.
pub const DETAILS_BYTES_MAX: usize = 4 << 10;
/// Memory overhead of a task with labels, a timeout, an expiration, a trace or progress.
pub const DETAILS_OVERHEAD_BYTES: u64 = 128;
/// Size of a new task's message, excluding payload, labels and carried fields. A Raft entry fits a full batch with this
/// overhead.
pub const TASK_MESSAGE_BYTES_BESIDE: usize = 900;
/// Memory overhead of a label, excluding its text.
pub const LABEL_OVERHEAD_BYTES: usize = 16;
/// Length of a task's error history, and the size of each text but the latest.
pub const ERRORS_MAX: usize = 5;
pub const EARLIER_ERROR_BYTES_MAX: usize = 1 << 10;
/// Approximate memory overhead of one error.
pub const ERROR_OVERHEAD_BYTES: u64 = 112;
/// Rows scanned per step of a record list, and per entry of a bulk action.
pub const LIST_SCAN_ROWS_MAX: usize = 20_000;
/// Rows per step of a task search. Apply waits for the step, which takes well under a millisecond.
pub const SEARCH_STEP_ROWS_MAX: usize = 2_000;
/// Distinct errors that are counted when failures are grouped, and how many of them are returned.
pub const FAILURE_GROUPS_COUNTED_MAX: usize = 2_000;
pub const FAILURE_GROUPS_MAX: usize = 100;
/// Operations whose reserved member ids are kept, and ids per reservation.
pub const RESERVATIONS_MAX: usize = 64;
pub const RESERVATION_MEMBERS_MAX: u32 = 64;
/// Items of each kind that one tick handles: expired leases, due tasks and finished rows.
pub const TICK_ITEMS_MAX: usize = 10_000;
/// The most steps that a workflow may have to be read or changed as a whole, which blocks apply.
pub const WORKFLOW_STEPS_MAX: usize = 100_000;
/// The completed cleanup steps through which a stopped step looks for the one that failed.
pub const CLEANUP_CHAIN_STEPS_MAX: usize = 64;

/// The lease time between the state hashes that members report. Versions that differ in it cannot be compared.
pub const STATE_HASH_INTERVAL_MS: u64 = 60_000;
pub const RECENT_HASHES_MAX: usize = 16;

/// Bytes of one Raft entry, and of one batch of entries sent to a follower.
pub const ENTRY_BYTES_MAX: usize = scaled(4 << 20);
pub const APPEND_BYTES_MAX: usize = scaled(1 << 20);
/// Bytes of one encoded command. Its entry also holds a header and two clock values.
pub const COMMAND_BYTES_MAX: usize = ENTRY_BYTES_MAX - 64;
pub const FRAME_BYTES_MAX: usize = 8 << 20;
/// Chunk size of a snapshot transfer.
pub const SNAPSHOT_CHUNK_BYTES: usize = scaled(1 << 20);
/// Commands batched into one Raft entry, and their size.
pub const ENTRY_COMMANDS_MAX: usize = 1_024;
pub const ENTRY_COMMAND_BYTES_MAX: usize = scaled(1 << 20);
/// Rows that the commands of one entry may reach without naming them, such as the tasks that its claims return.
pub const ENTRY_WEIGHT_MAX: usize = 100_000;
/// Entries that the leader has in flight.
pub const ENTRIES_IN_FLIGHT_MAX: usize = 3;
/// Minimum number of commands for an entry to start while others are in flight.
pub const PIPELINED_COMMANDS_MIN: usize = 8;
/// Commands queued on the leader. Further commands get RESOURCE_EXHAUSTED.
pub const PROPOSALS_WAITING_MAX: usize = 16_384;
pub const REQUEST_BYTES_MAX: usize = 8 << 20;
/// Requests that one member forwards to the leader at a time.
pub const FORWARDS_MAX: usize = 16_384;
/// Size of the first frame on a peer connection, which is read before the sender is authenticated.
pub const HELLO_BYTES_MAX: usize = 4 << 10;
/// Inbound peer connections, and concurrent handshakes.
pub const PEER_CONNECTIONS_MAX: usize = 256;
pub const PEER_HANDSHAKES_MAX: usize = 64;
/// Heartbeats, votes and leadership transfers in flight to one peer.
pub const CONTROL_CALLS_MAX: usize = 256;
/// Append requests in flight to one follower.
pub const APPENDS_IN_FLIGHT_MAX: usize = 64;

/// Idle time after which the log writes an empty frame to advance `synced_to`.
pub const LOG_QUIET_MS: u64 = 20;
/// How often the log records its last frame in the mark file under load.
pub const LOG_MARK_MS: u64 = 1_000;
/// Default disk space reserved for the log.
pub const LOG_BUDGET_BYTES: u64 = 1 << 30;
/// Size of a log segment. A small log has small segments, but each fits the largest entry.
pub const LOG_SEGMENT_MIB_MIN: u64 = 5;
pub const LOG_SEGMENT_MIB_MAX: u64 = 64;
/// Above this usage the log is nearly full, and is purged as far as possible.
pub const LOG_HIGH_WATER_PERCENT: u64 = 80;
pub const ADMIN_CONNECTIONS_MAX: usize = 64;
/// A volume with less free space is nearly full. The log's reservation and the headroom for payloads and snapshots are
/// not counted as free.
pub const FREE_BYTES_MIN: u64 = 64 << 20;
/// The smallest usable log: eight segments that each fit the largest entry.
pub const LOG_BUDGET_BYTES_MIN: u64 = scaled(64 << 20) as u64;

/// A payload file is closed once it reaches this size. Simulated stores hold very little, and should have many files.
pub const PAYLOAD_FILE_BYTES: u64 = scaled(scaled(64 << 20)) as u64;
/// How often a member reclaims payload files, and verifies a 24th of its payloads.
pub const CLEANUP_INTERVAL_MS: u64 = scaled(3_600_000) as u64;
/// How often a member erases old log entries and checkpoints. Deleted data is gone from both after two to four rounds.
pub const ERASURE_INTERVAL_MS: u64 = 4 * CLEANUP_INTERVAL_MS;
/// A cleanup erases the deleted payloads of files that have this age. A spilled file may be one erasure round older, so
/// none stays for a day.
pub const ERASE_AFTER_MS: u64 = 18 * CLEANUP_INTERVAL_MS;
/// Size of one batch of payloads that is spilled to disk.
pub const PAYLOADS_SPILL_BYTES: usize = scaled(1 << 20);
/// Payloads are not spilled while the volume has less free space.
pub const SPILL_FREE_BYTES_MIN: u64 = 32 << 20;

/// Size of a backup part, concurrent uploads, and parts read ahead.
pub const BACKUP_PART_BYTES: u64 = scaled(4 << 20) as u64;
pub const BACKUP_PARTS_IN_FLIGHT: usize = 2;
pub const BACKUP_PARTS_READ_AHEAD: usize = 1;
/// Parts of one backup. The largest state needs far fewer.
pub const BACKUP_PARTS_MAX: usize = 16_384;
pub const BACKUP_MANIFEST_BYTES_MAX: u64 = 4 << 20;
/// A backup's name is that of a Kubernetes object.
pub const BACKUP_NAME_CHARS_MAX: usize = 253;
/// A cluster id names a directory in the bucket.
pub const BACKUP_CLUSTER_ID_CHARS_MAX: usize = 63;
/// A destination's URL and its CA bundle.
pub const BACKUP_URL_CHARS_MAX: usize = 1_024;
pub const BACKUP_CA_BYTES_MAX: usize = 256 << 10;
pub const BACKUP_CREDENTIAL_BYTES_MAX: u64 = 64 << 10;
/// Size of an object that reserves an incarnation or names a successor in a bucket.
pub const BACKUP_CLAIM_BYTES_MAX: u64 = 8 << 10;
/// How long a switchover may let the primary's running tasks finish.
pub const DRAIN_MS_MAX: u64 = 3_600_000;
/// Splits of one store, and namespace patterns of one split. Together they must fit into a row and a status message.
pub const SPLITS_MAX: usize = 100;
pub const SPLIT_PATTERNS_MAX: usize = 64;
/// An encryption key's id is also a key in a Secret.
pub const BACKUP_KEY_ID_CHARS_MAX: usize = 253;
/// Names in one listing of a bucket.
pub const BACKUPS_LISTED_MAX: usize = 100_000;
/// Manifests read concurrently for a listing.
pub const BACKUP_MANIFESTS_IN_FLIGHT: usize = 4;
/// Timeout of one backup (a day), and the age at which a backup without a manifest may be deleted, since nobody can
/// still be writing it.
pub const BACKUP_MS_MAX: u64 = 24 * 3600 * 1000;
pub const BACKUP_UNFINISHED_AGE_MS_MIN: u64 = 7 * BACKUP_MS_MAX;
/// How long a restore may read from the bucket after reserving its incarnation.
pub const RESTORE_MS_MAX: u64 = BACKUP_MS_MAX;
/// Target size of the entries in a shipped log segment, and the hard limit for the whole segment. The last entry may
/// exceed the target.
pub const BACKUP_SEGMENT_BYTES: usize = scaled(4 << 20);
pub const BACKUP_SEGMENT_BYTES_MAX: usize = BACKUP_SEGMENT_BYTES + ENTRY_BYTES_MAX + (64 << 10);
pub const BACKUP_SEGMENT_HEAD_BYTES_MAX: usize = 4 << 10;
/// Segments whose positions are held in memory at a time, 16 bytes each.
pub const BACKUP_SEGMENTS_KNOWN_MAX: usize = 1 << 20;
/// Segments that are deleted in one call. Their full names are held in memory.
pub const BACKUP_SEGMENTS_DELETED_MAX: usize = 20_000;
/// Segments that a replay prefetches, and their total size. With fewer it would mostly wait for a distant bucket.
pub const BACKUP_SEGMENTS_FETCHED_MAX: usize = 64;
pub const BACKUP_SEGMENT_BYTES_FETCHED_MAX: u64 = 4 * BACKUP_SEGMENT_BYTES as u64;
/// Segments of parallel chains that a replay tries where one chain ends. Retention keeps as many before the oldest
/// backup.
pub const BACKUP_SEGMENTS_BESIDE_MAX: usize = 8;
/// Error text passed on from an object store. Some respond with a whole HTML page.
pub const BACKUP_REASON_CHARS_MAX: usize = 400;
/// Retries of one request to a bucket.
pub const BACKUP_RETRIES_MAX: usize = 8;
/// Slack, beyond twice the live count, before a replay prunes the payload locations of deleted tasks. Takes 1 MiB.
pub const REPLAY_LOCATIONS_SLACK: usize = 65_536;
/// Share of the log that creates may fill, in percent. The rest is for settles, claims and ticks.
pub const LOG_CREATES_PERCENT_MAX: u64 = 95;
/// Calls in flight on all streams of one client connection, and the size of one request. Clients enforce the same
/// limits.
pub use taskstore_proto::{STREAM_CALLS_MAX, STREAM_REQUEST_BYTES_MAX};
/// Streams of calls on one client connection. Proxies may pass on several.
pub const STREAMS_MAX: usize = 16;
/// Responses that may wait for a slow client before its stream is no longer read. Until then, it can renew leases and
/// cancel calls while it receives a large response.
pub const STREAM_BACKLOG_MAX: usize = 256;
/// Access rules per store, and entries in each of their lists.
pub const ACCESS_RULES_MAX: usize = 256;
pub const ACCESS_ENTRIES_MAX: usize = 64;
/// The name of an OIDC user, and each setting of the provider but its CAs.
pub const OIDC_NAME_BYTES_MAX: usize = 253;
pub const OIDC_EXTRA_AUDIENCES_MAX: usize = 8;
pub const OIDC_CA_BYTES_MAX: usize = 64 << 10;
/// Size of a token issuer's key set.
pub const ISSUER_KEYS_BYTES_MAX: usize = 64 << 10;
/// How long an issuer's keys stay valid after they were replaced.
pub const ISSUER_REPLACED_MS: u64 = 24 * 3600 * 1000;
/// Maximum lifetime of a ServiceAccount token, and the allowed clock skew between its issuer and a member.
pub const TOKEN_LIFE_MS_MAX: u64 = 24 * 3600 * 1000;
pub const TOKEN_CLOCKS_MS_MAX: u64 = 60_000;
/// Size of a member's cache of verified tokens.
pub const TOKENS_KNOWN_MAX: usize = 10_000;
pub const TOKEN_CHARS_MIN: usize = 32;
