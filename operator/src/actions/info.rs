//! Metadata of an action, for Events, metrics and `apply`.

use std::collections::BTreeSet;

use crds::MemberId;

/// A safety precondition that `apply` verifies against the API server right before the action.
pub enum Recheck {
    /// The member's volume has this UID, and is in use.
    Volume(MemberId, String),
    /// The PDB allows a change to these voters.
    Voters(BTreeSet<MemberId>),
    /// The quorum tolerates this voter going down.
    VoterDown(MemberId, BTreeSet<MemberId>),
    /// No pod of an incarnation older than `new` is left. The user may waive this for any member but `source`.
    EarlierPodsGone { source: MemberId, new: MemberId },
}

#[derive(Default)]
pub struct ActionInfo {
    /// The Event reason and metric label. Users match on it, so it must not change.
    pub kind: &'static str,
    pub message: String,
    /// Why the action can do no harm, even when planned twice, late, or by a second operator.
    pub safety: &'static str,
    pub rechecks: Vec<Recheck>,
    /// Replaces `message` in the Event, where Raft and planning details do not help.
    pub note: Option<String>,
    pub emits_event: bool,
    /// The action is logged even without an Event.
    pub is_logged: bool,
    pub warns: bool,
    /// The action repairs a member or its objects, so the cluster is not settled while it is planned.
    pub heals: bool,
    /// The reconcile continues if the API server rejects the action. A quota or policy may keep rejecting it, and that
    /// must not block healing or scaling in.
    pub is_optional: bool,
    /// Only the operator's memory knows whether this was already sent.
    pub is_tracked_in_memory: bool,
}

impl ActionInfo {
    pub fn new(kind: &'static str, message: impl Into<String>, safe: &'static str) -> Self {
        Self {
            kind,
            message: message.into(),
            safety: safe,
            emits_event: true,
            ..Self::default()
        }
    }

    pub fn recheck_first(mut self, rechecks: impl IntoIterator<Item = Recheck>) -> Self {
        self.rechecks.extend(rechecks);
        self
    }

    /// For checks that rarely change anything, and requests whose result a later action reports.
    pub fn no_event(mut self) -> Self {
        self.emits_event = false;
        self
    }

    /// For bookkeeping that follows from another action.
    pub fn log_only(mut self) -> Self {
        self.is_logged = true;
        self.no_event()
    }

    pub fn note(mut self, note: String) -> Self {
        self.note = Some(note);
        self
    }

    pub fn heals(mut self) -> Self {
        self.heals = true;
        self
    }

    pub fn optional(mut self) -> Self {
        self.is_optional = true;
        self
    }

    pub fn tracked_in_memory(mut self) -> Self {
        self.is_tracked_in_memory = true;
        self
    }
}
