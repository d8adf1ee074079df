//! The description of an action, for people, metrics and the rest of the operator.

use std::collections::BTreeSet;

use crds::MemberId;

/// A fact that the safety of an action depends on. `apply` reads it again, uncached, right before the action.
pub enum Recheck {
    /// The member's volume has this UID, and is in use.
    Volume(MemberId, String),
    /// The disruption budget allows a change to these voters.
    Voters(BTreeSet<MemberId>),
    /// The disruption budget and the other voters can spare this one.
    Spared(MemberId, BTreeSet<MemberId>),
    /// No pod of an incarnation before that of `new` is left. The user may accept any but that of `source`.
    EarlierPodsGone { source: MemberId, new: MemberId },
}

#[derive(Default)]
pub struct Row {
    /// A word for events and metrics.
    pub kind: &'static str,
    /// A line for people.
    pub words: String,
    /// Why the action can do no harm, even when planned twice, late, or by a second operator.
    pub is_safe_because: &'static str,
    pub rechecks: Vec<Recheck>,
    /// Whether an Event tells of the action.
    pub is_news: bool,
    /// Whether the Event of the action is a warning.
    pub warns: bool,
    /// Whether the action repairs members or their objects. The cluster is not settled while such an action is planned.
    pub heals: bool,
    /// Whether the pass goes on if the API server refuses the action. A quota, a policy or a field of the spec may
    /// be a lasting cause, which must not keep the operator from healing other members or from removing some.
    pub may_wait: bool,
    /// Whether only the operator's memory tells if the action was ordered before.
    pub is_order: bool,
}

impl Row {
    pub fn new(kind: &'static str, words: impl Into<String>, safe: &'static str) -> Self {
        Self {
            kind,
            words: words.into(),
            is_safe_because: safe,
            is_news: true,
            ..Self::default()
        }
    }

    pub fn after(mut self, rechecks: impl IntoIterator<Item = Recheck>) -> Self {
        self.rechecks.extend(rechecks);
        self
    }

    /// Marks a check that mostly changes nothing, or an order whose result a later action reports.
    pub fn no_news(mut self) -> Self {
        self.is_news = false;
        self
    }

    pub fn heals(mut self) -> Self {
        self.heals = true;
        self
    }

    pub fn may_wait(mut self) -> Self {
        self.may_wait = true;
        self
    }

    pub fn order(mut self) -> Self {
        self.is_order = true;
        self
    }
}
