//! Tasks by `seq`, in a persistent map of small pages. With ascending keys the map's nodes stay half empty; pages cut
//! that overhead to an eighth.

use std::array;
use std::sync::Arc;

use imbl::OrdMap;

use super::visit;
use crate::model::{Seq, TaskRow};

const PAGE_ROWS: usize = 8;

type Page = [Option<Arc<TaskRow>>; PAGE_ROWS];

#[derive(Debug, Clone, Default)]
pub struct TaskTable {
    /// Keyed by `seq / PAGE_ROWS`. No page is empty.
    pages: OrdMap<u64, Arc<Page>>,
    len: usize,
}

impl TaskTable {
    pub fn len(&self) -> usize {
        self.len
    }

    pub fn is_empty(&self) -> bool {
        self.len == 0
    }

    /// Returns all rows in ascending order of `seq`.
    pub fn values(&self) -> impl Iterator<Item = &Arc<TaskRow>> {
        self.pages.values().flat_map(|page| page.iter().flatten())
    }

    pub fn last(&self) -> Option<&Arc<TaskRow>> {
        let (_, page) = self.pages.get_max()?;
        page.iter().flatten().next_back()
    }

    pub fn get(&self, seq: Seq) -> Option<&Arc<TaskRow>> {
        let (page, at) = page_and_slot(seq);
        self.pages.get(&page)?[at].as_ref()
    }

    pub(crate) fn get_mut(&mut self, seq: Seq) -> Option<&mut Arc<TaskRow>> {
        let (page, at) = page_and_slot(seq);
        Arc::make_mut(self.pages.get_mut(&page)?)[at].as_mut()
    }

    /// The task's `seq` must be unused.
    pub(crate) fn insert(&mut self, row: TaskRow) {
        let (page, at) = page_and_slot(row.seq);
        let mut row = Some(Arc::new(row));
        self.len += 1;
        match self.pages.get_mut(&page) {
            Some(page) => Arc::make_mut(page)[at] = row,
            None => {
                let rows = array::from_fn(|other| row.take_if(|_| other == at));
                self.pages.insert(page, Arc::new(rows));
            }
        }
    }

    pub(crate) fn remove(&mut self, seq: Seq) -> Option<Arc<TaskRow>> {
        let (number, at) = page_and_slot(seq);
        let page = Arc::make_mut(self.pages.get_mut(&number)?);
        let row = page[at].take()?;
        self.len -= 1;
        if page.iter().all(Option::is_none) {
            self.pages.remove(&number);
        }
        Some(row)
    }
}

fn page_and_slot(seq: Seq) -> (u64, usize) {
    visit();
    let page_rows = PAGE_ROWS as u64;
    (seq.0 / page_rows, (seq.0 % page_rows) as usize)
}
