// Code generated from the .proto files by `cargo xtask generate`. DO NOT EDIT.

package v1

const NewTaskKindBytesMax = 128
const NewTaskPayloadBytesMax = 1048576
const NewTaskContentTypeBytesMax = 128
const NewTaskPriorityMax = 9
const NewTaskLeaseMsMax = 86400000
const NewTaskAttemptsMax = 1000
const NewTaskUniqueKeyBytesMax = 128
const NewTaskGroupBytesMax = 128
const NewTaskLabelsMax = 8
const NewTaskLabelsBytesMax = 128
const NewTaskDelayMsMax = 315360000000
const CreateBatchTasksMax = 1000
const ClaimQueuesMax = 128
const ClaimTasksMax = 1000
const ClaimBytesMax = 3145728
const ClaimWaitMsMax = 60000
const ClaimLeaseMsMax = 86400000
const ClaimClaimIDBytesMax = 64
const ClaimWorkerBytesMax = 64
const ExtendLeaseMsMax = 86400000
const ExtendProgressBytesMax = 4096
const CompleteResultBytesMax = 65536
const FailRetryAfterMsMax = 315360000000
const ReleaseDelayMsMax = 315360000000
const SettleBatchSettlesMax = 1000
const CheckLeasesLeasesMax = 1000
const FilterKindBytesMax = 128
const FilterLabelsMax = 8
const FilterLabelsBytesMax = 128
const FilterGroupBytesMax = 128
const FilterErrorBytesMax = 256
const FilterPayloadContainsBytesMax = 256
const ActIDsMax = 1000
const GetWaitMsMax = 60000
const ListPageSizeMax = 1000
const ListLabelsMax = 8
const ListLabelsBytesMax = 128
const ListKindBytesMax = 128
const ListGroupBytesMax = 128
const ListErrorBytesMax = 256
const ListPayloadContainsBytesMax = 256
const GetWorkflowPageSizeMax = 1000
const ListWorkflowsPageSizeMax = 1000
const ListWorkflowsGroupBytesMax = 128
const ListWorkflowsLabelsMax = 8
const ListWorkflowsLabelsBytesMax = 128
const ListQueuesPrefixBytesMax = 63
const ListQueuesPageSizeMax = 1000
const GetRecordsKeysMax = 1000
const ListRecordsPrefixBytesMax = 512
const ListRecordsPageSizeMax = 1000
const WriteRequestIDBytesMax = 128
const WriteWaitMsMax = 60000
const PutValueBytesMax = 1048576
const PutTTLMsMax = 315360000000
const AddTTLMsMax = 315360000000
const AcquireHolderBytesMax = 128
const AcquireLeaseMsMax = 86400000
const ChangesPrefixBytesMax = 512
const ChangesWaitMsMax = 60000
const PutRecordValueBytesMax = 1048576
const PutRecordTTLMsMax = 315360000000
const PutRecordRequestIDBytesMax = 128
const DeleteRecordRequestIDBytesMax = 128
const AcquireRecordHolderBytesMax = 128
const AcquireRecordLeaseMsMax = 86400000
const AcquireRecordWaitMsMax = 60000
const AcquireRecordRequestIDBytesMax = 128
const WriteBatchWritesMax = 256
const QueueSettingsAttemptsMax = 1000
const QueueSettingsLeaseExpirationsMax = 1000
const QueueSettingsBackoffInitialMsMax = 315360000000
const QueueSettingsBackoffMsMax = 315360000000
const QueueSettingsRateLimitMax = 1000000
const QueueSettingsRatePeriodMsMax = 86400000
const QueueSettingsRetentionMsMax = 7776000000
const QueueSettingsRetentionCountMax = 1000000
const QueueSettingsGroupRateLimitMax = 1000000
const QueueSettingsGroupRatePeriodMsMax = 86400000
const UpdateQueueResetMax = 100
const GroupSettingsRateLimitMax = 1000000
const GroupSettingsRatePeriodMsMax = 86400000
const ListGroupsGroupBytesMax = 128
const ListGroupsPageSizeMax = 1000
const SetGroupGroupBytesMax = 128
const UpdateGroupGroupBytesMax = 128
const UpdateGroupResetMax = 100
const PauseGroupGroupBytesMax = 128
const PauseGroupDurationMsMax = 315360000000
const ResumeGroupGroupBytesMax = 128
const ListNamespacesPageSizeMax = 1000
const ListSchedulesPageSizeMax = 1000

// OptionName returns the public name of a field, and any other word as it is.
func OptionName(word string) string {
	switch word {
	case "after_key":
		return "AfterKey"
	case "after_revision":
		return "AfterRevision"
	case "backoff_initial_ms":
		return "BackoffInitial"
	case "backoff_max_ms":
		return "BackoffMax"
	case "before_ms":
		return "BeforeAt"
	case "claim_id":
		return "ClaimID"
	case "content_type":
		return "ContentType"
	case "delay_ms":
		return "Delay"
	case "duration_ms":
		return "Duration"
	case "every_ms":
		return "Every"
	case "expires_ms":
		return "ExpiresAt"
	case "finished_before_ms":
		return "FinishedBefore"
	case "finished_from_ms":
		return "FinishedFrom"
	case "group_rate_limit":
		return "GroupRateLimit"
	case "group_rate_period_ms":
		return "GroupRatePeriod"
	case "if_revision":
		return "IfRevision"
	case "keep_payloads":
		return "KeepPayloads"
	case "lease_ms":
		return "Lease"
	case "lease_token":
		return "LeaseToken"
	case "max_attempts":
		return "MaxAttempts"
	case "max_bytes":
		return "MaxBytes"
	case "max_concurrency":
		return "MaxConcurrency"
	case "max_group_concurrency":
		return "MaxGroupConcurrency"
	case "max_lease_expirations":
		return "MaxLeaseExpirations"
	case "max_lease_token":
		return "MaxLeaseToken"
	case "max_length":
		return "MaxLength"
	case "max_revision":
		return "MaxRevision"
	case "max_tasks":
		return "MaxTasks"
	case "min_revision":
		return "MinRevision"
	case "needs_success":
		return "NeedsSuccess"
	case "newest_first":
		return "NewestFirst"
	case "not_before_ms":
		return "NotBefore"
	case "page_size":
		return "PageSize"
	case "page_token":
		return "PageToken"
	case "pause_group":
		return "PauseGroup"
	case "paused_by":
		return "PausedBy"
	case "payload_contains":
		return "PayloadContains"
	case "rate_limit":
		return "RateLimit"
	case "rate_period_ms":
		return "RatePeriod"
	case "request_id":
		return "RequestID"
	case "retention_count":
		return "RetentionCount"
	case "retention_ms":
		return "Retention"
	case "retry_after_ms":
		return "RetryAfter"
	case "since_ms":
		return "SinceAt"
	case "time_zone":
		return "TimeZone"
	case "timeout_ms":
		return "Timeout"
	case "ttl_ms":
		return "TTL"
	case "unique_key":
		return "UniqueKey"
	case "unique_running":
		return "UniqueRunning"
	case "wait_ms":
		return "Wait"
	case "waits_with":
		return "WaitsWith"
	case "with_tasks":
		return "WithTasks"
	}
	return word
}

type NewTask struct {
	ID            string   `json:"id,omitzero"`
	Kind          string   `json:"kind,omitzero"`
	Payload       []byte   `json:"payload,omitzero"`
	ContentType   string   `json:"content_type,omitzero"`
	Priority      int      `json:"priority,omitzero"`
	NotBeforeMs   Time     `json:"not_before_ms,omitzero"`
	LeaseMs       Duration `json:"lease_ms,omitzero"`
	MaxAttempts   int      `json:"max_attempts,omitzero"`
	UniqueKey     string   `json:"unique_key,omitzero"`
	UniqueRunning bool     `json:"unique_running,omitzero"`
	Replace       bool     `json:"replace,omitzero"`
	Group         string   `json:"group,omitzero"`
	Parent        string   `json:"parent,omitzero"`
	Labels        []string `json:"labels,omitzero"`
	TimeoutMs     Duration `json:"timeout_ms,omitzero"`
	ExpiresMs     Time     `json:"expires_ms,omitzero"`
	NeedsSuccess  bool     `json:"needs_success,omitzero"`
	Cleanup       bool     `json:"cleanup,omitzero"`
	WaitsWith     string   `json:"waits_with,omitzero"`
	DelayMs       Duration `json:"delay_ms,omitzero"`
	Always        bool     `json:"always,omitzero"`
	Held          bool     `json:"held,omitzero"`
	Traceparent   string   `json:"traceparent,omitzero"`
	Tracestate    string   `json:"tracestate,omitzero"`
}

type Task struct {
	Namespace        string      `json:"namespace,omitzero"`
	Queue            string      `json:"queue,omitzero"`
	ID               string      `json:"id,omitzero"`
	Kind             string      `json:"kind,omitzero"`
	Payload          []byte      `json:"payload,omitzero"`
	ContentType      string      `json:"content_type,omitzero"`
	Priority         int         `json:"priority,omitzero"`
	NotBeforeMs      Time        `json:"not_before_ms,omitzero"`
	LeaseMs          Duration    `json:"lease_ms,omitzero"`
	MaxAttempts      int         `json:"max_attempts,omitzero"`
	State            Enum        `json:"state,omitzero"`
	Attempts         int         `json:"attempts,omitzero"`
	LeaseExpirations int         `json:"lease_expirations,omitzero"`
	CreatedMs        Time        `json:"created_ms,omitzero"`
	FinishedMs       Time        `json:"finished_ms,omitzero"`
	LeaseToken       uint64      `json:"lease_token,omitzero,string"`
	Result           []byte      `json:"result,omitzero"`
	Error            string      `json:"error,omitzero"`
	PayloadBytes     uint64      `json:"payload_bytes,omitzero"`
	Revision         uint64      `json:"revision,omitzero,string"`
	Group            string      `json:"group,omitzero"`
	Parent           string      `json:"parent,omitzero"`
	Children         int         `json:"children,omitzero"`
	ChildrenFailed   int         `json:"children_failed,omitzero"`
	WaitsFor         Enum        `json:"waits_for,omitzero"`
	WaitsUntilMs     Time        `json:"waits_until_ms,omitzero"`
	Errors           []TaskError `json:"errors,omitzero"`
	Worker           string      `json:"worker,omitzero"`
	Progress         string      `json:"progress,omitzero"`
	Labels           []string    `json:"labels,omitzero"`
	TimeoutMs        Duration    `json:"timeout_ms,omitzero"`
	ExpiresMs        Time        `json:"expires_ms,omitzero"`
	NeedsSuccess     bool        `json:"needs_success,omitzero"`
	StartedMs        Time        `json:"started_ms,omitzero"`
	LastWorker       string      `json:"last_worker,omitzero"`
	NamespaceFull    bool        `json:"namespace_full,omitzero"`
	Cleanup          bool        `json:"cleanup,omitzero"`
	WaitsWith        string      `json:"waits_with,omitzero"`
	Step             bool        `json:"step,omitzero"`
	UnhandledMs      *Duration   `json:"unhandled_ms,omitzero"`
	Always           bool        `json:"always,omitzero"`
	Cancelling       bool        `json:"cancelling,omitzero"`
	Cause            Enum        `json:"cause,omitzero"`
	FailedStep       string      `json:"failed_step,omitzero"`
	StepFinal        bool        `json:"step_final,omitzero"`
	Traceparent      string      `json:"traceparent,omitzero"`
	Tracestate       string      `json:"tracestate,omitzero"`
}

type TaskError struct {
	FailedMs  Time   `json:"failed_ms,omitzero"`
	Message   string `json:"message,omitzero"`
	StartedMs Time   `json:"started_ms,omitzero"`
	Worker    string `json:"worker,omitzero"`
	Cause     Enum   `json:"cause,omitzero"`
}

type CreateRequest struct {
	Namespace string   `json:"namespace,omitzero"`
	Queue     string   `json:"queue,omitzero"`
	Task      *NewTask `json:"task,omitzero"`
}

type CreateResponse struct {
	ID       string `json:"id,omitzero"`
	Revision uint64 `json:"revision,omitzero,string"`
	Existed  bool   `json:"existed,omitzero"`
}

type CreateBatchRequest struct {
	Namespace string    `json:"namespace,omitzero"`
	Queue     string    `json:"queue,omitzero"`
	Tasks     []NewTask `json:"tasks,omitzero"`
}

type CreateBatchResponse struct {
	Results []CreateResult `json:"results,omitzero"`
}

type CreateResult struct {
	Created *CreateResponse `json:"created,omitzero"`
	Error   *ItemError      `json:"error,omitzero"`
}

type ItemError struct {
	Code      int    `json:"code,omitzero"`
	Reason    string `json:"reason,omitzero"`
	Message   string `json:"message,omitzero"`
	Cancelled bool   `json:"cancelled,omitzero"`
}

type ClaimRequest struct {
	Namespace string   `json:"namespace,omitzero"`
	Queues    []string `json:"queues,omitzero"`
	MaxTasks  int      `json:"max_tasks,omitzero"`
	MaxBytes  uint64   `json:"max_bytes,omitzero"`
	WaitMs    Duration `json:"wait_ms,omitzero"`
	LeaseMs   Duration `json:"lease_ms,omitzero"`
	ClaimID   string   `json:"claim_id,omitzero"`
	Worker    string   `json:"worker,omitzero"`
}

type ClaimResponse struct {
	Tasks []ClaimedTask `json:"tasks,omitzero"`
}

type ClaimedTask struct {
	Task       *Task    `json:"task,omitzero"`
	LeaseToken uint64   `json:"lease_token,omitzero,string"`
	LeaseMs    Duration `json:"lease_ms,omitzero"`
}

type Lease struct {
	Namespace  string `json:"namespace,omitzero"`
	ID         string `json:"id,omitzero"`
	LeaseToken uint64 `json:"lease_token,omitzero,string"`
	Key        string `json:"key,omitzero"`
}

type ExtendRequest struct {
	Lease
	LeaseMs  Duration `json:"lease_ms,omitzero"`
	Progress string   `json:"progress,omitzero"`
}

type ExtendResponse struct {
	LeaseMs Duration `json:"lease_ms,omitzero"`
}

type CompleteRequest struct {
	Lease
	Result []byte `json:"result,omitzero"`
}

type FailRequest struct {
	Lease
	Error        string    `json:"error,omitzero"`
	RetryAfterMs *Duration `json:"retry_after_ms,omitzero"`
	Discard      bool      `json:"discard,omitzero"`
}

type ReleaseRequest struct {
	Lease
	DelayMs    Duration `json:"delay_ms,omitzero"`
	PauseGroup bool     `json:"pause_group,omitzero"`
	Unhandled  bool     `json:"unhandled,omitzero"`
}

type SettleResponse struct {
	State             Enum   `json:"state,omitzero"`
	Revision          uint64 `json:"revision,omitzero,string"`
	WorkflowContinues bool   `json:"workflow_continues,omitzero"`
}

type Settle struct {
	Complete *CompleteRequest `json:"complete,omitzero"`
	Fail     *FailRequest     `json:"fail,omitzero"`
	Release  *ReleaseRequest  `json:"release,omitzero"`
	Extend   *ExtendRequest   `json:"extend,omitzero"`
}

type SettleBatchRequest struct {
	Settles []Settle `json:"settles,omitzero"`
}

type SettleBatchResponse struct {
	Results []SettleResult `json:"results,omitzero"`
}

type SettleResult struct {
	Settled  *SettleResponse `json:"settled,omitzero"`
	Error    *ItemError      `json:"error,omitzero"`
	Extended *ExtendResponse `json:"extended,omitzero"`
}

type CheckLeasesRequest struct {
	Namespace string         `json:"namespace,omitzero"`
	Leases    []CheckedLease `json:"leases,omitzero"`
}

type CheckedLease struct {
	ID         string `json:"id,omitzero"`
	LeaseToken uint64 `json:"lease_token,omitzero,string"`
}

type CheckLeasesResponse struct {
	Ended  []string `json:"ended,omitzero"`
	Paused []string `json:"paused,omitzero"`
}

type RunRequest struct {
	Namespace string `json:"namespace,omitzero"`
	ID        string `json:"id,omitzero"`
}

type CancelRequest struct {
	Namespace string `json:"namespace,omitzero"`
	ID        string `json:"id,omitzero"`
}

type DeleteRequest struct {
	Namespace string `json:"namespace,omitzero"`
	ID        string `json:"id,omitzero"`
	Force     bool   `json:"force,omitzero"`
}

type Filter struct {
	Queue            string   `json:"queue,omitzero"`
	States           []Enum   `json:"states,omitzero"`
	Kind             *string  `json:"kind,omitzero"`
	FinishedFromMs   *Time    `json:"finished_from_ms,omitzero"`
	FinishedBeforeMs *Time    `json:"finished_before_ms,omitzero"`
	Labels           []string `json:"labels,omitzero"`
	Group            *string  `json:"group,omitzero"`
	Error            *string  `json:"error,omitzero"`
	Fingerprint      *string  `json:"fingerprint,omitzero"`
	SinceMs          *Time    `json:"since_ms,omitzero"`
	BeforeMs         *Time    `json:"before_ms,omitzero"`
	PayloadContains  *string  `json:"payload_contains,omitzero"`
	All              bool     `json:"all,omitzero"`
}

type CountRequest struct {
	Namespace string  `json:"namespace,omitzero"`
	Filter    *Filter `json:"filter,omitzero"`
	Action    Enum    `json:"action,omitzero"`
	Force     bool    `json:"force,omitzero"`
}

type CountResponse struct {
	Tasks         uint64 `json:"tasks,omitzero"`
	Unfinished    uint64 `json:"unfinished,omitzero"`
	BeforeMs      Time   `json:"before_ms,omitzero"`
	Needed        uint64 `json:"needed,omitzero"`
	Revision      uint64 `json:"revision,omitzero,string"`
	Spared        uint64 `json:"spared,omitzero"`
	MaxLeaseToken uint64 `json:"max_lease_token,omitzero,string"`
}

type ListFailuresRequest struct {
	Namespace   string  `json:"namespace,omitzero"`
	Filter      *Filter `json:"filter,omitzero"`
	NewestFirst bool    `json:"newest_first,omitzero"`
}

type ListFailuresResponse struct {
	Groups     []FailureGroup `json:"groups,omitzero"`
	OtherTasks uint64         `json:"other_tasks,omitzero"`
}

type FailureGroup struct {
	Fingerprint  string `json:"fingerprint,omitzero"`
	Pattern      string `json:"pattern,omitzero"`
	Retryable    uint64 `json:"retryable,omitzero"`
	Discarded    uint64 `json:"discarded,omitzero"`
	FirstMs      Time   `json:"first_ms,omitzero"`
	LastMs       Time   `json:"last_ms,omitzero"`
	ExampleID    string `json:"example_id,omitzero"`
	ExampleError string `json:"example_error,omitzero"`
}

type ActRequest struct {
	Namespace     string   `json:"namespace,omitzero"`
	IDs           []string `json:"ids,omitzero"`
	Filter        *Filter  `json:"filter,omitzero"`
	Action        Enum     `json:"action,omitzero"`
	Workflow      string   `json:"workflow,omitzero"`
	MaxRevision   *uint64  `json:"max_revision,omitzero,string"`
	MaxLeaseToken *uint64  `json:"max_lease_token,omitzero,string"`
	Force         bool     `json:"force,omitzero"`
}

type ActResponse struct {
	Results []ActResult `json:"results,omitzero"`
	Tasks   uint64      `json:"tasks,omitzero"`
	More    bool        `json:"more,omitzero"`
	Spared  uint64      `json:"spared,omitzero"`
	Needed  uint64      `json:"needed,omitzero"`
}

type ActResult struct {
	Done  *SettleResponse `json:"done,omitzero"`
	Error *ItemError      `json:"error,omitzero"`
}

type GetRequest struct {
	Namespace   string   `json:"namespace,omitzero"`
	ID          string   `json:"id,omitzero"`
	View        Enum     `json:"view,omitzero"`
	MinRevision *uint64  `json:"min_revision,omitzero,string"`
	WaitMs      Duration `json:"wait_ms,omitzero"`
}

type ListRequest struct {
	Namespace       string   `json:"namespace,omitzero"`
	Queue           string   `json:"queue,omitzero"`
	States          []Enum   `json:"states,omitzero"`
	PageSize        int      `json:"page_size,omitzero"`
	PageToken       string   `json:"page_token,omitzero"`
	View            Enum     `json:"view,omitzero"`
	MinRevision     *uint64  `json:"min_revision,omitzero,string"`
	Labels          []string `json:"labels,omitzero"`
	Kind            *string  `json:"kind,omitzero"`
	Group           *string  `json:"group,omitzero"`
	Error           *string  `json:"error,omitzero"`
	Fingerprint     *string  `json:"fingerprint,omitzero"`
	SinceMs         *Time    `json:"since_ms,omitzero"`
	BeforeMs        *Time    `json:"before_ms,omitzero"`
	NewestFirst     bool     `json:"newest_first,omitzero"`
	PayloadContains *string  `json:"payload_contains,omitzero"`
}

type ListResponse struct {
	Tasks           []Task `json:"tasks,omitzero"`
	NextPageToken   string `json:"next_page_token,omitzero"`
	Revision        uint64 `json:"revision,omitzero,string"`
	SearchedPercent int    `json:"searched_percent,omitzero"`
}

type GetWorkflowRequest struct {
	Namespace string `json:"namespace,omitzero"`
	ID        string `json:"id,omitzero"`
	Children  bool   `json:"children,omitzero"`
	States    []Enum `json:"states,omitzero"`
	View      Enum   `json:"view,omitzero"`
	PageSize  int    `json:"page_size,omitzero"`
	PageToken string `json:"page_token,omitzero"`
}

type Workflow struct {
	ID            string      `json:"id,omitzero"`
	State         Enum        `json:"state,omitzero"`
	Counts        []StepCount `json:"counts,omitzero"`
	Steps         []Task      `json:"steps,omitzero"`
	NextPageToken string      `json:"next_page_token,omitzero"`
	Status        Enum        `json:"status,omitzero"`
	FailingStep   string      `json:"failing_step,omitzero"`
	FailingError  string      `json:"failing_error,omitzero"`
	Revision      uint64      `json:"revision,omitzero,string"`
}

type ListWorkflowsRequest struct {
	Namespace string   `json:"namespace,omitzero"`
	States    []Enum   `json:"states,omitzero"`
	PageSize  int      `json:"page_size,omitzero"`
	PageToken string   `json:"page_token,omitzero"`
	Statuses  []Enum   `json:"statuses,omitzero"`
	Group     *string  `json:"group,omitzero"`
	Labels    []string `json:"labels,omitzero"`
}

type ListWorkflowsResponse struct {
	Workflows     []ListedWorkflow `json:"workflows,omitzero"`
	NextPageToken string           `json:"next_page_token,omitzero"`
}

type ListedWorkflow struct {
	ID           string      `json:"id,omitzero"`
	Queue        string      `json:"queue,omitzero"`
	State        Enum        `json:"state,omitzero"`
	Counts       []StepCount `json:"counts,omitzero"`
	CreatedMs    Time        `json:"created_ms,omitzero"`
	FailedStep   string      `json:"failed_step,omitzero"`
	Error        string      `json:"error,omitzero"`
	Status       Enum        `json:"status,omitzero"`
	FailingStep  string      `json:"failing_step,omitzero"`
	FailingError string      `json:"failing_error,omitzero"`
}

type StepCount struct {
	State Enum   `json:"state,omitzero"`
	Steps uint64 `json:"steps,omitzero"`
}

type QueueStatsRequest struct {
	Namespace   string  `json:"namespace,omitzero"`
	Queue       string  `json:"queue,omitzero"`
	MinRevision *uint64 `json:"min_revision,omitzero,string"`
}

type QueueStatsResponse struct {
	Scheduled             uint64   `json:"scheduled,omitzero"`
	Available             uint64   `json:"available,omitzero"`
	Running               uint64   `json:"running,omitzero"`
	Retryable             uint64   `json:"retryable,omitzero"`
	Completed             uint64   `json:"completed,omitzero"`
	Discarded             uint64   `json:"discarded,omitzero"`
	CreatedTotal          uint64   `json:"created_total,omitzero"`
	CompletedTotal        uint64   `json:"completed_total,omitzero"`
	FailedTotal           uint64   `json:"failed_total,omitzero"`
	LeaseExpirationsTotal uint64   `json:"lease_expirations_total,omitzero"`
	DiscardedTotal        uint64   `json:"discarded_total,omitzero"`
	PayloadBytes          uint64   `json:"payload_bytes,omitzero"`
	OldestAvailableMs     Duration `json:"oldest_available_ms,omitzero"`
	Cancelled             uint64   `json:"cancelled,omitzero"`
	Pending               uint64   `json:"pending,omitzero"`
	UnfinishedBytes       uint64   `json:"unfinished_bytes,omitzero"`
	Startable             uint64   `json:"startable,omitzero"`
}

type ListQueuesRequest struct {
	Namespace string `json:"namespace,omitzero"`
	Prefix    string `json:"prefix,omitzero"`
	PageSize  int    `json:"page_size,omitzero"`
	PageToken string `json:"page_token,omitzero"`
	Recent    bool   `json:"recent,omitzero"`
	Day       bool   `json:"day,omitzero"`
}

type ListQueuesResponse struct {
	Queues        []ListedQueue `json:"queues,omitzero"`
	NextPageToken string        `json:"next_page_token,omitzero"`
}

type ListedQueue struct {
	Namespace   string              `json:"namespace,omitzero"`
	Queue       string              `json:"queue,omitzero"`
	Stats       *QueueStatsResponse `json:"stats,omitzero"`
	Recent      []QueueSample       `json:"recent,omitzero"`
	Paused      bool                `json:"paused,omitzero"`
	HasSettings bool                `json:"has_settings,omitzero"`
	MaxLength   uint64              `json:"max_length,omitzero"`
	MaxBytes    uint64              `json:"max_bytes,omitzero"`
	NoWorker    bool                `json:"no_worker,omitzero"`
}

type QueueSample struct {
	AgoMs          Duration `json:"ago_ms,omitzero"`
	Available      uint64   `json:"available,omitzero"`
	CreatedTotal   uint64   `json:"created_total,omitzero"`
	CompletedTotal uint64   `json:"completed_total,omitzero"`
	FailedTotal    uint64   `json:"failed_total,omitzero"`
	Retryable      uint64   `json:"retryable,omitzero"`
	RunsTotal      uint64   `json:"runs_total,omitzero"`
	RunMsTotal     Duration `json:"run_ms_total,omitzero"`
}

type ListWorkersRequest struct {
	Namespace string `json:"namespace,omitzero"`
}

type ListWorkersResponse struct {
	Workers []ListedWorker `json:"workers,omitzero"`
}

type ListedWorker struct {
	Worker       string   `json:"worker,omitzero"`
	Namespace    string   `json:"namespace,omitzero"`
	Queue        string   `json:"queue,omitzero"`
	ClaimedAgoMs Duration `json:"claimed_ago_ms,omitzero"`
}

type ListMembersRequest struct{}

type ListMembersResponse struct {
	Members []ListedMember `json:"members,omitzero"`
}

type ListedMember struct {
	ID            uint64 `json:"id,omitzero"`
	Name          string `json:"name,omitzero"`
	Votes         bool   `json:"votes,omitzero"`
	Answers       bool   `json:"answers,omitzero"`
	Leads         bool   `json:"leads,omitzero"`
	Ready         bool   `json:"ready,omitzero"`
	DiskHighWater bool   `json:"disk_high_water,omitzero"`
	Version       string `json:"version,omitzero"`
	AppliedIndex  uint64 `json:"applied_index,omitzero"`
	BackupMs      Time   `json:"backup_ms,omitzero"`
}

type Record struct {
	Key        string   `json:"key,omitzero"`
	Value      []byte   `json:"value,omitzero"`
	Revision   uint64   `json:"revision,omitzero,string"`
	ExpiresMs  Time     `json:"expires_ms,omitzero"`
	Holder     string   `json:"holder,omitzero"`
	LeaseToken uint64   `json:"lease_token,omitzero,string"`
	LeaseMs    Duration `json:"lease_ms,omitzero"`
}

type GetRecordsRequest struct {
	Namespace   string   `json:"namespace,omitzero"`
	Keys        []string `json:"keys,omitzero"`
	MinRevision *uint64  `json:"min_revision,omitzero,string"`
}

type GetRecordsResponse struct {
	Records         []Record `json:"records,omitzero"`
	Revision        uint64   `json:"revision,omitzero,string"`
	MemberUnhealthy bool     `json:"member_unhealthy,omitzero"`
}

type ListRecordsRequest struct {
	Namespace   string  `json:"namespace,omitzero"`
	Prefix      string  `json:"prefix,omitzero"`
	Descending  bool    `json:"descending,omitzero"`
	PageSize    int     `json:"page_size,omitzero"`
	PageToken   string  `json:"page_token,omitzero"`
	MinRevision *uint64 `json:"min_revision,omitzero,string"`
}

type ListRecordsResponse struct {
	Records         []Record `json:"records,omitzero"`
	NextPageToken   string   `json:"next_page_token,omitzero"`
	Revision        uint64   `json:"revision,omitzero,string"`
	MemberUnhealthy bool     `json:"member_unhealthy,omitzero"`
}

type WriteRequest struct {
	Namespace  string      `json:"namespace,omitzero"`
	RequestID  string      `json:"request_id,omitzero"`
	Conditions []Condition `json:"conditions,omitzero"`
	Effects    []Effect    `json:"effects,omitzero"`
	WaitMs     Duration    `json:"wait_ms,omitzero"`
}

type Condition struct {
	Record *RecordIs `json:"record,omitzero"`
	Lease  *Lease    `json:"lease,omitzero"`
}

type RecordIs struct {
	Key      string `json:"key,omitzero"`
	Revision uint64 `json:"revision,omitzero,string"`
}

type Effect struct {
	Put     *Put        `json:"put,omitzero"`
	Delete  *Delete     `json:"delete,omitzero"`
	Add     *Add        `json:"add,omitzero"`
	Acquire *Acquire    `json:"acquire,omitzero"`
	Create  *CreateTask `json:"create,omitzero"`
	Settle  *Settle     `json:"settle,omitzero"`
}

type Put struct {
	Key   string   `json:"key,omitzero"`
	Value []byte   `json:"value,omitzero"`
	TTLMs Duration `json:"ttl_ms,omitzero"`
}

type Delete struct {
	Key string `json:"key,omitzero"`
}

type Add struct {
	Key   string   `json:"key,omitzero"`
	By    int64    `json:"by,omitzero"`
	Max   *int64   `json:"max,omitzero"`
	TTLMs Duration `json:"ttl_ms,omitzero"`
}

type Acquire struct {
	Key       string   `json:"key,omitzero"`
	Holder    string   `json:"holder,omitzero"`
	LeaseMs   Duration `json:"lease_ms,omitzero"`
	Ephemeral bool     `json:"ephemeral,omitzero"`
}

type CreateTask struct {
	Queue string   `json:"queue,omitzero"`
	Task  *NewTask `json:"task,omitzero"`
}

type WriteResponse struct {
	Done     bool     `json:"done,omitzero"`
	Revision uint64   `json:"revision,omitzero,string"`
	Added    []int64  `json:"added,omitzero"`
	Found    []Record `json:"found,omitzero"`
}

type ChangesRequest struct {
	Namespace     string   `json:"namespace,omitzero"`
	Prefix        string   `json:"prefix,omitzero"`
	AfterRevision uint64   `json:"after_revision,omitzero,string"`
	WaitMs        Duration `json:"wait_ms,omitzero"`
	AfterKey      string   `json:"after_key,omitzero"`
}

type ChangesResponse struct {
	Changes  []Change `json:"changes,omitzero"`
	Revision uint64   `json:"revision,omitzero,string"`
	More     bool     `json:"more,omitzero"`
	LastKey  string   `json:"last_key,omitzero"`
}

type Change struct {
	Record  *Record `json:"record,omitzero"`
	Removed bool    `json:"removed,omitzero"`
}

type GetRecordRequest struct {
	Namespace   string  `json:"namespace,omitzero"`
	Key         string  `json:"key,omitzero"`
	Raw         bool    `json:"raw,omitzero"`
	MinRevision *uint64 `json:"min_revision,omitzero,string"`
}

type PutRecordRequest struct {
	Namespace  string    `json:"namespace,omitzero"`
	Key        string    `json:"key,omitzero"`
	Value      []byte    `json:"value,omitzero"`
	TTLMs      *Duration `json:"ttl_ms,omitzero"`
	LeaseToken uint64    `json:"lease_token,omitzero,string"`
	IfRevision *uint64   `json:"if_revision,omitzero,string"`
	RequestID  string    `json:"request_id,omitzero"`
}

type DeleteRecordRequest struct {
	Namespace  string  `json:"namespace,omitzero"`
	Key        string  `json:"key,omitzero"`
	LeaseToken uint64  `json:"lease_token,omitzero,string"`
	IfRevision *uint64 `json:"if_revision,omitzero,string"`
	RequestID  string  `json:"request_id,omitzero"`
}

type RecordWritten struct {
	Revision uint64 `json:"revision,omitzero,string"`
}

type AcquireRecordRequest struct {
	Namespace string   `json:"namespace,omitzero"`
	Key       string   `json:"key,omitzero"`
	Holder    string   `json:"holder,omitzero"`
	LeaseMs   Duration `json:"lease_ms,omitzero"`
	Ephemeral bool     `json:"ephemeral,omitzero"`
	WaitMs    Duration `json:"wait_ms,omitzero"`
	RequestID string   `json:"request_id,omitzero"`
}

type RecordAcquired struct {
	LeaseToken uint64   `json:"lease_token,omitzero,string"`
	LeaseMs    Duration `json:"lease_ms,omitzero"`
}

type ReleaseRecordRequest struct {
	Namespace  string `json:"namespace,omitzero"`
	Key        string `json:"key,omitzero"`
	LeaseToken uint64 `json:"lease_token,omitzero,string"`
}

type WriteBatchRequest struct {
	Namespace string         `json:"namespace,omitzero"`
	Writes    []WriteRequest `json:"writes,omitzero"`
}

type WriteBatchResponse struct {
	Results []WriteResult `json:"results,omitzero"`
}

type WriteResult struct {
	Written *WriteResponse `json:"written,omitzero"`
	Error   *ItemError     `json:"error,omitzero"`
}

type QueueSettings struct {
	MaxAttempts         int      `json:"max_attempts,omitzero"`
	MaxLeaseExpirations int      `json:"max_lease_expirations,omitzero"`
	BackoffInitialMs    Duration `json:"backoff_initial_ms,omitzero"`
	BackoffMaxMs        Duration `json:"backoff_max_ms,omitzero"`
	MaxConcurrency      int      `json:"max_concurrency,omitzero"`
	MaxGroupConcurrency int      `json:"max_group_concurrency,omitzero"`
	RateLimit           int      `json:"rate_limit,omitzero"`
	RatePeriodMs        Duration `json:"rate_period_ms,omitzero"`
	RetentionMs         Duration `json:"retention_ms,omitzero"`
	RetentionCount      uint64   `json:"retention_count,omitzero"`
	Ordered             bool     `json:"ordered,omitzero"`
	MaxLength           uint64   `json:"max_length,omitzero"`
	MaxBytes            uint64   `json:"max_bytes,omitzero"`
	GroupRateLimit      int      `json:"group_rate_limit,omitzero"`
	GroupRatePeriodMs   Duration `json:"group_rate_period_ms,omitzero"`
	KeepPayloads        bool     `json:"keep_payloads,omitzero"`
}

type Queue struct {
	Namespace string              `json:"namespace,omitzero"`
	Queue     string              `json:"queue,omitzero"`
	Paused    bool                `json:"paused,omitzero"`
	Settings  *QueueSettings      `json:"settings,omitzero"`
	Stats     *QueueStatsResponse `json:"stats,omitzero"`
}

type GetQueueRequest struct {
	Namespace string `json:"namespace,omitzero"`
	Queue     string `json:"queue,omitzero"`
}

type SetQueueRequest struct {
	Namespace string         `json:"namespace,omitzero"`
	Queue     string         `json:"queue,omitzero"`
	Settings  *QueueSettings `json:"settings,omitzero"`
}

type UpdateQueueRequest struct {
	Namespace string         `json:"namespace,omitzero"`
	Queue     string         `json:"queue,omitzero"`
	Settings  *QueueSettings `json:"settings,omitzero"`
	Reset     []string       `json:"reset,omitzero"`
}

type PauseQueueRequest struct {
	Namespace string `json:"namespace,omitzero"`
	Queue     string `json:"queue,omitzero"`
}

type ResumeQueueRequest struct {
	Namespace string `json:"namespace,omitzero"`
	Queue     string `json:"queue,omitzero"`
}

type DeleteQueueRequest struct {
	Namespace string `json:"namespace,omitzero"`
	Queue     string `json:"queue,omitzero"`
	WithTasks bool   `json:"with_tasks,omitzero"`
	Force     bool   `json:"force,omitzero"`
}

type GroupSettings struct {
	MaxConcurrency int      `json:"max_concurrency,omitzero"`
	RateLimit      int      `json:"rate_limit,omitzero"`
	RatePeriodMs   Duration `json:"rate_period_ms,omitzero"`
}

type Group struct {
	Group         string         `json:"group,omitzero"`
	Settings      *GroupSettings `json:"settings,omitzero"`
	Paused        bool           `json:"paused,omitzero"`
	PausedUntilMs Time           `json:"paused_until_ms,omitzero"`
	Unfinished    uint64         `json:"unfinished,omitzero"`
	Available     uint64         `json:"available,omitzero"`
	Running       uint64         `json:"running,omitzero"`
	WaitsFor      Enum           `json:"waits_for,omitzero"`
	WaitsUntilMs  Time           `json:"waits_until_ms,omitzero"`
}

type ListGroupsRequest struct {
	Namespace  string  `json:"namespace,omitzero"`
	Queue      string  `json:"queue,omitzero"`
	Group      *string `json:"group,omitzero"`
	Overridden bool    `json:"overridden,omitzero"`
	PageSize   int     `json:"page_size,omitzero"`
	PageToken  string  `json:"page_token,omitzero"`
}

type ListGroupsResponse struct {
	Groups        []Group `json:"groups,omitzero"`
	NextPageToken string  `json:"next_page_token,omitzero"`
	ActiveGroups  uint64  `json:"active_groups,omitzero"`
}

type SetGroupRequest struct {
	Namespace string         `json:"namespace,omitzero"`
	Queue     string         `json:"queue,omitzero"`
	Group     string         `json:"group,omitzero"`
	Settings  *GroupSettings `json:"settings,omitzero"`
}

type UpdateGroupRequest struct {
	Namespace string         `json:"namespace,omitzero"`
	Queue     string         `json:"queue,omitzero"`
	Group     string         `json:"group,omitzero"`
	Settings  *GroupSettings `json:"settings,omitzero"`
	Reset     []string       `json:"reset,omitzero"`
}

type PauseGroupRequest struct {
	Namespace  string   `json:"namespace,omitzero"`
	Queue      string   `json:"queue,omitzero"`
	Group      string   `json:"group,omitzero"`
	DurationMs Duration `json:"duration_ms,omitzero"`
}

type ResumeGroupRequest struct {
	Namespace string `json:"namespace,omitzero"`
	Queue     string `json:"queue,omitzero"`
	Group     string `json:"group,omitzero"`
}

type DeleteNamespaceRequest struct {
	Namespace string `json:"namespace,omitzero"`
}

type DeleteNamespaceResponse struct {
	Done bool `json:"done,omitzero"`
}

type ListNamespacesRequest struct {
	PageSize  int    `json:"page_size,omitzero"`
	PageToken string `json:"page_token,omitzero"`
}

type ListNamespacesResponse struct {
	Namespaces    []ListedNamespace `json:"namespaces,omitzero"`
	NextPageToken string            `json:"next_page_token,omitzero"`
}

type ListedNamespace struct {
	Namespace    string          `json:"namespace,omitzero"`
	Memory       *NamespaceUsage `json:"memory,omitzero"`
	Storage      *NamespaceUsage `json:"storage,omitzero"`
	HistoryBytes uint64          `json:"history_bytes,omitzero"`
}

type NamespaceUsage struct {
	UsedBytes   uint64 `json:"used_bytes,omitzero"`
	LimitBytes  uint64 `json:"limit_bytes,omitzero"`
	FullMessage string `json:"full_message,omitzero"`
}

type Schedule struct {
	Namespace string   `json:"namespace,omitzero"`
	Name      string   `json:"name,omitzero"`
	Queue     string   `json:"queue,omitzero"`
	Cron      string   `json:"cron,omitzero"`
	TimeZone  string   `json:"time_zone,omitzero"`
	EveryMs   Duration `json:"every_ms,omitzero"`
	Task      *NewTask `json:"task,omitzero"`
	Paused    bool     `json:"paused,omitzero"`
	NextMs    Time     `json:"next_ms,omitzero"`
	LastMs    Time     `json:"last_ms,omitzero"`
	LastID    string   `json:"last_id,omitzero"`
	PausedBy  string   `json:"paused_by,omitzero"`
}

type GetScheduleRequest struct {
	Namespace string `json:"namespace,omitzero"`
	Name      string `json:"name,omitzero"`
}

type SetScheduleRequest struct {
	Namespace string   `json:"namespace,omitzero"`
	Name      string   `json:"name,omitzero"`
	Queue     string   `json:"queue,omitzero"`
	Cron      string   `json:"cron,omitzero"`
	TimeZone  string   `json:"time_zone,omitzero"`
	EveryMs   Duration `json:"every_ms,omitzero"`
	Task      *NewTask `json:"task,omitzero"`
	Paused    *bool    `json:"paused,omitzero"`
	PausedBy  string   `json:"paused_by,omitzero"`
}

type PauseScheduleRequest struct {
	Namespace string `json:"namespace,omitzero"`
	Name      string `json:"name,omitzero"`
}

type ResumeScheduleRequest struct {
	Namespace string `json:"namespace,omitzero"`
	Name      string `json:"name,omitzero"`
}

type DeleteScheduleRequest struct {
	Namespace string `json:"namespace,omitzero"`
	Name      string `json:"name,omitzero"`
}

type DeleteScheduleResponse struct {
	Deleted bool `json:"deleted,omitzero"`
}

type RunScheduleRequest struct {
	Namespace string `json:"namespace,omitzero"`
	Name      string `json:"name,omitzero"`
	ID        string `json:"id,omitzero"`
}

type ListSchedulesRequest struct {
	Namespace string `json:"namespace,omitzero"`
	PageSize  int    `json:"page_size,omitzero"`
	PageToken string `json:"page_token,omitzero"`
}

type ListSchedulesResponse struct {
	Schedules     []Schedule `json:"schedules,omitzero"`
	NextPageToken string     `json:"next_page_token,omitzero"`
}
