//! Recovery from quorum loss and from existing volumes.

pub mod from_claims;
pub mod partition;
pub mod quorum_loss;
pub mod survivors;
pub mod velero;
