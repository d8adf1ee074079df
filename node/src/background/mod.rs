//! The background jobs of a member. They watch its disk and its certificates, notice its removal or a lost log,
//! and keep it from leading while it is fenced or has not applied its log.

pub mod fence;
pub mod high_water;
pub mod lost_log;
pub mod reload;
pub mod removal;
pub mod rules;
pub mod unserving;
