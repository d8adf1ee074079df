//! Metadata that all Kubernetes objects share.

use crds::MemberId;
use jiff::Timestamp;

/// The owner of an object, by its controller reference.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Owner {
    /// The cluster as it exists now.
    Ours,
    /// Usually a previous cluster with this name, in which case garbage collection deletes the object.
    Other,
    Nobody,
}

/// UID and resourceVersion of a member's pod or PVC, for use as preconditions of a write.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Seen {
    pub member: MemberId,
    pub uid: String,
    pub version: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Life {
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

/// A request that the API server rejected.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Refused<T> {
    /// What was requested.
    pub about: T,
    pub words: String,
    pub at: Timestamp,
}
