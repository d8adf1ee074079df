//! Per-queue indexes that decide which task a claim gets next. They are rebuilt from the rows on load.

mod available;
mod dispatch;
mod groups;
mod index;
mod seq_set;

pub(crate) use self::index::*;
#[cfg(test)]
pub(crate) use self::{available::AvailableTasks, seq_set::SeqSet};
