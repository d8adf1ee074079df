//! The phases of a member.

use state::model::Level;
use taskstore_proto::v1::MemberPhase;

/// Phases only advance in this order, except that a stop can happen at any time.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Phase {
    /// The volume is empty and unstamped. The member waits for `format`.
    Blank,
    /// The volume is stamped and otherwise empty. The member waits for `initialize` or a leader.
    Empty,
    /// The member is reading its log, or has not caught up since startup.
    Recovering,
    Serving,
    Stopping,
    /// The volume failed its checks. Raft is not started.
    Damaged(String),
    /// The volume is at this feature level, which the build does not support. Raft is not started.
    TooOld(Level),
    /// The member has learned of its removal. It never starts again.
    Removed,
}

/// Whether a member should get clients. Once it is ready, only a stop, a fence, a seal or an expired clearance changes
/// that, never an election or load.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Readiness {
    Ready,
    /// The reason, for display.
    NotReady(String),
}

impl Phase {
    pub fn message(&self) -> MemberPhase {
        match self {
            Phase::Blank => MemberPhase::Blank,
            Phase::Empty => MemberPhase::Empty,
            Phase::Recovering => MemberPhase::Recovering,
            Phase::Serving => MemberPhase::Serving,
            Phase::Stopping => MemberPhase::Stopping,
            Phase::Damaged(_) => MemberPhase::Damaged,
            Phase::TooOld(_) => MemberPhase::TooOld,
            Phase::Removed => MemberPhase::Removed,
        }
    }

    /// The phase as text, as in "the member is too old".
    pub fn name(&self) -> String {
        let name = self.message().as_str_name();
        let name = name.trim_start_matches("MEMBER_PHASE_");
        name.replace('_', " ").to_lowercase()
    }
}
