//! The memory that each row is charged, in bytes, with its index entries. The constants were measured and rounded up.
//! Charges decide what apply rejects and evicts, so changing one requires a new feature level.

use super::{
    Details, Extras, GroupRow, GroupWindowRow, Link, Name, RecordRow, ScheduleRow, SettingsRow,
    TaskId, TaskRow,
};

/// A completed task with a short error. A waiting one takes a third less, but needs room to complete.
const TASK_BYTES: u64 = 330;
/// The part of an error that `TASK_BYTES` covers. The rest is history.
pub const ERROR_BYTES_KEPT: usize = 32;
pub const LEASE_BYTES: u64 = 512;
pub const STEP_BYTES: u64 = 360;
/// The parts of a `LegacyLink`.
pub const LEGACY_CHILDREN_BYTES: u64 = 100;
pub const LEGACY_STEP_BYTES: u64 = 150;
pub const LEGACY_WORKFLOW_BYTES: u64 = 150;
/// Added to the size of a transaction's outcome, for its namespace and index entry.
pub const OUTCOME_BYTES: u64 = 32;

fn text(text: &str) -> u64 {
    text.len() as u64
}

pub fn new_task(id: &TaskId, kind: &str, content_type: &str) -> u64 {
    let id = id.allocated_text().map_or(0, |id| 24 + text(id));
    TASK_BYTES + id + text(kind) + text(content_type)
}

/// Includes the result and the extras, but no errors.
pub fn task(row: &TaskRow) -> u64 {
    let result = row.result_bytes() - row.history().error.as_deref().map_or(0, text);
    let own = new_task(&row.id, &row.texts.kind, &row.texts.content_type);
    own + result + row.extras.as_deref().map_or(0, extras)
}

fn extras(extras: &Extras) -> u64 {
    let Extras {
        unique_key: key,
        group,
        errors: _,
        details: row,
        link,
    } = extras;
    let (link_bytes, has_legacy_parent) = match link.as_deref() {
        None => (0, false),
        Some(Link::Step(_)) => (STEP_BYTES, false),
        Some(Link::Legacy(link)) => {
            let bytes = link.children.map_or(0, |_| LEGACY_CHILDREN_BYTES)
                + link.step.map_or(0, |_| LEGACY_STEP_BYTES)
                + link.workflow.map_or(0, |_| LEGACY_WORKFLOW_BYTES);
            (bytes, link.parent.is_some())
        }
    };
    let group = group.as_deref().or(has_legacy_parent.then_some(""));
    key.as_deref().map_or(0, unique_key)
        + group.map_or(0, links)
        + row
            .as_ref()
            .map_or(0, |row| details(&row.details, &row.progress))
        + link_bytes
}

pub fn long_error(row: &TaskRow) -> u64 {
    let error = row.history().error.as_deref().map_or(0, text);
    error.saturating_sub(ERROR_BYTES_KEPT as u64)
}

pub fn unique_key(key: &str) -> u64 {
    220 + text(key)
}

/// A task's membership in a group, and the parent of its `LegacyLink`.
pub fn links(group: &str) -> u64 {
    180 + text(group)
}

/// A group with unfinished tasks.
pub fn group(name: &str) -> u64 {
    850 + text(name)
}

pub fn group_window(row: &GroupWindowRow) -> u64 {
    400 + text(&row.group) + row.starts.bytes()
}

pub fn group_override(row: &GroupRow) -> u64 {
    match row.is_default() {
        true => 0,
        false => 400 + text(&row.group),
    }
}

pub fn details(details: &Details, progress: &str) -> u64 {
    200 + details.bytes() as u64 + text(progress)
}

/// Includes its settings, so that a full namespace can still pause a queue.
pub fn queue(name: &Name) -> u64 {
    2_400 + text(name.as_str())
}

/// The window of a rate limit at its largest.
pub fn settings(row: &SettingsRow) -> u64 {
    32 * u64::from(row.settings.0.rate_limit).min(128)
}

/// Also the charge of a tombstone.
pub fn record(row: &RecordRow) -> u64 {
    let lease = row.lease.as_ref();
    250 + row.bytes() + lease.map_or(0, |lease| 80 + text(&lease.holder))
}

pub fn schedule(row: &ScheduleRow) -> u64 {
    800 + row.bytes()
}
