//! The background jobs of a member. They watch its disk and its certificates, notice its removal or a lost log,
//! and keep it from leading while it is fenced or has not applied its log.

pub mod fence;
pub mod disk_usage;
pub mod lost_log;
pub mod reload;
pub mod removal;
pub mod access;
pub mod lagging_leader;
