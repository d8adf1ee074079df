//! Per-queue indexes that decide which task a claim gets next. They are rebuilt from the rows on load.

mod available;
mod dispatch;
mod groups;
mod index;
mod seq_set;

#[cfg(test)]
pub(crate) use self::available::AvailableTasks;
pub(crate) use self::index::*;
pub(crate) use self::seq_set::SeqSet;
