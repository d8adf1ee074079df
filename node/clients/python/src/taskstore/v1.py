"""Generated from the `.proto` files by `cargo xtask generate`. Do not edit."""

NEW_TASK_KIND_BYTES_MAX = 128
NEW_TASK_PAYLOAD_BYTES_MAX = 1048576
NEW_TASK_CONTENT_TYPE_BYTES_MAX = 128
NEW_TASK_PRIORITY_MAX = 9
NEW_TASK_LEASE_MS_MAX = 86400000
NEW_TASK_ATTEMPTS_MAX = 1000
NEW_TASK_UNIQUE_KEY_BYTES_MAX = 128
NEW_TASK_GROUP_BYTES_MAX = 128
NEW_TASK_LABELS_MAX = 8
NEW_TASK_LABELS_BYTES_MAX = 128
CREATE_BATCH_TASKS_MAX = 1000
CLAIM_QUEUES_MAX = 128
CLAIM_TASKS_MAX = 1000
CLAIM_BYTES_MAX = 3145728
CLAIM_WAIT_MS_MAX = 60000
CLAIM_LEASE_MS_MAX = 86400000
CLAIM_CLAIM_ID_BYTES_MAX = 64
CLAIM_WORKER_BYTES_MAX = 64
EXTEND_LEASE_MS_MAX = 86400000
EXTEND_PROGRESS_BYTES_MAX = 4096
COMPLETE_RESULT_BYTES_MAX = 65536
FAIL_RETRY_AFTER_MS_MAX = 315360000000
RELEASE_DELAY_MS_MAX = 315360000000
SETTLE_BATCH_SETTLES_MAX = 1000
CHECK_LEASES_LEASES_MAX = 1000
FILTER_KIND_BYTES_MAX = 128
FILTER_LABELS_MAX = 8
FILTER_LABELS_BYTES_MAX = 128
FILTER_GROUP_BYTES_MAX = 128
FILTER_ERROR_BYTES_MAX = 256
FILTER_PAYLOAD_CONTAINS_BYTES_MAX = 256
ACT_IDS_MAX = 1000
GET_WAIT_MS_MAX = 60000
LIST_PAGE_SIZE_MAX = 1000
LIST_LABELS_MAX = 8
LIST_LABELS_BYTES_MAX = 128
LIST_KIND_BYTES_MAX = 128
LIST_GROUP_BYTES_MAX = 128
LIST_ERROR_BYTES_MAX = 256
LIST_PAYLOAD_CONTAINS_BYTES_MAX = 256
GET_WORKFLOW_PAGE_SIZE_MAX = 1000
LIST_WORKFLOWS_PAGE_SIZE_MAX = 1000
LIST_QUEUES_PREFIX_BYTES_MAX = 63
LIST_QUEUES_PAGE_SIZE_MAX = 1000
GET_RECORDS_KEYS_MAX = 1000
LIST_RECORDS_PREFIX_BYTES_MAX = 512
LIST_RECORDS_PAGE_SIZE_MAX = 1000
WRITE_REQUEST_ID_BYTES_MAX = 128
WRITE_WAIT_MS_MAX = 60000
PUT_VALUE_BYTES_MAX = 1048576
PUT_TTL_MS_MAX = 315360000000
ADD_TTL_MS_MAX = 315360000000
ACQUIRE_HOLDER_BYTES_MAX = 128
ACQUIRE_LEASE_MS_MAX = 86400000
CHANGES_PREFIX_BYTES_MAX = 512
CHANGES_WAIT_MS_MAX = 60000
PUT_RECORD_VALUE_BYTES_MAX = 1048576
PUT_RECORD_TTL_MS_MAX = 315360000000
PUT_RECORD_REQUEST_ID_BYTES_MAX = 128
DELETE_RECORD_REQUEST_ID_BYTES_MAX = 128
ACQUIRE_RECORD_HOLDER_BYTES_MAX = 128
ACQUIRE_RECORD_LEASE_MS_MAX = 86400000
ACQUIRE_RECORD_WAIT_MS_MAX = 60000
ACQUIRE_RECORD_REQUEST_ID_BYTES_MAX = 128
WRITE_BATCH_WRITES_MAX = 256
QUEUE_RULES_ATTEMPTS_MAX = 1000
QUEUE_RULES_CRASHES_MAX = 1000
QUEUE_RULES_RETRY_MS_FIRST_MAX = 315360000000
QUEUE_RULES_RETRY_MS_MAX = 315360000000
QUEUE_RULES_STARTS_MAX = 1000000
QUEUE_RULES_STARTS_PER_MS_MAX = 86400000
QUEUE_RULES_KEEP_MS_MAX = 7776000000
QUEUE_RULES_KEEP_TASKS_MAX = 1000000
QUEUE_RULES_GROUP_STARTS_MAX = 1000000
QUEUE_RULES_GROUP_STARTS_PER_MS_MAX = 86400000
GROUP_LIMITS_STARTS_MAX = 1000000
GROUP_LIMITS_STARTS_PER_MS_MAX = 86400000
LIST_GROUPS_GROUP_BYTES_MAX = 128
LIST_GROUPS_PAGE_SIZE_MAX = 1000
SET_GROUP_GROUP_BYTES_MAX = 128
PAUSE_GROUP_GROUP_BYTES_MAX = 128
PAUSE_GROUP_DURATION_MS_MAX = 315360000000
RESUME_GROUP_GROUP_BYTES_MAX = 128
LIST_NAMESPACES_PAGE_SIZE_MAX = 1000
LIST_SCHEDULES_PAGE_SIZE_MAX = 1000

LENGTHS = {
    "lease": "lease_ms",
    "run_max": "run_ms_max",
    "retry_first": "retry_ms_first",
    "retry_max": "retry_ms_max",
    "starts_per": "starts_per_ms",
    "keep": "keep_ms",
    "group_starts_per": "group_starts_per_ms",
}
"""Maps each duration option to its protocol field, which is in milliseconds."""
STARTS = {
    "start": "not_before_ms",
    "start_by": "start_by_ms",
}
"""Maps each option that takes a time or a delay to its protocol field, which is Unix time in milliseconds."""
EARLIER_NAMES = {
    "backoff_initial": "retry_first",
    "backoff_max": "retry_max",
    "delay": "start",
    "expires": "start_by",
    "group_rate_limit": "group_starts_max",
    "group_rate_period": "group_starts_per",
    "lease_expirations": "abandonments",
    "lease_expirations_total": "abandoned_total",
    "max_attempts": "attempts_max",
    "max_concurrency": "running_max",
    "max_group_concurrency": "group_running_max",
    "max_lease_expirations": "crashes_max",
    "not_before": "start",
    "rate_limit": "starts_max",
    "rate_period": "starts_per",
    "retention": "keep",
    "retention_count": "keep_tasks",
    "timeout": "run_max",
}
"""Maps options and attributes to their earlier names, which `LENGTHS` and `STARTS` use."""
OPTION_NAMES = {
    "attempts_max": "max_attempts",
    "before_ms": "before",
    "bytes_max": "max_bytes",
    "crashes_max": "max_lease_expirations",
    "delay_ms": "delay",
    "duration_ms": "duration",
    "every_ms": "every",
    "finished_before_ms": "finished_before",
    "finished_from_ms": "finished_from",
    "group_running_max": "max_group_concurrency",
    "group_starts_max": "group_rate_limit",
    "group_starts_per_ms": "group_rate_period",
    "keep_ms": "retention",
    "keep_tasks": "retention_count",
    "lease_ms": "lease",
    "not_before_ms": "not_before",
    "retry_after_ms": "retry_after",
    "retry_ms_first": "backoff_initial",
    "retry_ms_max": "backoff_max",
    "run_ms_max": "timeout",
    "running_max": "max_concurrency",
    "since_ms": "since",
    "start_by_ms": "expires",
    "starts_max": "rate_limit",
    "starts_per_ms": "rate_period",
    "tasks_max": "max_tasks",
    "ttl_ms": "ttl",
    "wait_ms": "wait",
}
"""Maps protocol fields to the options that set them, where the names differ."""
