//! Metadata that all Kubernetes objects share.

use crds::MemberId;
use jiff::Timestamp;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Owner {
    Ours,
    /// Usually a previous cluster with this name, in which case garbage collection deletes the object.
    Other,
    Nobody,
}

/// UID and resourceVersion of a member's pod or PVC, for use as preconditions of a write.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct VersionedRef {
    pub member: MemberId,
    pub uid: String,
    pub version: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Lifecycle {
    Present,
    Deleting,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Object {
    pub uid: String,
    pub version: String,
    pub owner: Owner,
    /// Whether the fields that we set differ from what we render.
    pub drift: Drift,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Drift {
    None,
    Changed,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Rejected<T> {
    pub subject: T,
    pub message: String,
    pub at: Timestamp,
}
