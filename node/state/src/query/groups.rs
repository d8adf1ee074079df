//! Lists the groups of a queue, and tells why their tasks wait.

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use taskstore_proto::v1::{self, Wait};

use crate::data::State;
use crate::model::{EffectiveGroupSettings, Name, Pause, QueueId, WallTime};

/// Groups scanned per step.
const STEP_GROUPS: usize = 5_000;

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct GroupQuery {
    pub namespace: Name,
    pub queue: Name,
    pub selection: GroupSelection,
    pub page_size: u32,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub enum GroupSelection {
    Largest,
    /// Those with their own settings, from this name on.
    Overridden(String),
    One(String),
}

/// The largest groups so far. There may be millions, and apply is blocked while a step reads the state.
#[derive(Default)]
pub struct GroupScan {
    largest: BTreeSet<(Reverse<u64>, Arc<str>)>,
    after: Arc<str>,
}

impl State {
    /// Returns `None` until the scan has seen all groups. The page token is the first name of the next page.
    pub fn list_groups(
        &self,
        query: &GroupQuery,
        scan: &mut GroupScan,
    ) -> Option<v1::ListGroupsResponse> {
        let (queue, size) = (
            self.queue_id(&query.namespace, &query.queue),
            query.page_size as usize,
        );
        let names: Vec<Arc<str>> = match (&query.selection, queue) {
            (GroupSelection::One(name), _) => vec![name.as_str().into()],
            (_, None) => Vec::new(),
            (GroupSelection::Overridden(first), Some(queue)) => {
                let rows = self.tables.groups.of_queue(queue, first).take(size + 1);
                rows.map(|row| row.group.clone()).collect()
            }
            (GroupSelection::Largest, Some(queue)) => self.largest_groups(queue, size, scan)?,
        };
        Some(v1::ListGroupsResponse {
            groups: names
                .iter()
                .take(size)
                .map(|name| self.view_group(queue, name))
                .collect(),
            next_page_token: names.get(size).map_or_else(String::new, Arc::to_string),
            active_groups: queue.map_or(0, |id| self.index.queues[id].groups.len() as u64),
        })
    }

    fn largest_groups(
        &self,
        queue: QueueId,
        size: usize,
        scan: &mut GroupScan,
    ) -> Option<Vec<Arc<str>>> {
        for (scanned, (name, group)) in self.index.queues[queue]
            .groups
            .after(&scan.after)
            .enumerate()
        {
            let rank = Reverse(group.unfinished);
            if scan.largest.len() < size
                || scan.largest.last().is_some_and(|(last, _)| rank < *last)
            {
                scan.largest.insert((rank, name.clone()));
            }
            if scan.largest.len() > size {
                scan.largest.pop_last();
            }
            if scanned == STEP_GROUPS {
                scan.after = name.clone();
                return None;
            }
        }
        Some(scan.largest.iter().map(|(_, name)| name.clone()).collect())
    }

    pub fn has_group_overrides(&self, namespace: &Name, queue: &Name) -> bool {
        let id = self.queue_id(namespace, queue);
        id.is_some_and(|id| self.index.queues[id].groups.has_overrides())
    }

    pub(crate) fn view_group(&self, queue: Option<QueueId>, name: &Arc<str>) -> v1::Group {
        let row = queue
            .map(|queue| self.group_row(queue, name))
            .unwrap_or_default();
        let mut view = v1::Group {
            group: name.to_string(),
            settings: Some(row.limits.0),
            paused: row.pause != Pause::None,
            paused_until_ms: self.end_of(row.pause).0,
            ..v1::Group::default()
        };
        let Some(id) = queue else {
            return view;
        };
        let (queue, mut otherwise) = (&self.index.queues[id], Wait::Worker);
        if let Some(group) = queue.groups.get(name) {
            (view.unfinished, view.available, view.running) =
                (group.unfinished, group.waiting, group.running);
            if group.startable(queue.settings.group_settings()) == 0 {
                // An earlier task of a FIFO group is running, or waits for its next attempt.
                otherwise = if group.running > 0 {
                    Wait::GroupLimit
                } else {
                    Wait::Retry
                };
            }
        }
        if view.available > 0 || view.paused {
            let (wait, until_ms) = self
                .limit_reached(id, Some(name))
                .unwrap_or((otherwise, WallTime::NONE));
            (view.waits_for, view.waits_until_ms) = (wait.into(), until_ms.0);
        }
        view
    }

    /// The pause or limit that keeps an available task from starting, and when it ends, if that is known.
    pub(super) fn limit_reached(
        &self,
        id: QueueId,
        group: Option<&Arc<str>>,
    ) -> Option<(Wait, WallTime)> {
        let (queue, meta) = (&self.index.queues[id], &self.tables.meta);
        if queue.settings.paused || self.is_draining(queue.namespace) {
            return Some((Wait::Pause, WallTime::NONE));
        }
        let pause = group.map_or(Pause::None, |group| self.group_row(id, group).pause);
        if pause != Pause::None {
            return Some((Wait::Pause, self.end_of(pause)));
        }
        if self.start_capacity(id) == 0 {
            return Some(match self.rate_limited_until(id) {
                Some(at_ms) => (Wait::Rate, meta.wall_time_at(at_ms)),
                None => (Wait::QueueLimit, WallTime::NONE),
            });
        }
        // FIFO order is not reported as a limit.
        let limits = EffectiveGroupSettings {
            max_concurrency: queue.settings.max_group_concurrency,
            ..queue.settings.group_settings()
        };
        if group
            .and_then(|name| queue.groups.get(name))
            .is_some_and(|it| it.free_slots(limits) == 0)
        {
            return Some((Wait::GroupLimit, WallTime::NONE));
        }
        if let Some(at_ms) = group.and_then(|group| self.group_throttled_until(id, group)) {
            return Some((Wait::Rate, meta.wall_time_at(at_ms)));
        }
        (self.lease_capacity(queue.namespace) == 0).then_some((Wait::QueueLimit, WallTime::NONE))
    }

    fn end_of(&self, pause: Pause) -> WallTime {
        match pause {
            Pause::Until(at_ms) => self.tables.meta.wall_time_at(at_ms),
            Pause::None | Pause::UntilResumed => WallTime::NONE,
        }
    }
}
