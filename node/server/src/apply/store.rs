//! What an apply reads from a store, and what it writes.

use taskstore_wire::v1;

use crate::error::{ApiResult, Problem};

/// One namespace of a store.
pub trait Store: Sync {
    type Error;

    /// Converts a problem that was found without asking the store.
    fn error(problem: Problem) -> Self::Error;

    fn namespace(&self) -> String;

    /// The TaskStoreNamespace that declares the items, if any.
    fn owner(&self) -> Option<&str> {
        None
    }

    fn queue(&self, name: &str) -> impl Future<Output = Result<v1::Queue, Self::Error>> + Send;

    /// Whether an SQS client created the queue.
    fn is_sqs_queue(&self, name: &str) -> impl Future<Output = Result<bool, Self::Error>> + Send;

    fn schedule(
        &self,
        name: &str,
    ) -> impl Future<Output = Result<Option<v1::Schedule>, Self::Error>> + Send;

    fn write(&self, write: Write) -> impl Future<Output = Result<Object, Self::Error>> + Send;
}

#[derive(Debug, Clone)]
pub enum Write {
    UpdateQueue(v1::UpdateQueueRequest),
    PauseQueue(v1::PauseQueueRequest),
    ResumeQueue(v1::ResumeQueueRequest),
    SetSchedule(Box<v1::SetScheduleRequest>),
    DeleteSchedule(v1::DeleteScheduleRequest),
}

#[derive(Debug)]
pub enum Object {
    Queue(Box<v1::Queue>),
    Schedule(Box<v1::Schedule>),
    None,
}

/// The difference between an item and the store.
pub struct Plan {
    /// In words. Empty if the store matches.
    pub changes: Vec<String>,
    /// What the store will have.
    pub object: Object,
    pub(super) writes: Vec<Write>,
    /// Why the store would reject the writes, given its current contents.
    pub(super) conflict: ApiResult<()>,
}
