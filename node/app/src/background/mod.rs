//! A member's background jobs. They monitor disk usage and access rules, grow the log, reload certificates, detect
//! removal and log loss, and transfer leadership away from a fenced, lagging or stalled member.

pub mod access;
pub mod capacity;
pub mod disk_usage;
pub mod disk_watchdog;
pub mod fence;
pub mod lagging_leader;
pub mod log_growth;
pub mod lost_log;
pub mod oidc_keys;
pub mod reload;
pub mod removal;
pub mod stalled_leader;
