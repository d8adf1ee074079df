//! The parts that all Kubernetes objects have in common.

use crds::MemberId;
use jiff::Timestamp;

/// The owner of an object, by its controller reference.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Owner {
    /// The cluster as it exists now.
    Ours,
    /// The owner is another object, most often an earlier cluster of this name. Garbage collection removes
    /// the object then.
    Other,
    Nobody,
}

/// A member's pod or volume as it was seen. A change is refused if the object has moved since.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Seen {
    pub member: MemberId,
    pub uid: String,
    pub version: String,
}

/// Whether an object is being deleted.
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

/// A request that the API server has refused. If this is lost, the request is refused once more.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Refused<T> {
    /// The size or the drill that the request was for.
    pub about: T,
    /// The API server's message.
    pub words: String,
    pub at: Timestamp,
}
