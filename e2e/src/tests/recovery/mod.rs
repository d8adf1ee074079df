//! Recovery from quorum loss, from existing volumes and from bugs in the state machine.

pub mod divergence;
pub mod from_claims;
pub mod partition;
pub mod quorum_loss;
pub mod replay_crashes;
pub mod survivors;
pub mod velero;
