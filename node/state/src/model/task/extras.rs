//! What only some tasks have. The others use no memory for it.

use std::sync::Arc;

use crate::model::{
    AttemptError, DetailsRow, LegacyLink, Phase, Seq, Step, TaskRow, TaskState, WallTime, When,
};

/// `format/extras.rs` stores and hashes each field, `charge::extras` charges it, and `TaskIndex::track` indexes it.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Extras {
    pub unique_key: Option<Arc<str>>,
    pub group: Option<Arc<str>>,
    /// The errors of the last attempts, oldest first.
    pub errors: Option<Box<[AttemptError]>>,
    pub details: Option<Box<DetailsRow>>,
    pub link: Option<Box<Link>>,
}

/// A task's place in its workflow. All steps of a workflow have the same variant.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Link {
    Step(Step),
    Legacy(LegacyLink),
}

static NONE: Extras = Extras {
    unique_key: None,
    group: None,
    errors: None,
    details: None,
    link: None,
};

impl Extras {
    pub(crate) fn into_stored(self) -> Option<Box<Extras>> {
        (self != NONE).then(|| Box::new(self))
    }
}

impl TaskRow {
    pub fn extras(&self) -> &Extras {
        self.extras.as_deref().unwrap_or(&NONE)
    }

    pub(crate) fn change_extras<T>(&mut self, change: impl FnOnce(&mut Extras) -> T) -> T {
        let changed = change(self.extras.get_or_insert_default());
        self.extras.take_if(|extras| **extras == NONE);
        changed
    }

    pub(crate) fn group(&self) -> Option<&Arc<str>> {
        self.extras().group.as_ref()
    }

    pub fn details(&self) -> Option<&DetailsRow> {
        self.extras().details.as_deref()
    }

    pub fn errors(&self) -> &[AttemptError] {
        self.extras().errors.as_deref().unwrap_or_default()
    }

    pub(crate) fn has_labels(&self, labels: &[String]) -> bool {
        let own = self.details().map_or(&[][..], |it| &it.details.labels);
        labels
            .iter()
            .all(|label| own.iter().any(|it| **it == **label))
    }

    pub(crate) fn step(&self) -> Option<&Step> {
        match self.extras().link.as_deref()? {
            Link::Step(step) => Some(step),
            Link::Legacy(_) => None,
        }
    }

    pub(crate) fn step_mut(&mut self) -> Option<&mut Step> {
        match self.extras.as_mut()?.link.as_deref_mut()? {
            Link::Step(step) => Some(step),
            Link::Legacy(_) => None,
        }
    }

    pub(crate) fn legacy_link(&self) -> Option<&LegacyLink> {
        match self.extras().link.as_deref()? {
            Link::Legacy(link) => Some(link),
            Link::Step(_) => None,
        }
    }

    /// It may have been deleted.
    pub(crate) fn parent(&self) -> Option<Seq> {
        match self.extras().link.as_deref()? {
            Link::Step(step) => step.parent,
            Link::Legacy(link) => link.parent,
        }
    }

    /// The last millisecond at which a worker may first claim the task.
    pub(crate) fn expires_ms(&self) -> Option<WallTime> {
        let (own, step) = (self.details().map(|it| it.details.expires_ms), self.step());
        let own = own
            .filter(|at| *at != WallTime::NONE && step.is_none_or(|it| it.when != When::Cleanup));
        match step.is_some_and(|it| it.is_held) {
            true => Some(WallTime(self.not_before_ms.0.saturating_sub(1))),
            false => own,
        }
    }

    /// `expires_ms`, if the task can expire as it is now. A step does so only in its turn.
    pub(crate) fn expiration(&self) -> Option<WallTime> {
        let history = self.history();
        let awaits_turn = history.phase == Phase::Pending && self.step().is_some();
        let can_expire =
            history.token == 0 && !TaskState::FINISHED.contains(&self.state()) && !awaits_turn;
        self.expires_ms().filter(|_| can_expire)
    }

    pub(crate) fn is_expired(&self, now: WallTime) -> bool {
        self.history().token == 0 && self.expires_ms().is_some_and(|at| at < now)
    }

    /// Lets an expired task run.
    pub(crate) fn clear_expiration(&mut self) {
        match self.step_mut() {
            Some(step) if step.is_held => step.is_held = false,
            _ => self.change_extras(|extras| {
                if let Some(row) = &mut extras.details {
                    row.details.expires_ms = WallTime::NONE;
                }
            }),
        }
    }
}
