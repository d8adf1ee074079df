//! Fair queuing: the order in which a claim takes a queue's tasks. Priority comes first, and then groups take turns. A
//! task without a group counts as a group of its own.

use std::collections::BTreeSet;
use std::iter::Peekable;

use super::available::AvailableTasks;
use super::groups::RotationKey;
use super::index::QueueIndex;
use crate::format::TaskTable;
use crate::model::{TaskRow, Turn};

type Boxed<'a, T> = Box<dyn Iterator<Item = &'a T> + 'a>;

/// Opens a cursor over the tasks of a group in the rotation.
type OpenGroup<'a> = Box<dyn Fn(&RotationKey) -> Option<GroupCursor<'a>> + 'a>;

impl QueueIndex {
    /// The claimable tasks in dispatch order, except those whose last lease had `skip_token`.
    pub fn dispatch_order<'a>(
        &'a self,
        rows: &'a TaskTable,
        skip_token: u64,
    ) -> Boxed<'a, TaskRow> {
        let tasks = move |available: &'a AvailableTasks| {
            let tasks = available.iter(rows);
            tasks.filter(move |row| row.history().token != skip_token)
        };
        if self.groups.is_empty() {
            return Box::new(tasks(&self.available));
        }
        let ungrouped: Boxed<'a, TaskRow> = Box::new(tasks(&self.available));
        let rotation: Boxed<'a, RotationKey> = Box::new(self.groups.rotation());
        let open_group = move |(_, _, name): &RotationKey| {
            let group = self.groups.get(name)?;
            let (tasks, left): (Boxed<'a, TaskRow>, u64) = if self.settings.ordered {
                let head = group.fifo_head().and_then(|(seq, _)| rows.get(seq));
                let head = head.filter(|row| row.history().token != skip_token);
                (Box::new(head.map(|row| &**row).into_iter()), 1)
            } else {
                let left = group.startable(self.settings.group_settings());
                (Box::new(tasks(&group.available)), left)
            };
            let tasks = tasks.peekable();
            Some(GroupCursor { tasks, left })
        };
        Box::new(DispatchIter {
            ungrouped: ungrouped.peekable(),
            rotation: rotation.peekable(),
            open_group: Box::new(open_group),
            requeued: BTreeSet::new(),
            groups: Vec::new(),
            picked: 0,
        })
    }
}

struct DispatchIter<'a> {
    ungrouped: Peekable<Boxed<'a, TaskRow>>,
    /// Groups that this claim has not served yet.
    rotation: Peekable<Boxed<'a, RotationKey>>,
    open_group: OpenGroup<'a>,
    /// Groups that it has served, which go behind all others: the next task's priority, the order in which they were
    /// served, and the index into `groups`.
    requeued: BTreeSet<(u8, usize, usize)>,
    groups: Vec<GroupCursor<'a>>,
    picked: usize,
}

struct GroupCursor<'a> {
    tasks: Peekable<Boxed<'a, TaskRow>>,
    /// How many more tasks its limits let it start.
    left: u64,
}

impl<'a> DispatchIter<'a> {
    fn pick(&mut self, at: usize) -> Option<&'a TaskRow> {
        let group = self.groups.get_mut(at)?;
        let row = group.tasks.next()?;
        group.left -= 1;
        self.picked += 1;
        if group.left > 0
            && let Some(next) = group.tasks.peek()
        {
            self.requeued.insert((next.priority, self.picked, at));
        }
        Some(row)
    }
}

impl<'a> Iterator for DispatchIter<'a> {
    type Item = &'a TaskRow;

    fn next(&mut self) -> Option<&'a TaskRow> {
        loop {
            let ungrouped = self.ungrouped.peek().map(|row| {
                let (revision, position) = (row.revision, 0);
                (row.priority, Turn { revision, position })
            });
            let front = self
                .rotation
                .peek()
                .map(|(priority, turn, _)| (*priority, *turn));
            let requeued = self.requeued.first().map(|first| (first.0, Turn::LAST));
            let first = [ungrouped, front, requeued].into_iter().flatten().min()?;
            if Some(first) == ungrouped {
                return self.ungrouped.next();
            }
            let at = if Some(first) == front {
                let group = self.rotation.next().and_then(|key| (self.open_group)(key));
                self.groups.extend(group);
                self.groups.len() - 1
            } else {
                self.requeued.pop_first()?.2
            };
            if let Some(row) = self.pick(at) {
                return Some(row);
            }
        }
    }
}
