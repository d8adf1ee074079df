//! All limits of a member. An error that is caused by a limit names it.

/// The bounds of single fields stand in the `.proto` files.
pub use taskstore_api::v1::bounds::*;

/// Largest payload of one task, in bytes.
pub const PAYLOAD_BYTES_MAX: usize = NEW_TASK_PAYLOAD_BYTES_MAX;
/// Longest error text kept for a failed attempt, in bytes.
pub use taskstore_api::ERROR_BYTES_MAX;
/// Longest task id, in bytes.
pub const TASK_ID_BYTES_MAX: usize = 128;
/// Longest namespace or queue, in characters. A prefix may be a whole name.
pub const NAME_CHARS_MAX: usize = LIST_QUEUES_PREFIX_BYTES_MAX;
/// Longest key of a record, in bytes. A prefix may be a whole key.
pub const KEY_BYTES_MAX: usize = LIST_RECORDS_PREFIX_BYTES_MAX;
/// Conditions and effects of one write, taken together, and its bytes. The records that an answer carries are
/// bound by the same.
pub const WRITE_PARTS_MAX: usize = 1_000;
pub const WRITE_BYTES_MAX: usize = 3 << 20;
/// Records of one store, and the bytes of their keys and values.
pub const RECORDS_MAX: u64 = 2_000_000;
pub const RECORDS_BYTES_MAX: u64 = 256 << 20;
/// Marks of removed records, and the memory that they take. `MARK_BYTES_BESIDE` is the size of one without its key.
pub const MARKS_MAX: usize = 1_000_000;
pub const MARKS_BYTES_MAX: u64 = 64 << 20;
pub const MARK_BYTES_BESIDE: u64 = 200;
/// How long a write is remembered, in milliseconds, and the memory that remembered writes take. `WRITE_ROW_BYTES` is
/// the size of one without its answer.
pub const WRITE_REMEMBERED_MS: u64 = 180_000;
pub const WRITES_BYTES_MAX: u64 = 256 << 20;
pub const WRITE_ROW_BYTES: u64 = 104;
/// Size of a record in an answer, in bytes, without key, value and holder, about.
pub const RECORD_BYTES_BESIDE: usize = 128;
/// Schedules of one store, and the bytes of their names and definitions.
pub const SCHEDULES_MAX: usize = 100_000;
pub const SCHEDULES_BYTES_MAX: u64 = 64 << 20;
/// Largest payload that a schedule gives to its tasks, in bytes.
pub const SCHEDULE_PAYLOAD_BYTES_MAX: usize = 64 << 10;
/// Shortest time between two ticks of a schedule, in milliseconds.
pub const SCHEDULE_EVERY_MS_MIN: u64 = 1_000;
/// Time after which a full store tries again to create the task of a tick, in milliseconds.
pub const SCHEDULE_RETRY_MS: u64 = 10_000;
/// Namespaces of one store.
pub const NAMESPACES_MAX: usize = 100_000;
/// How deep plain JSON may be nested in a request or an answer. A whole answer stays below the 64 levels that
/// some clients read.
pub const JSON_DEPTH_MAX: usize = 50;
/// Items in one batch of creates or settles, and tasks in one claim.
pub const BATCH_ITEMS_MAX: usize = CREATE_BATCH_TASKS_MAX;
/// Payload bytes of one batch of creates. One Raft entry (4 MiB) must hold the batch.
pub const BATCH_BYTES_MAX: usize = 3 << 20;
/// Bytes of one answer with tasks, for a claim or a page. One task is always returned, whatever its size.
/// gRPC clients accept 4 MiB by default.
pub const ANSWER_BYTES_MAX: usize = (4 << 20) - (64 << 10);
/// Largest size of a task in an answer, in bytes, without its kind, content type, error, payload and result.
pub const ANSWER_ROW_BYTES: usize = 512;
/// Longest wait of a request, in milliseconds.
pub const WAIT_MS_MAX: u64 = CLAIM_WAIT_MS_MAX;
/// Longest duration of a call, in milliseconds, not counting its wait.
pub const CALL_MS_MAX: u64 = 10_000;
/// Longest time that a member goes on serving after the order to stop, in milliseconds.
pub const SHUTDOWN_DELAY_MS_MAX: u64 = 600_000;
/// Bytes of the headers of one client request.
pub const REQUEST_HEADER_BYTES_MAX: usize = 16 << 10;
/// Concurrent requests of one client connection.
pub const CONNECTION_REQUESTS_MAX: u32 = 1_024;
/// Connections of the health port.
pub const HEALTH_CONNECTIONS_MAX: usize = 64;
/// Lease of a task that names none, in milliseconds. Apply fills it in, so another value takes a new feature level.
pub const LEASE_MS_DEFAULT: u64 = 30_000;
/// Attempts of a task that names none: with the usual back-off they last 28 hours.
pub const ATTEMPTS_DEFAULT: u32 = 40;
/// Attempts of such a task at feature level 1.
pub const ATTEMPTS_DEFAULT_FIRST: u32 = 10;
/// The most attempts that a task may name.
pub const ATTEMPTS_MAX: u32 = NEW_TASK_ATTEMPTS_MAX as u32;
/// Leases that may run out before a task is discarded. A task with more attempts has as many leases.
pub const ABANDONMENTS_MAX: u32 = 5;
/// Farthest `not_before`, in milliseconds from now (ten years).
pub const NOT_BEFORE_AHEAD_MS_MAX: u64 = RELEASE_DELAY_MS_MAX;
/// Tasks in one page of a list, and the page size of a list that names none.
pub const PAGE_SIZE_MAX: usize = LIST_PAGE_SIZE_MAX as usize;
pub const PAGE_SIZE_DEFAULT: usize = 100;
/// Age at which a finished row may be deleted, in milliseconds, and the finished rows that a queue keeps at
/// most.
pub const FINISHED_AGE_MS_MAX: u64 = 24 * 3600 * 1000;
pub const FINISHED_ROWS_MAX: u64 = QUEUE_RULES_KEEP_TASKS_MAX;
/// Age at which a discarded task is deleted with its payload, in milliseconds (two weeks). Until then it can be
/// run again.
pub const DISCARDED_AGE_MS_MAX: u64 = 14 * 24 * 3600 * 1000;
/// Age at which a finished row may be deleted once the store is nearly full, in milliseconds. A caller that
/// got no answer asks again and must still find the result. An even fuller store deletes rows sooner.
pub const FINISHED_AGE_MS_MIN: u64 = 60_000;
/// Age at which a create with a caller's UUIDv7 is refused, in milliseconds. The finished row of that id may
/// be deleted by then, so a retry could run the task twice.
pub const ID_AGE_MS_MAX: u64 = 24 * 3600 * 1000;
/// Queues of one store, all namespaces together.
pub const QUEUES_MAX: usize = 100_000;
/// Queues that have metrics and charts of their own. Each has eleven series.
pub const QUEUES_MEASURED_MAX: usize = 200;
/// Samples of these queues that a member keeps for charts. They cover ten minutes, and take 2 MiB at most.
pub const QUEUES_SAMPLES_MAX: usize = 40;
/// Rows of tasks, finished ones included. A full store refuses creates and still accepts settles.
pub const TASK_ROWS_MAX: u64 = 4_000_000;
/// Payload bytes of all tasks that are unfinished or discarded. Payloads are stored on disk.
pub const PAYLOADS_BYTES_MAX: u64 = 4 << 30;
/// Bytes of results and error texts kept in the rows of tasks.
pub const RESULTS_BYTES_MAX: u64 = 256 << 20;
/// Bytes of error text that a task keeps while it waits for a retry, once half of `RESULTS_BYTES_MAX` is
/// used. Such tasks cannot be deleted, and with this size `TASK_ROWS_MAX` of them fit.
pub const ERROR_BYTES_CROWDED: usize = 32;
/// Bytes of error text that a discarded task keeps then. Such a task stays for long, and people read why.
pub const ERROR_BYTES_DISCARDED_CROWDED: usize = 256;
/// Bytes of the labels and the trace of one task.
pub const DETAILS_BYTES_MAX: usize = 4 << 10;
/// The memory of all labels, limits of time, traces and progress in a store, and that of one task without its texts.
pub const ALL_DETAILS_BYTES_MAX: u64 = 256 << 20;
pub const DETAILS_BYTES_BESIDE: u64 = 128;
/// Bytes of the message of a new task beside payload, labels and carried fields. An entry holds a full batch with them.
pub const TASK_MESSAGE_BYTES_BESIDE: usize = 900;
/// The memory of a label without its text.
pub const LABEL_BYTES_BESIDE: usize = 16;
/// Errors of one task that are kept with their times, and bytes of the text of each but the current one.
pub const ERRORS_MAX: usize = 5;
pub const EARLIER_ERROR_BYTES_MAX: usize = 1 << 10;
/// The memory that these times and earlier texts take in a store, beside `RESULTS_BYTES_MAX`. Those of the oldest
/// tasks give way to new ones. `ERROR_BYTES_BESIDE` is about the size of one error without its text.
pub const ERRORS_BYTES_MAX: u64 = 64 << 20;
pub const ERROR_BYTES_BESIDE: u64 = 112;
/// Rows one page of a list may look at; a page that finds few matches ends early with a token.
pub const LIST_SCAN_ROWS_MAX: usize = 20_000;
/// Operations whose reserved member ids are remembered, and ids in one reservation.
pub const RESERVATIONS_MAX: usize = 64;
pub const RESERVATION_MEMBERS_MAX: u32 = 64;
/// Items of each kind that one tick handles: expired leases, due tasks and finished rows.
pub const TICK_ITEMS_MAX: usize = 10_000;

/// Bytes of one Raft entry, and of one batch of entries sent to a follower.
pub const ENTRY_BYTES_MAX: usize = 4 << 20;
pub const APPEND_BYTES_MAX: usize = 1 << 20;
/// Bytes of one encoded command. Its entry also holds a header and two clock values.
pub const COMMAND_BYTES_MAX: usize = ENTRY_BYTES_MAX - 64;
/// Bytes of one frame between members.
pub const FRAME_BYTES_MAX: usize = 8 << 20;
/// Bytes of one chunk of a snapshot on its way to a follower.
pub const SNAPSHOT_CHUNK_BYTES: usize = 1 << 20;
/// Commands gathered into one Raft entry, and their bytes.
pub const ENTRY_COMMANDS_MAX: usize = 1_024;
pub const ENTRY_COMMAND_BYTES_MAX: usize = 1 << 20;
/// Entries that the leader has under way at a time.
pub const ENTRIES_IN_FLIGHT_MAX: usize = 3;
/// Fewest commands of an entry that starts beside others.
pub const COMMANDS_BESIDE_MIN: usize = 8;
/// Commands that wait on the leader for an entry, and their bytes. Further commands are answered
/// RESOURCE_EXHAUSTED.
pub const PROPOSALS_WAITING_MAX: usize = 16_384;
pub const PROPOSALS_WAITING_BYTES_MAX: usize = 64 << 20;
/// Claims parked on the leader, and as many other requests that wait on one member.
pub const WAITERS_MAX: usize = 16_384;
/// Bytes of the writes that wait on the leader.
pub const WAITERS_BYTES_MAX: usize = 64 << 20;
/// Bytes of one client request's body.
pub const REQUEST_BYTES_MAX: usize = 8 << 20;
/// Bytes of the bodies of all client requests that one member has not answered yet.
pub const REQUESTS_BYTES_MAX: usize = 256 << 20;
/// Payload bytes read from disk for answers in preparation. Several of the largest answers fit.
pub const PAYLOADS_READ_BYTES_MAX: usize = 64 << 20;
/// Bytes of answers that one client connection, and all of them together, have not read yet. Several of the
/// largest answers fit.
pub const UNREAD_CONNECTION_BYTES_MAX: usize = 64 << 20;
pub const UNREAD_BYTES_MAX: usize = 256 << 20;
/// Client connections of one member.
pub const CONNECTIONS_MAX: usize = 4_096;
/// Connections up to which a member tells its clients who leads. They then connect there, too, and the leader has to
/// have room for the clients of seven members.
pub const CONNECTIONS_PASSED_ON_MAX: usize = CONNECTIONS_MAX / 8;
/// Requests that one member forwards to the leader at a time.
pub const FORWARDS_MAX: usize = 16_384;
/// Bytes of the first frame of a connection between members. It is read before its sender is known.
pub const HELLO_BYTES_MAX: usize = 4 << 10;
/// Connections that one member accepts from other members, and handshakes that it runs at a time.
pub const PEER_CONNECTIONS_MAX: usize = 256;
pub const PEER_HANDSHAKES_MAX: usize = 64;
/// Heartbeats, votes and leadership transfers in flight to one peer.
pub const CONTROL_CALLS_MAX: usize = 256;
/// Append requests in flight to one follower.
pub const APPENDS_IN_FLIGHT_MAX: usize = 64;

/// Bytes of recent log entries kept in memory. Entries that wait for their flush may take as much again.
pub const LOG_RING_BYTES_MAX: usize = 64 << 20;
/// Idle time after which the log writes an empty frame to record `synced_to`, in milliseconds.
pub const LOG_QUIET_MS: u64 = 20;
/// How often the log notes its last frame in a separate file under load, in milliseconds.
pub const LOG_MARK_MS: u64 = 1_000;
/// Disk space reserved for the log by default, in bytes.
pub const LOG_BUDGET_BYTES: u64 = 1 << 30;
/// Size of a log segment, in MiB. A small log budget has small segments, and each segment holds the largest
/// entry.
pub const LOG_SEGMENT_MIB_MIN: u64 = 5;
pub const LOG_SEGMENT_MIB_MAX: u64 = 64;
/// Used share of the log's budget, in percent, at which the log is nearly full. It then keeps no more than it must.
pub const LOG_HIGH_WATER_PERCENT: u64 = 80;
/// Connections of the admin port.
pub const ADMIN_CONNECTIONS_MAX: usize = 64;
/// Free bytes of the volume below which a member is nearly full. Space that is reserved for the log, and room
/// for payloads and snapshots to grow, do not count as free.
pub const FREE_BYTES_MIN: u64 = 64 << 20;
/// Smallest log that works, in bytes: eight segments that each hold the largest entry.
pub const LOG_BUDGET_BYTES_MIN: u64 = 64 << 20;

/// Payload bytes in memory at which the oldest payloads leave it, and how many of them leave at a time.
pub const PAYLOADS_FRESH_BYTES_MAX: usize = 32 << 20;
pub const PAYLOADS_SPILL_BYTES: usize = 1 << 20;
/// Payload bytes in memory at which apply waits, while the disk is too full to take them.
pub const PAYLOADS_MEMORY_BYTES_MAX: usize = 256 << 20;
/// Size of the cache that sled is given for payloads, in bytes. sled may exceed it.
pub const SPILL_CACHE_BYTES: u64 = 16 << 20;
/// Free bytes of the volume below which payloads stay in memory.
pub const SPILL_FREE_BYTES_MIN: u64 = 32 << 20;

/// Bytes of one part of a backup, parts uploaded at a time, and parts read ahead of the one in use.
pub const BACKUP_PART_BYTES: u64 = 4 << 20;
pub const BACKUP_PARTS_IN_FLIGHT: usize = 2;
pub const BACKUP_PARTS_READ_AHEAD: usize = 1;
/// Parts of one backup. The largest state needs far fewer.
pub const BACKUP_PARTS_MAX: usize = 16_384;
/// Bytes of one manifest.
pub const BACKUP_MANIFEST_BYTES_MAX: u64 = 4 << 20;
/// Longest name of a backup, in characters: the name of a Kubernetes object.
pub const BACKUP_NAME_CHARS_MAX: usize = 253;
/// Longest cluster id that names a folder of a bucket, in characters.
pub const BACKUP_CLUSTER_ID_CHARS_MAX: usize = 63;
/// Longest URL of a destination, in characters, and bytes of its CA certificates.
pub const BACKUP_URL_CHARS_MAX: usize = 1_024;
pub const BACKUP_CA_BYTES_MAX: usize = 256 << 10;
/// Bytes of one file of credentials.
pub const BACKUP_CREDENTIAL_BYTES_MAX: u64 = 64 << 10;
/// Bytes of the object that claims an incarnation in a bucket.
pub const BACKUP_CLAIM_BYTES_MAX: u64 = 4 << 10;
/// Longest id of an encryption key for backups, in characters. The id is also a key in a Secret.
pub const BACKUP_KEY_ID_CHARS_MAX: usize = 253;
/// Names that one listing of a bucket may return.
pub const BACKUPS_LISTED_MAX: usize = 100_000;
/// Manifests of a listing that are read at a time.
pub const BACKUP_MANIFESTS_IN_FLIGHT: usize = 4;
/// Longest duration of one backup, in milliseconds (a day), and the age at which files of a backup without a
/// manifest may be deleted. Nobody can still be writing them at that age.
pub const BACKUP_MS_MAX: u64 = 24 * 3600 * 1000;
pub const BACKUP_UNFINISHED_AGE_MS_MIN: u64 = 7 * BACKUP_MS_MAX;
/// How long a restore may read from the bucket after it has claimed its incarnation, in milliseconds.
pub const RESTORE_MS_MAX: u64 = BACKUP_MS_MAX;
/// Bytes of entries in one segment of a shipped log, and bytes of the whole segment. The last entry may
/// exceed the first limit.
pub const BACKUP_SEGMENT_BYTES: usize = 4 << 20;
pub const BACKUP_SEGMENT_BYTES_MAX: usize = BACKUP_SEGMENT_BYTES + ENTRY_BYTES_MAX + (64 << 10);
/// Bytes of the header of one segment.
pub const BACKUP_SEGMENT_HEAD_BYTES_MAX: usize = 4 << 10;
/// Segments whose positions are held in memory at a time, 8 bytes each.
pub const BACKUP_SEGMENTS_KNOWN_MAX: usize = 1 << 20;
/// Segments that are deleted in one call. Their full names are held in memory.
pub const BACKUP_SEGMENTS_DELETED_MAX: usize = 20_000;
/// Segments that a replay fetches at a time. With fewer it would mostly wait for a distant bucket.
pub const BACKUP_SEGMENTS_FETCHED_MAX: usize = 4;
/// Segments of other chains that a replay tries where one chain ends. Retention keeps as many before the
/// oldest backup.
pub const BACKUP_SEGMENTS_BESIDE_MAX: usize = 8;
/// Longest error text that is passed on from an object store, in characters. Some stores answer with an HTML
/// page.
pub const BACKUP_REASON_CHARS_MAX: usize = 400;
/// Retries of one request to a bucket.
pub const BACKUP_RETRIES_MAX: usize = 8;
/// Payload positions that a replay notes, beyond twice the number in use, before it drops those of deleted
/// tasks. They take 1 MiB.
pub const REPLAY_PLACES_MORE: usize = 65_536;
/// Share of the log that creates may fill, in percent. The rest is for settles, claims and ticks.
pub const LOG_CREATES_PERCENT_MAX: u64 = 95;
/// Calls without an answer on all streams of one client connection, and bytes of one of their requests. Both ends
/// know these bounds.
pub use taskstore_api::frames::{
    CALLS_MAX as STREAM_CALLS_MAX, REQUEST_BYTES_MAX as STREAM_REQUEST_BYTES_MAX,
};
/// Streams of calls on one client connection. Proxies may pass on several.
pub const STREAMS_MAX: usize = 16;
/// Places for answers on one stream, beyond those of the running calls. They are for refusals.
pub const STREAM_REFUSALS_MAX: usize = 64;
/// Rules of who may do what, and entries in each of their lists.
pub const ACCESS_RULES_MAX: usize = 256;
pub const ACCESS_ENTRIES_MAX: usize = 64;
/// Bytes of the keys of an issuer of tokens.
pub const ISSUER_KEYS_BYTES_MAX: usize = 64 << 10;
/// How long an issuer and its keys count after they were replaced, in milliseconds.
pub const ISSUER_REPLACED_MS: u64 = 24 * 3600 * 1000;
/// Longest life of a ServiceAccount token, and how far the clocks of its issuer and a member may differ, in milliseconds.
pub const TOKEN_LIFE_MS_MAX: u64 = 24 * 3600 * 1000;
pub const TOKEN_CLOCKS_MS_MAX: u64 = 60_000;
/// Verified tokens that a member remembers.
pub const TOKENS_KNOWN_MAX: usize = 10_000;
/// Shortest token of a Secret, in characters.
pub const TOKEN_CHARS_MIN: usize = 32;
