//! The order in which a claim gets the available tasks of a queue: by priority, then by turns. A task without a group
//! takes its turn like a group of its own.

use std::collections::BTreeSet;
use std::iter::Peekable;

use super::available::AvailableTasks;
use super::groups::LinePosition;
use super::index::QueueIndex;
use crate::format::TaskTable;
use crate::model::{TaskRow, Turn};

type Boxed<'a, T> = Box<dyn Iterator<Item = &'a T> + 'a>;

/// Finds the tasks of a group that state_now in line.
type OpenGroup<'a> = Box<dyn Fn(&LinePosition) -> Option<GroupCursor<'a>> + 'a>;

impl QueueIndex {
    /// The tasks that can start, in the order in which one claim gets them. Tasks whose last lease had this token are
    /// left out.
    pub fn dispatch_order<'a>(&'a self, rows: &'a TaskTable, not_of: u64) -> Boxed<'a, TaskRow> {
        let tasks = move |available: &'a AvailableTasks| {
            let tasks = available.iter(rows);
            tasks.filter(move |row| row.history().token != not_of)
        };
        if self.groups.is_empty() {
            return Box::new(tasks(&self.available));
        }
        let single: Boxed<'a, TaskRow> = Box::new(tasks(&self.available));
        let line: Boxed<'a, LinePosition> = Box::new(self.groups.line());
        let enter = move |(_, _, name): &LinePosition| {
            let group = self.groups.get(name)?;
            if self.rules.ordered {
                let next = group.next_in_order().and_then(|(seq, _)| rows.get(seq));
                let next = next.map(|row| &**row);
                let next: Boxed<'a, TaskRow> = Box::new(
                    next.into_iter()
                        .filter(move |row| row.history().token != not_of),
                );
                return Some(GroupCursor {
                    tasks: next.peekable(),
                    left: 1,
                });
            }
            let tasks: Boxed<'a, TaskRow> = Box::new(tasks(&group.available));
            Some(GroupCursor {
                tasks: tasks.peekable(),
                left: self.rules.group_running_max.saturating_sub(group.running),
            })
        };
        Box::new(DispatchIter {
            single: single.peekable(),
            line: line.peekable(),
            enter: Box::new(enter),
            again: BTreeSet::new(),
            groups: Vec::new(),
            picked: 0,
        })
    }
}

struct DispatchIter<'a> {
    /// Tasks without a group.
    single: Peekable<Boxed<'a, TaskRow>>,
    /// Groups that have not given a task to this claim.
    line: Peekable<Boxed<'a, LinePosition>>,
    enter: OpenGroup<'a>,
    /// Groups that have given one, behind all others: the priority of the next task, when the group gave its last one,
    /// and its place in `groups`.
    again: BTreeSet<(u8, usize, usize)>,
    groups: Vec<GroupCursor<'a>>,
    picked: usize,
}

struct GroupCursor<'a> {
    tasks: Peekable<Boxed<'a, TaskRow>>,
    /// How many more of its tasks may start.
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
            self.again.insert((next.priority, self.picked, at));
        }
        Some(row)
    }
}

impl<'a> Iterator for DispatchIter<'a> {
    type Item = &'a TaskRow;

    fn next(&mut self) -> Option<&'a TaskRow> {
        loop {
            let single = self.single.peek().map(|row| {
                let (revision, place) = (row.revision, 0);
                (row.priority, Turn { revision, place })
            });
            let front = self
                .line
                .peek()
                .map(|(priority, turn, _)| (*priority, *turn));
            let again = self.again.first().map(|first| (first.0, Turn::LAST));
            let first = [single, front, again].into_iter().flatten().min()?;
            if Some(first) == single {
                return self.single.next();
            }
            let at = if Some(first) == front {
                let group = self.line.next().and_then(|place| (self.enter)(place));
                self.groups.extend(group);
                self.groups.len() - 1
            } else {
                self.again.pop_first()?.2
            };
            if let Some(row) = self.pick(at) {
                return Some(row);
            }
        }
    }
}
