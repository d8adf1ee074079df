//! The stored form of a task's extras: a row for each part, so that a new part changes no earlier task's hash.

use std::borrow::Cow;

use super::{InvalidSnapshot, Row};
use crate::model::{Extras, LegacyLink, Link, Seq, TaskRow};

/// A kind of row that belongs to a task.
#[derive(Debug, Clone, Copy)]
pub(super) enum Extra {
    Key,
    Links,
    LegacyChildren,
    Errors,
    Details,
    LegacyStep,
    LegacyWorkflow,
    Step,
}

impl Extra {
    pub const ALL: [Extra; 8] = [
        Extra::Key,
        Extra::Links,
        Extra::LegacyChildren,
        Extra::Errors,
        Extra::Details,
        Extra::LegacyStep,
        Extra::LegacyWorkflow,
        Extra::Step,
    ];

    pub fn of(self, task: &TaskRow) -> Option<Row<'_>> {
        let (seq, extras, legacy) = (task.seq, task.extras.as_deref()?, task.legacy_link());
        Some(match self {
            Extra::Key => Row::Key(seq, Cow::Borrowed(extras.unique_key.as_deref()?)),
            Extra::Links => match (extras.group.as_ref(), legacy.and_then(|it| it.parent)) {
                (None, None) => return None,
                (group, parent) => Row::Links {
                    seq,
                    group: group.cloned(),
                    parent,
                    has_counted: legacy.is_some_and(|it| it.has_counted),
                },
            },
            Extra::LegacyChildren => Row::LegacyChildren(seq, legacy?.children?),
            Extra::Errors => {
                let errors = extras.errors.as_deref()?;
                let starts = errors.iter().map(|error| &error.start);
                match starts.clone().any(Option::is_some) {
                    true => Row::StartedErrors(seq, errors.into(), starts.cloned().collect()),
                    false => Row::Errors(seq, errors.into()),
                }
            }
            Extra::Details => Row::Details(seq, Cow::Borrowed(extras.details.as_deref()?)),
            Extra::LegacyStep => Row::LegacyStep(seq, legacy?.step?),
            Extra::LegacyWorkflow => Row::LegacyWorkflow(seq, legacy?.workflow?),
            Extra::Step => Row::Step(seq, *task.step()?),
        })
    }
}

impl Extras {
    /// Takes in a row of the task `seq`.
    pub(crate) fn load(&mut self, seq: Seq, row: Row<'_>) -> Result<(), InvalidSnapshot> {
        let mut legacy = LegacyLink::default();
        if let Some(Link::Legacy(link)) = self.link.as_deref() {
            legacy = link.clone();
        }
        let is_step = matches!(self.link.as_deref(), Some(Link::Step(_)));
        let is_duplicate = match row {
            Row::Key(_, key) => self.unique_key.replace(key.into()).is_some(),
            Row::Links {
                group,
                parent,
                has_counted,
                ..
            } => {
                let had_group = std::mem::replace(&mut self.group, group).is_some();
                legacy.has_counted = has_counted;
                std::mem::replace(&mut legacy.parent, parent).is_some() || had_group
            }
            Row::LegacyChildren(_, counts) => legacy.children.replace(counts).is_some(),
            Row::Errors(_, errors) => self.errors.replace(errors.into()).is_some(),
            Row::StartedErrors(_, errors, starts) => {
                let mut errors = errors.into_owned();
                errors
                    .iter_mut()
                    .zip(starts)
                    .for_each(|(error, start)| error.start = start);
                self.errors.replace(errors.into()).is_some()
            }
            Row::Details(_, row) => self.details.replace(Box::new(row.into_owned())).is_some(),
            Row::LegacyStep(_, step) => legacy.step.replace(step).is_some(),
            Row::LegacyWorkflow(_, last) => legacy.workflow.replace(last).is_some(),
            Row::Step(_, step) => self.link.replace(Box::new(Link::Step(step))).is_some(),
            _ => false,
        };
        let is_legacy = legacy != LegacyLink::default();
        if is_duplicate || is_legacy && is_step {
            return Err(InvalidSnapshot(format!(
                "a row of task {seq} is duplicated"
            )));
        }
        if is_legacy {
            self.link = Some(Box::new(Link::Legacy(legacy)));
        }
        Ok(())
    }
}
