//! Generated from the `.proto` files by `cargo xtask generate`. Do not edit.

use super::{Bounded, Fields, Invalid, each};
use taskstore_proto::v1::{self, bounds::*};

impl Bounded for v1::NewTask {
    fn check(&self, at: Fields) -> Result<(), Invalid> {
        at.text("kind", &self.kind, NEW_TASK_KIND_BYTES_MAX)?;
        at.fits("payload", self.payload.len(), NEW_TASK_PAYLOAD_BYTES_MAX)?;
        at.text("content_type", &self.content_type, NEW_TASK_CONTENT_TYPE_BYTES_MAX)?;
        at.at_most("priority", self.priority, NEW_TASK_PRIORITY_MAX)?;
        at.within("lease_ms", self.lease_ms, 100, NEW_TASK_LEASE_MS_MAX)?;
        at.at_most("max_attempts", self.max_attempts, NEW_TASK_ATTEMPTS_MAX)?;
        at.text("unique_key", &self.unique_key, NEW_TASK_UNIQUE_KEY_BYTES_MAX)?;
        at.text("group", &self.group, NEW_TASK_GROUP_BYTES_MAX)?;
        at.at_most_items("labels", self.labels.len(), NEW_TASK_LABELS_MAX)?;
        for text in &self.labels { at.text("labels", text, NEW_TASK_LABELS_BYTES_MAX)?; }
        at.at_most("delay_ms", self.delay_ms, NEW_TASK_DELAY_MS_MAX)?;
        Ok(())
    }
}

impl Bounded for v1::CreateRequest {
    fn check(&self, at: Fields) -> Result<(), Invalid> {
        if let Some(inner) = &self.task { inner.check(at)?; }
        Ok(())
    }
}

impl Bounded for v1::CreateBatchRequest {
    fn check(&self, at: Fields) -> Result<(), Invalid> {
        at.items("tasks", self.tasks.len(), CREATE_BATCH_TASKS_MAX)?;
        each("tasks", &self.tasks, |at, item| item.check(at))?;
        Ok(())
    }
}

impl Bounded for v1::ClaimRequest {
    fn check(&self, at: Fields) -> Result<(), Invalid> {
        at.items("queues", self.queues.len(), CLAIM_QUEUES_MAX)?;
        at.at_most("max_tasks", self.max_tasks, CLAIM_TASKS_MAX)?;
        at.at_most("max_bytes", self.max_bytes, CLAIM_BYTES_MAX)?;
        at.at_most("wait_ms", self.wait_ms, CLAIM_WAIT_MS_MAX)?;
        at.within("lease_ms", self.lease_ms, 100, CLAIM_LEASE_MS_MAX)?;
        at.text("claim_id", &self.claim_id, CLAIM_CLAIM_ID_BYTES_MAX)?;
        at.text("worker", &self.worker, CLAIM_WORKER_BYTES_MAX)?;
        Ok(())
    }
}

impl Bounded for v1::ExtendRequest {
    fn check(&self, at: Fields) -> Result<(), Invalid> {
        at.within("lease_ms", self.lease_ms, 100, EXTEND_LEASE_MS_MAX)?;
        at.fits("progress", self.progress.len(), EXTEND_PROGRESS_BYTES_MAX)?;
        Ok(())
    }
}

impl Bounded for v1::CompleteRequest {
    fn check(&self, at: Fields) -> Result<(), Invalid> {
        at.fits("result", self.result.len(), COMPLETE_RESULT_BYTES_MAX)?;
        Ok(())
    }
}

impl Bounded for v1::FailRequest {
    fn check(&self, at: Fields) -> Result<(), Invalid> {
        at.at_most("retry_after_ms", self.retry_after_ms(), FAIL_RETRY_AFTER_MS_MAX)?;
        Ok(())
    }
}

impl Bounded for v1::ReleaseRequest {
    fn check(&self, at: Fields) -> Result<(), Invalid> {
        at.at_most("delay_ms", self.delay_ms, RELEASE_DELAY_MS_MAX)?;
        Ok(())
    }
}

impl Bounded for v1::Settle {
    fn check(&self, at: Fields) -> Result<(), Invalid> {
        if let Some(v1::settle::Action::Complete(inner)) = &self.action { inner.check(at)?; }
        if let Some(v1::settle::Action::Fail(inner)) = &self.action { inner.check(at)?; }
        if let Some(v1::settle::Action::Release(inner)) = &self.action { inner.check(at)?; }
        if let Some(v1::settle::Action::Extend(inner)) = &self.action { inner.check(at)?; }
        Ok(())
    }
}

impl Bounded for v1::SettleBatchRequest {
    fn check(&self, at: Fields) -> Result<(), Invalid> {
        at.items("settles", self.settles.len(), SETTLE_BATCH_SETTLES_MAX)?;
        each("settles", &self.settles, |at, item| item.check(at))?;
        Ok(())
    }
}

impl Bounded for v1::CheckLeasesRequest {
    fn check(&self, at: Fields) -> Result<(), Invalid> {
        at.items("leases", self.leases.len(), CHECK_LEASES_LEASES_MAX)?;
        Ok(())
    }
}

impl Bounded for v1::RunRequest {
    fn check(&self, at: Fields) -> Result<(), Invalid> {
        Ok(())
    }
}

impl Bounded for v1::CancelRequest {
    fn check(&self, at: Fields) -> Result<(), Invalid> {
        Ok(())
    }
}

impl Bounded for v1::DeleteRequest {
    fn check(&self, at: Fields) -> Result<(), Invalid> {
        Ok(())
    }
}

impl Bounded for v1::Filter {
    fn check(&self, at: Fields) -> Result<(), Invalid> {
        at.not_empty("kind", self.kind.as_ref())?;
        at.text("kind", self.kind(), FILTER_KIND_BYTES_MAX)?;
        at.not_empty("finished_from_ms", self.finished_from_ms.as_ref())?;
        at.not_empty("finished_before_ms", self.finished_before_ms.as_ref())?;
        at.at_most_items("labels", self.labels.len(), FILTER_LABELS_MAX)?;
        for text in &self.labels { at.text("labels", text, FILTER_LABELS_BYTES_MAX)?; }
        at.not_empty("group", self.group.as_ref())?;
        at.text("group", self.group(), FILTER_GROUP_BYTES_MAX)?;
        at.not_empty("error", self.error.as_ref())?;
        at.fits("error", self.error().len(), FILTER_ERROR_BYTES_MAX)?;
        at.not_empty("fingerprint", self.fingerprint.as_ref())?;
        at.not_empty("since_ms", self.since_ms.as_ref())?;
        at.not_empty("before_ms", self.before_ms.as_ref())?;
        at.not_empty("payload_contains", self.payload_contains.as_ref())?;
        at.fits("payload_contains", self.payload_contains().len(), FILTER_PAYLOAD_CONTAINS_BYTES_MAX)?;
        Ok(())
    }
}

impl Bounded for v1::CountRequest {
    fn check(&self, at: Fields) -> Result<(), Invalid> {
        if let Some(inner) = &self.filter { inner.check(at)?; }
        Ok(())
    }
}

impl Bounded for v1::ListFailuresRequest {
    fn check(&self, at: Fields) -> Result<(), Invalid> {
        if let Some(inner) = &self.filter { inner.check(at)?; }
        Ok(())
    }
}

impl Bounded for v1::ActRequest {
    fn check(&self, at: Fields) -> Result<(), Invalid> {
        at.at_most_items("ids", self.ids.len(), ACT_IDS_MAX)?;
        Ok(())
    }
}

impl Bounded for v1::GetRequest {
    fn check(&self, at: Fields) -> Result<(), Invalid> {
        at.at_most("wait_ms", self.wait_ms, GET_WAIT_MS_MAX)?;
        Ok(())
    }
}

impl Bounded for v1::ListRequest {
    fn check(&self, at: Fields) -> Result<(), Invalid> {
        at.at_most("page_size", self.page_size, LIST_PAGE_SIZE_MAX)?;
        at.at_most_items("labels", self.labels.len(), LIST_LABELS_MAX)?;
        for text in &self.labels { at.text("labels", text, LIST_LABELS_BYTES_MAX)?; }
        at.not_empty("kind", self.kind.as_ref())?;
        at.text("kind", self.kind(), LIST_KIND_BYTES_MAX)?;
        at.not_empty("group", self.group.as_ref())?;
        at.text("group", self.group(), LIST_GROUP_BYTES_MAX)?;
        at.not_empty("error", self.error.as_ref())?;
        at.fits("error", self.error().len(), LIST_ERROR_BYTES_MAX)?;
        at.not_empty("fingerprint", self.fingerprint.as_ref())?;
        at.not_empty("since_ms", self.since_ms.as_ref())?;
        at.not_empty("before_ms", self.before_ms.as_ref())?;
        at.not_empty("payload_contains", self.payload_contains.as_ref())?;
        at.fits("payload_contains", self.payload_contains().len(), LIST_PAYLOAD_CONTAINS_BYTES_MAX)?;
        Ok(())
    }
}

impl Bounded for v1::GetWorkflowRequest {
    fn check(&self, at: Fields) -> Result<(), Invalid> {
        at.at_most("page_size", self.page_size, GET_WORKFLOW_PAGE_SIZE_MAX)?;
        Ok(())
    }
}

impl Bounded for v1::ListWorkflowsRequest {
    fn check(&self, at: Fields) -> Result<(), Invalid> {
        at.at_most("page_size", self.page_size, LIST_WORKFLOWS_PAGE_SIZE_MAX)?;
        at.not_empty("group", self.group.as_ref())?;
        at.text("group", self.group(), LIST_WORKFLOWS_GROUP_BYTES_MAX)?;
        at.at_most_items("labels", self.labels.len(), LIST_WORKFLOWS_LABELS_MAX)?;
        for text in &self.labels { at.text("labels", text, LIST_WORKFLOWS_LABELS_BYTES_MAX)?; }
        Ok(())
    }
}

impl Bounded for v1::QueueStatsRequest {
    fn check(&self, at: Fields) -> Result<(), Invalid> {
        Ok(())
    }
}

impl Bounded for v1::ListQueuesRequest {
    fn check(&self, at: Fields) -> Result<(), Invalid> {
        at.text("prefix", &self.prefix, LIST_QUEUES_PREFIX_BYTES_MAX)?;
        at.at_most("page_size", self.page_size, LIST_QUEUES_PAGE_SIZE_MAX)?;
        Ok(())
    }
}

impl Bounded for v1::ListWorkersRequest {
    fn check(&self, at: Fields) -> Result<(), Invalid> {
        Ok(())
    }
}

impl Bounded for v1::ListMembersRequest {
    fn check(&self, at: Fields) -> Result<(), Invalid> {
        Ok(())
    }
}

impl Bounded for v1::GetRecordsRequest {
    fn check(&self, at: Fields) -> Result<(), Invalid> {
        at.items("keys", self.keys.len(), GET_RECORDS_KEYS_MAX)?;
        Ok(())
    }
}

impl Bounded for v1::ListRecordsRequest {
    fn check(&self, at: Fields) -> Result<(), Invalid> {
        at.text("prefix", &self.prefix, LIST_RECORDS_PREFIX_BYTES_MAX)?;
        at.at_most("page_size", self.page_size, LIST_RECORDS_PAGE_SIZE_MAX)?;
        Ok(())
    }
}

impl Bounded for v1::WriteRequest {
    fn check(&self, at: Fields) -> Result<(), Invalid> {
        at.text("request_id", &self.request_id, WRITE_REQUEST_ID_BYTES_MAX)?;
        each("effects", &self.effects, |at, item| item.check(at))?;
        at.at_most("wait_ms", self.wait_ms, WRITE_WAIT_MS_MAX)?;
        Ok(())
    }
}

impl Bounded for v1::Effect {
    fn check(&self, at: Fields) -> Result<(), Invalid> {
        if let Some(v1::effect::Effect::Put(inner)) = &self.effect { inner.check(at)?; }
        if let Some(v1::effect::Effect::Add(inner)) = &self.effect { inner.check(at)?; }
        if let Some(v1::effect::Effect::Acquire(inner)) = &self.effect { inner.check(at)?; }
        if let Some(v1::effect::Effect::Create(inner)) = &self.effect { inner.check(at)?; }
        if let Some(v1::effect::Effect::Settle(inner)) = &self.effect { inner.check(at)?; }
        Ok(())
    }
}

impl Bounded for v1::Put {
    fn check(&self, at: Fields) -> Result<(), Invalid> {
        at.fits("value", self.value.len(), PUT_VALUE_BYTES_MAX)?;
        at.at_most("ttl_ms", self.ttl_ms, PUT_TTL_MS_MAX)?;
        Ok(())
    }
}

impl Bounded for v1::Add {
    fn check(&self, at: Fields) -> Result<(), Invalid> {
        at.at_most("ttl_ms", self.ttl_ms, ADD_TTL_MS_MAX)?;
        Ok(())
    }
}

impl Bounded for v1::Acquire {
    fn check(&self, at: Fields) -> Result<(), Invalid> {
        at.text("holder", &self.holder, ACQUIRE_HOLDER_BYTES_MAX)?;
        at.within("lease_ms", self.lease_ms, 100, ACQUIRE_LEASE_MS_MAX)?;
        Ok(())
    }
}

impl Bounded for v1::CreateTask {
    fn check(&self, at: Fields) -> Result<(), Invalid> {
        if let Some(inner) = &self.task { inner.check(at)?; }
        Ok(())
    }
}

impl Bounded for v1::ChangesRequest {
    fn check(&self, at: Fields) -> Result<(), Invalid> {
        at.text("prefix", &self.prefix, CHANGES_PREFIX_BYTES_MAX)?;
        at.at_most("wait_ms", self.wait_ms, CHANGES_WAIT_MS_MAX)?;
        Ok(())
    }
}

impl Bounded for v1::GetRecordRequest {
    fn check(&self, at: Fields) -> Result<(), Invalid> {
        Ok(())
    }
}

impl Bounded for v1::PutRecordRequest {
    fn check(&self, at: Fields) -> Result<(), Invalid> {
        at.fits("value", self.value.len(), PUT_RECORD_VALUE_BYTES_MAX)?;
        at.not_empty("ttl_ms", self.ttl_ms.as_ref())?;
        at.at_most("ttl_ms", self.ttl_ms(), PUT_RECORD_TTL_MS_MAX)?;
        at.text("request_id", &self.request_id, PUT_RECORD_REQUEST_ID_BYTES_MAX)?;
        Ok(())
    }
}

impl Bounded for v1::DeleteRecordRequest {
    fn check(&self, at: Fields) -> Result<(), Invalid> {
        at.text("request_id", &self.request_id, DELETE_RECORD_REQUEST_ID_BYTES_MAX)?;
        Ok(())
    }
}

impl Bounded for v1::AcquireRecordRequest {
    fn check(&self, at: Fields) -> Result<(), Invalid> {
        at.text("holder", &self.holder, ACQUIRE_RECORD_HOLDER_BYTES_MAX)?;
        at.within("lease_ms", self.lease_ms, 100, ACQUIRE_RECORD_LEASE_MS_MAX)?;
        at.at_most("wait_ms", self.wait_ms, ACQUIRE_RECORD_WAIT_MS_MAX)?;
        at.text("request_id", &self.request_id, ACQUIRE_RECORD_REQUEST_ID_BYTES_MAX)?;
        Ok(())
    }
}

impl Bounded for v1::ReleaseRecordRequest {
    fn check(&self, at: Fields) -> Result<(), Invalid> {
        Ok(())
    }
}

impl Bounded for v1::WriteBatchRequest {
    fn check(&self, at: Fields) -> Result<(), Invalid> {
        at.items("writes", self.writes.len(), WRITE_BATCH_WRITES_MAX)?;
        each("writes", &self.writes, |at, item| item.check(at))?;
        Ok(())
    }
}

impl Bounded for v1::QueueSettings {
    fn check(&self, at: Fields) -> Result<(), Invalid> {
        at.at_most("max_attempts", self.max_attempts, QUEUE_SETTINGS_ATTEMPTS_MAX)?;
        at.at_most("max_lease_expirations", self.max_lease_expirations, QUEUE_SETTINGS_LEASE_EXPIRATIONS_MAX)?;
        at.at_most("backoff_initial_ms", self.backoff_initial_ms, QUEUE_SETTINGS_BACKOFF_INITIAL_MS_MAX)?;
        at.at_most("backoff_max_ms", self.backoff_max_ms, QUEUE_SETTINGS_BACKOFF_MS_MAX)?;
        at.at_most("rate_limit", self.rate_limit, QUEUE_SETTINGS_RATE_LIMIT_MAX)?;
        at.at_most("rate_period_ms", self.rate_period_ms, QUEUE_SETTINGS_RATE_PERIOD_MS_MAX)?;
        at.at_most("retention_ms", self.retention_ms, QUEUE_SETTINGS_RETENTION_MS_MAX)?;
        at.at_most("retention_count", self.retention_count, QUEUE_SETTINGS_RETENTION_COUNT_MAX)?;
        at.at_most("group_rate_limit", self.group_rate_limit, QUEUE_SETTINGS_GROUP_RATE_LIMIT_MAX)?;
        at.at_most("group_rate_period_ms", self.group_rate_period_ms, QUEUE_SETTINGS_GROUP_RATE_PERIOD_MS_MAX)?;
        Ok(())
    }
}

impl Bounded for v1::Queue {
    fn check(&self, at: Fields) -> Result<(), Invalid> {
        if let Some(inner) = &self.settings { inner.check(at)?; }
        Ok(())
    }
}

impl Bounded for v1::GetQueueRequest {
    fn check(&self, at: Fields) -> Result<(), Invalid> {
        Ok(())
    }
}

impl Bounded for v1::SetQueueRequest {
    fn check(&self, at: Fields) -> Result<(), Invalid> {
        if let Some(inner) = &self.settings { inner.check(at)?; }
        Ok(())
    }
}

impl Bounded for v1::UpdateQueueRequest {
    fn check(&self, at: Fields) -> Result<(), Invalid> {
        if let Some(inner) = &self.settings { inner.check(at)?; }
        at.at_most_items("reset", self.reset.len(), UPDATE_QUEUE_RESET_MAX)?;
        Ok(())
    }
}

impl Bounded for v1::PauseQueueRequest {
    fn check(&self, at: Fields) -> Result<(), Invalid> {
        Ok(())
    }
}

impl Bounded for v1::ResumeQueueRequest {
    fn check(&self, at: Fields) -> Result<(), Invalid> {
        Ok(())
    }
}

impl Bounded for v1::DeleteQueueRequest {
    fn check(&self, at: Fields) -> Result<(), Invalid> {
        Ok(())
    }
}

impl Bounded for v1::GroupSettings {
    fn check(&self, at: Fields) -> Result<(), Invalid> {
        at.at_most("rate_limit", self.rate_limit, GROUP_SETTINGS_RATE_LIMIT_MAX)?;
        at.at_most("rate_period_ms", self.rate_period_ms, GROUP_SETTINGS_RATE_PERIOD_MS_MAX)?;
        Ok(())
    }
}

impl Bounded for v1::Group {
    fn check(&self, at: Fields) -> Result<(), Invalid> {
        if let Some(inner) = &self.settings { inner.check(at)?; }
        Ok(())
    }
}

impl Bounded for v1::ListGroupsRequest {
    fn check(&self, at: Fields) -> Result<(), Invalid> {
        at.not_empty("group", self.group.as_ref())?;
        at.text("group", self.group(), LIST_GROUPS_GROUP_BYTES_MAX)?;
        at.at_most("page_size", self.page_size, LIST_GROUPS_PAGE_SIZE_MAX)?;
        Ok(())
    }
}

impl Bounded for v1::ListGroupsResponse {
    fn check(&self, at: Fields) -> Result<(), Invalid> {
        each("groups", &self.groups, |at, item| item.check(at))?;
        Ok(())
    }
}

impl Bounded for v1::SetGroupRequest {
    fn check(&self, at: Fields) -> Result<(), Invalid> {
        at.text("group", &self.group, SET_GROUP_GROUP_BYTES_MAX)?;
        if let Some(inner) = &self.settings { inner.check(at)?; }
        Ok(())
    }
}

impl Bounded for v1::UpdateGroupRequest {
    fn check(&self, at: Fields) -> Result<(), Invalid> {
        at.text("group", &self.group, UPDATE_GROUP_GROUP_BYTES_MAX)?;
        if let Some(inner) = &self.settings { inner.check(at)?; }
        at.at_most_items("reset", self.reset.len(), UPDATE_GROUP_RESET_MAX)?;
        Ok(())
    }
}

impl Bounded for v1::PauseGroupRequest {
    fn check(&self, at: Fields) -> Result<(), Invalid> {
        at.text("group", &self.group, PAUSE_GROUP_GROUP_BYTES_MAX)?;
        at.at_most("duration_ms", self.duration_ms, PAUSE_GROUP_DURATION_MS_MAX)?;
        Ok(())
    }
}

impl Bounded for v1::ResumeGroupRequest {
    fn check(&self, at: Fields) -> Result<(), Invalid> {
        at.text("group", &self.group, RESUME_GROUP_GROUP_BYTES_MAX)?;
        Ok(())
    }
}

impl Bounded for v1::DeleteNamespaceRequest {
    fn check(&self, at: Fields) -> Result<(), Invalid> {
        Ok(())
    }
}

impl Bounded for v1::ListNamespacesRequest {
    fn check(&self, at: Fields) -> Result<(), Invalid> {
        at.at_most("page_size", self.page_size, LIST_NAMESPACES_PAGE_SIZE_MAX)?;
        Ok(())
    }
}

impl Bounded for v1::Schedule {
    fn check(&self, at: Fields) -> Result<(), Invalid> {
        if let Some(inner) = &self.task { inner.check(at)?; }
        Ok(())
    }
}

impl Bounded for v1::GetScheduleRequest {
    fn check(&self, at: Fields) -> Result<(), Invalid> {
        Ok(())
    }
}

impl Bounded for v1::SetScheduleRequest {
    fn check(&self, at: Fields) -> Result<(), Invalid> {
        Ok(())
    }
}

impl Bounded for v1::PauseScheduleRequest {
    fn check(&self, at: Fields) -> Result<(), Invalid> {
        Ok(())
    }
}

impl Bounded for v1::ResumeScheduleRequest {
    fn check(&self, at: Fields) -> Result<(), Invalid> {
        Ok(())
    }
}

impl Bounded for v1::DeleteScheduleRequest {
    fn check(&self, at: Fields) -> Result<(), Invalid> {
        Ok(())
    }
}

impl Bounded for v1::RunScheduleRequest {
    fn check(&self, at: Fields) -> Result<(), Invalid> {
        Ok(())
    }
}

impl Bounded for v1::ListSchedulesRequest {
    fn check(&self, at: Fields) -> Result<(), Invalid> {
        at.at_most("page_size", self.page_size, LIST_SCHEDULES_PAGE_SIZE_MAX)?;
        Ok(())
    }
}

impl Bounded for v1::ListSchedulesResponse {
    fn check(&self, at: Fields) -> Result<(), Invalid> {
        each("schedules", &self.schedules, |at, item| item.check(at))?;
        Ok(())
    }
}
