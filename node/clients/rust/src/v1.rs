//! Generated from the `.proto` files by `cargo xtask generate`. Do not edit.

pub use taskstore_wire::v1::*;

impl crate::method::Method for CreateRequest {
    type Answer = CreateResponse;
    const PATH: &str = "/taskstore.v1.Tasks/Create";
    const CHANGES: bool = true;
}
impl crate::method::Method for CreateBatchRequest {
    type Answer = CreateBatchResponse;
    const PATH: &str = "/taskstore.v1.Tasks/CreateBatch";
    const CHANGES: bool = true;
}
impl crate::method::Method for ClaimRequest {
    type Answer = ClaimResponse;
    const PATH: &str = "/taskstore.v1.Tasks/Claim";
    const CHANGES: bool = true;
    fn wait_ms(&mut self) -> Option<&mut u64> { Some(&mut self.wait_ms) }
}
impl crate::method::Method for ExtendRequest {
    type Answer = ExtendResponse;
    const PATH: &str = "/taskstore.v1.Tasks/Extend";
    const CHANGES: bool = true;
}
impl crate::method::Method for CompleteRequest {
    type Answer = SettleResponse;
    const PATH: &str = "/taskstore.v1.Tasks/Complete";
    const CHANGES: bool = true;
}
impl crate::method::Method for FailRequest {
    type Answer = SettleResponse;
    const PATH: &str = "/taskstore.v1.Tasks/Fail";
    const CHANGES: bool = true;
}
impl crate::method::Method for ReleaseRequest {
    type Answer = SettleResponse;
    const PATH: &str = "/taskstore.v1.Tasks/Release";
    const CHANGES: bool = true;
}
impl crate::method::Method for SettleBatchRequest {
    type Answer = SettleBatchResponse;
    const PATH: &str = "/taskstore.v1.Tasks/SettleBatch";
    const CHANGES: bool = true;
}
impl crate::method::Method for CheckLeasesRequest {
    type Answer = CheckLeasesResponse;
    const PATH: &str = "/taskstore.v1.Tasks/CheckLeases";
    const CHANGES: bool = false;
}
impl crate::method::Method for RunRequest {
    type Answer = SettleResponse;
    const PATH: &str = "/taskstore.v1.Tasks/Run";
    const CHANGES: bool = true;
}
impl crate::method::Method for CancelRequest {
    type Answer = SettleResponse;
    const PATH: &str = "/taskstore.v1.Tasks/Cancel";
    const CHANGES: bool = true;
}
impl crate::method::Method for DeleteRequest {
    type Answer = SettleResponse;
    const PATH: &str = "/taskstore.v1.Tasks/Delete";
    const CHANGES: bool = true;
}
impl crate::method::Method for ActRequest {
    type Answer = ActResponse;
    const PATH: &str = "/taskstore.v1.Tasks/Act";
    const CHANGES: bool = true;
}
impl crate::method::Method for GetRequest {
    type Answer = Task;
    const PATH: &str = "/taskstore.v1.Tasks/Get";
    const CHANGES: bool = false;
    fn wait_ms(&mut self) -> Option<&mut u64> { Some(&mut self.wait_ms) }
}
impl crate::method::Method for ListRequest {
    type Answer = ListResponse;
    const PATH: &str = "/taskstore.v1.Tasks/List";
    const CHANGES: bool = false;
}
impl crate::method::Paged for ListRequest {
    fn page_token(&mut self) -> &mut String { &mut self.page_token }
    fn next(page: &ListResponse) -> &str { &page.next_page_token }
}
impl crate::method::Method for GetWorkflowRequest {
    type Answer = Workflow;
    const PATH: &str = "/taskstore.v1.Tasks/GetWorkflow";
    const CHANGES: bool = false;
}
impl crate::method::Paged for GetWorkflowRequest {
    fn page_token(&mut self) -> &mut String { &mut self.page_token }
    fn next(page: &Workflow) -> &str { &page.next_page_token }
}
impl crate::method::Method for ListWorkflowsRequest {
    type Answer = ListWorkflowsResponse;
    const PATH: &str = "/taskstore.v1.Tasks/ListWorkflows";
    const CHANGES: bool = false;
}
impl crate::method::Paged for ListWorkflowsRequest {
    fn page_token(&mut self) -> &mut String { &mut self.page_token }
    fn next(page: &ListWorkflowsResponse) -> &str { &page.next_page_token }
}
impl crate::method::Method for CountRequest {
    type Answer = CountResponse;
    const PATH: &str = "/taskstore.v1.Tasks/Count";
    const CHANGES: bool = false;
}
impl crate::method::Method for ListFailuresRequest {
    type Answer = ListFailuresResponse;
    const PATH: &str = "/taskstore.v1.Tasks/ListFailures";
    const CHANGES: bool = false;
}
impl crate::method::Method for QueueStatsRequest {
    type Answer = QueueStatsResponse;
    const PATH: &str = "/taskstore.v1.Tasks/QueueStats";
    const CHANGES: bool = false;
}
impl crate::method::Method for ListQueuesRequest {
    type Answer = ListQueuesResponse;
    const PATH: &str = "/taskstore.v1.Tasks/ListQueues";
    const CHANGES: bool = false;
}
impl crate::method::Paged for ListQueuesRequest {
    fn page_token(&mut self) -> &mut String { &mut self.page_token }
    fn next(page: &ListQueuesResponse) -> &str { &page.next_page_token }
}
impl crate::method::Method for ListWorkersRequest {
    type Answer = ListWorkersResponse;
    const PATH: &str = "/taskstore.v1.Tasks/ListWorkers";
    const CHANGES: bool = false;
}
impl crate::method::Method for ListMembersRequest {
    type Answer = ListMembersResponse;
    const PATH: &str = "/taskstore.v1.Tasks/ListMembers";
    const CHANGES: bool = false;
}
impl crate::method::Method for GetRecordsRequest {
    type Answer = GetRecordsResponse;
    const PATH: &str = "/taskstore.v1.Records/Get";
    const CHANGES: bool = false;
}
impl crate::method::Method for ListRecordsRequest {
    type Answer = ListRecordsResponse;
    const PATH: &str = "/taskstore.v1.Records/List";
    const CHANGES: bool = false;
}
impl crate::method::Paged for ListRecordsRequest {
    fn page_token(&mut self) -> &mut String { &mut self.page_token }
    fn next(page: &ListRecordsResponse) -> &str { &page.next_page_token }
}
impl crate::method::Method for WriteRequest {
    type Answer = WriteResponse;
    const PATH: &str = "/taskstore.v1.Records/Write";
    const CHANGES: bool = true;
    fn wait_ms(&mut self) -> Option<&mut u64> { Some(&mut self.wait_ms) }
}
impl crate::method::Method for ChangesRequest {
    type Answer = ChangesResponse;
    const PATH: &str = "/taskstore.v1.Records/Changes";
    const CHANGES: bool = false;
    fn wait_ms(&mut self) -> Option<&mut u64> { Some(&mut self.wait_ms) }
}
impl crate::method::Method for GetQueueRequest {
    type Answer = Queue;
    const PATH: &str = "/taskstore.v1.Queues/Get";
    const CHANGES: bool = false;
}
impl crate::method::Method for SetQueueRequest {
    type Answer = Queue;
    const PATH: &str = "/taskstore.v1.Queues/Set";
    const CHANGES: bool = true;
}
impl crate::method::Method for UpdateQueueRequest {
    type Answer = Queue;
    const PATH: &str = "/taskstore.v1.Queues/Update";
    const CHANGES: bool = true;
}
impl crate::method::Method for PauseQueueRequest {
    type Answer = Queue;
    const PATH: &str = "/taskstore.v1.Queues/Pause";
    const CHANGES: bool = true;
}
impl crate::method::Method for ResumeQueueRequest {
    type Answer = Queue;
    const PATH: &str = "/taskstore.v1.Queues/Resume";
    const CHANGES: bool = true;
}
impl crate::method::Method for DeleteQueueRequest {
    type Answer = Queue;
    const PATH: &str = "/taskstore.v1.Queues/Delete";
    const CHANGES: bool = true;
}
impl crate::method::Method for ListGroupsRequest {
    type Answer = ListGroupsResponse;
    const PATH: &str = "/taskstore.v1.Queues/ListGroups";
    const CHANGES: bool = false;
}
impl crate::method::Paged for ListGroupsRequest {
    fn page_token(&mut self) -> &mut String { &mut self.page_token }
    fn next(page: &ListGroupsResponse) -> &str { &page.next_page_token }
}
impl crate::method::Method for SetGroupRequest {
    type Answer = Group;
    const PATH: &str = "/taskstore.v1.Queues/SetGroup";
    const CHANGES: bool = true;
}
impl crate::method::Method for UpdateGroupRequest {
    type Answer = Group;
    const PATH: &str = "/taskstore.v1.Queues/UpdateGroup";
    const CHANGES: bool = true;
}
impl crate::method::Method for PauseGroupRequest {
    type Answer = Group;
    const PATH: &str = "/taskstore.v1.Queues/PauseGroup";
    const CHANGES: bool = true;
}
impl crate::method::Method for ResumeGroupRequest {
    type Answer = Group;
    const PATH: &str = "/taskstore.v1.Queues/ResumeGroup";
    const CHANGES: bool = true;
}
impl crate::method::Method for DeleteNamespaceRequest {
    type Answer = DeleteNamespaceResponse;
    const PATH: &str = "/taskstore.v1.Queues/DeleteNamespace";
    const CHANGES: bool = true;
}
impl crate::method::Method for ListNamespacesRequest {
    type Answer = ListNamespacesResponse;
    const PATH: &str = "/taskstore.v1.Queues/ListNamespaces";
    const CHANGES: bool = false;
}
impl crate::method::Paged for ListNamespacesRequest {
    fn page_token(&mut self) -> &mut String { &mut self.page_token }
    fn next(page: &ListNamespacesResponse) -> &str { &page.next_page_token }
}
impl crate::method::Method for GetScheduleRequest {
    type Answer = Schedule;
    const PATH: &str = "/taskstore.v1.Schedules/Get";
    const CHANGES: bool = false;
}
impl crate::method::Method for SetScheduleRequest {
    type Answer = Schedule;
    const PATH: &str = "/taskstore.v1.Schedules/Set";
    const CHANGES: bool = true;
}
impl crate::method::Method for PauseScheduleRequest {
    type Answer = Schedule;
    const PATH: &str = "/taskstore.v1.Schedules/Pause";
    const CHANGES: bool = true;
}
impl crate::method::Method for ResumeScheduleRequest {
    type Answer = Schedule;
    const PATH: &str = "/taskstore.v1.Schedules/Resume";
    const CHANGES: bool = true;
}
impl crate::method::Method for DeleteScheduleRequest {
    type Answer = DeleteScheduleResponse;
    const PATH: &str = "/taskstore.v1.Schedules/Delete";
    const CHANGES: bool = true;
}
impl crate::method::Method for RunScheduleRequest {
    type Answer = CreateResponse;
    const PATH: &str = "/taskstore.v1.Schedules/Run";
    const CHANGES: bool = true;
}
impl crate::method::Method for ListSchedulesRequest {
    type Answer = ListSchedulesResponse;
    const PATH: &str = "/taskstore.v1.Schedules/List";
    const CHANGES: bool = false;
}
impl crate::method::Paged for ListSchedulesRequest {
    fn page_token(&mut self) -> &mut String { &mut self.page_token }
    fn next(page: &ListSchedulesResponse) -> &str { &page.next_page_token }
}
impl crate::TaskStoreClient {
    /// Renews a lease (a heartbeat) for its full duration, and optionally reports progress.
    pub async fn extend(&self, request: ExtendRequest) -> Result<ExtendResponse, crate::CallError> {
        self.call(request).await
    }
    /// Marks a task as completed and stores its result.
    pub async fn complete(&self, request: CompleteRequest) -> Result<SettleResponse, crate::CallError> {
        self.call(request).await
    }
    /// Fails the current attempt. The task is retried with exponential backoff, or dead-lettered after its last attempt.
    pub async fn fail(&self, request: FailRequest) -> Result<SettleResponse, crate::CallError> {
        self.call(request).await
    }
    /// Returns a task to its queue, immediately or after a delay, without using up an attempt.
    pub async fn release(&self, request: ReleaseRequest) -> Result<SettleResponse, crate::CallError> {
        self.call(request).await
    }
    /// Completes, fails, releases or extends several leases. Each succeeds or fails on its own, and the results are in request order.
    pub async fn settle_batch(&self, request: SettleBatchRequest) -> Result<SettleBatchResponse, crate::CallError> {
        self.call(request).await
    }
    /// Returns which of a worker's leases may have ended, for example by a cancellation, and which tasks are paused. It writes nothing, so a worker can call it every second. The result is a hint: extend such a lease to find out.
    pub async fn check_leases(&self, request: CheckLeasesRequest) -> Result<CheckLeasesResponse, crate::CallError> {
        self.call(request).await
    }
    /// Retries a task now. A dead-lettered or cancelled task is redriven with all its attempts, and an expired one loses its expiration. For a workflow step, this also retries the steps before it.
    pub async fn run(&self, request: RunRequest) -> Result<SettleResponse, crate::CallError> {
        self.call(request).await
    }
    /// Cancels a task. If it is running, its worker loses the lease. If it is dead-lettered, a bulk retry skips it. For a workflow step, this also cancels the steps before it, and spares cleanup steps.
    pub async fn cancel(&self, request: CancelRequest) -> Result<SettleResponse, crate::CallError> {
        self.call(request).await
    }
    /// Deletes a task in any state and frees its id. For a workflow's last step, this deletes all steps.
    pub async fn delete(&self, request: DeleteRequest) -> Result<SettleResponse, crate::CallError> {
        self.call(request).await
    }
    /// Bulk action: retries, cancels or deletes tasks by id or by filter. Each succeeds or fails on its own.
    pub async fn act(&self, request: ActRequest) -> Result<ActResponse, crate::CallError> {
        self.call(request).await
    }
    /// Returns a task. A finished task can be read until its retention ends.
    pub async fn get(&self, request: GetRequest) -> Result<Task, crate::CallError> {
        self.call(request).await
    }
    /// Lists a queue's tasks that match all given fields, in creation order or newest first. Paginated.
    pub async fn list(&self, request: ListRequest) -> Result<ListResponse, crate::CallError> {
        self.call(request).await
    }
    /// Returns the workflow that a task belongs to: the tasks that parent links connect. Its steps are paginated.
    pub async fn get_workflow(&self, request: GetWorkflowRequest) -> Result<Workflow, crate::CallError> {
        self.call(request).await
    }
    /// Lists a namespace's workflows, newest first. Omits those with a step that the caller may not read. Paginated.
    pub async fn list_workflows(&self, request: ListWorkflowsRequest) -> Result<ListWorkflowsResponse, crate::CallError> {
        self.call(request).await
    }
    /// Counts the tasks that match a filter. With an action, it is a dry run of that bulk action.
    pub async fn count(&self, request: CountRequest) -> Result<CountResponse, crate::CallError> {
        self.call(request).await
    }
    /// Groups a queue's retrying and dead-lettered tasks by the cause of their last error.
    pub async fn list_failures(&self, request: ListFailuresRequest) -> Result<ListFailuresResponse, crate::CallError> {
        self.call(request).await
    }
    /// Returns a queue's task counts.
    pub async fn queue_stats(&self, request: QueueStatsRequest) -> Result<QueueStatsResponse, crate::CallError> {
        self.call(request).await
    }
    /// Lists queues with their task counts, sorted by name. Paginated.
    pub async fn list_queues(&self, request: ListQueuesRequest) -> Result<ListQueuesResponse, crate::CallError> {
        self.call(request).await
    }
    /// Lists the workers that have recently claimed from each queue, including idle ones.
    pub async fn list_workers(&self, request: ListWorkersRequest) -> Result<ListWorkersResponse, crate::CallError> {
        self.call(request).await
    }
    /// Returns the status of every cluster member. Works without a leader.
    pub async fn list_members(&self, request: ListMembersRequest) -> Result<ListMembersResponse, crate::CallError> {
        self.call(request).await
    }
    /// Returns the records with these keys, from one consistent snapshot. Missing keys are omitted.
    pub async fn get_records(&self, request: GetRecordsRequest) -> Result<GetRecordsResponse, crate::CallError> {
        self.call(request).await
    }
    /// Lists records by key prefix, sorted by key. Paginated.
    pub async fn list_records(&self, request: ListRecordsRequest) -> Result<ListRecordsResponse, crate::CallError> {
        self.call(request).await
    }
    /// Watch: returns the current state of each record that changed after a revision, so intermediate values may be skipped. Long-polls for up to wait_ms.
    pub async fn changes(&self, request: ChangesRequest) -> Result<ChangesResponse, crate::CallError> {
        self.call(request).await
    }
    /// Returns a queue's settings and task counts.
    pub async fn get_queue(&self, request: GetQueueRequest) -> Result<Queue, crate::CallError> {
        self.call(request).await
    }
    /// Replaces a queue's settings, creating the queue if necessary. Omitted settings revert to their defaults. A paused queue stays paused.
    pub async fn set_queue(&self, request: SetQueueRequest) -> Result<Queue, crate::CallError> {
        self.call(request).await
    }
    /// Changes some of a queue's settings atomically and keeps the others, creating the queue if necessary. In JSON, null resets a setting and 0 is rejected.
    pub async fn update_queue(&self, request: UpdateQueueRequest) -> Result<Queue, crate::CallError> {
        self.call(request).await
    }
    /// Pauses a queue, so that claims return none of its tasks. Running tasks continue, and new tasks are accepted.
    pub async fn pause_queue(&self, request: PauseQueueRequest) -> Result<Queue, crate::CallError> {
        self.call(request).await
    }
    /// Resumes a paused queue.
    pub async fn resume_queue(&self, request: ResumeQueueRequest) -> Result<Queue, crate::CallError> {
        self.call(request).await
    }
    /// Deletes a queue with its settings and finished tasks. An interrupted delete keeps the settings and the pause; repeat it to finish. A queue without settings is removed automatically when it is empty.
    pub async fn delete_queue(&self, request: DeleteQueueRequest) -> Result<Queue, crate::CallError> {
        self.call(request).await
    }
    /// Lists a queue's largest groups and why each waits, or the groups that have their own settings.
    pub async fn list_groups(&self, request: ListGroupsRequest) -> Result<ListGroupsResponse, crate::CallError> {
        self.call(request).await
    }
    /// Replaces the limits of one group, which override the queue's limits per group. A paused group stays paused.
    pub async fn set_group(&self, request: SetGroupRequest) -> Result<Group, crate::CallError> {
        self.call(request).await
    }
    /// Changes some limits of one group atomically and keeps the others. In JSON, null resets a limit and 0 is rejected.
    pub async fn update_group(&self, request: UpdateGroupRequest) -> Result<Group, crate::CallError> {
        self.call(request).await
    }
    /// Pauses one group, until it is resumed or for a time. Replaces an earlier pause.
    pub async fn pause_group(&self, request: PauseGroupRequest) -> Result<Group, crate::CallError> {
        self.call(request).await
    }
    /// Resumes a paused group.
    pub async fn resume_group(&self, request: ResumeGroupRequest) -> Result<Group, crate::CallError> {
        self.call(request).await
    }
    /// Deletes this store's copy of a namespace that a split has moved to another store: its tasks, queues, records and schedules. Rejected with WRONG_STATE for any other namespace. Requires Manage on the whole namespace.
    pub async fn delete_namespace(&self, request: DeleteNamespaceRequest) -> Result<DeleteNamespaceResponse, crate::CallError> {
        self.call(request).await
    }
    /// Lists the namespaces in which the caller may read something, with their use of memory and storage.
    pub async fn list_namespaces(&self, request: ListNamespacesRequest) -> Result<ListNamespacesResponse, crate::CallError> {
        self.call(request).await
    }
    /// Returns a schedule.
    pub async fn get_schedule(&self, request: GetScheduleRequest) -> Result<Schedule, crate::CallError> {
        self.call(request).await
    }
    /// Creates or replaces a schedule. The next tick moves only if cron, time_zone, every_ms or paused changes.
    pub async fn set_schedule(&self, request: SetScheduleRequest) -> Result<Schedule, crate::CallError> {
        self.call(request).await
    }
    /// Pauses a schedule. Ticks missed while it is paused are not caught up.
    pub async fn pause_schedule(&self, request: PauseScheduleRequest) -> Result<Schedule, crate::CallError> {
        self.call(request).await
    }
    /// Resumes a paused schedule.
    pub async fn resume_schedule(&self, request: ResumeScheduleRequest) -> Result<Schedule, crate::CallError> {
        self.call(request).await
    }
    /// Deletes a schedule if it exists. Tasks that it has created remain.
    pub async fn delete_schedule(&self, request: DeleteScheduleRequest) -> Result<DeleteScheduleResponse, crate::CallError> {
        self.call(request).await
    }
    /// Lists a namespace's schedules, sorted by name. Paginated.
    pub async fn list_schedules(&self, request: ListSchedulesRequest) -> Result<ListSchedulesResponse, crate::CallError> {
        self.call(request).await
    }
}
