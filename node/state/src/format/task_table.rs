//! Tasks by `seq`, in a persistent map of small pages. With ascending keys the map's nodes stay half empty; pages cut
//! that overhead to an eighth.

use std::array;
use std::sync::Arc;

use imbl::OrdMap;

use super::extras::Extra;
use super::{Row, visit};
use crate::model::{Direction, Seq, TaskRow};

const PAGE_ROWS: usize = 8;

type Page = [Option<Arc<TaskRow>>; PAGE_ROWS];

#[derive(Debug, Clone, Default)]
pub struct TaskTable {
    /// Keyed by `seq / PAGE_ROWS`. No page is empty.
    pages: OrdMap<u64, Arc<Page>>,
    len: usize,
    sums: Sums,
}

#[derive(Debug, Clone, Default)]
struct Sums {
    hash: u128,
    /// How many rows there are of each kind, so that a snapshot looks only for those that exist.
    extras: [u64; Extra::ALL.len()],
}

impl Sums {
    fn track(&mut self, direction: Direction, row: &TaskRow) {
        let hash = u128::from_le_bytes(row.hash);
        self.hash = match direction {
            Direction::Add => self.hash.wrapping_add(hash),
            Direction::Remove => self.hash.wrapping_sub(hash),
        };
        if row.extras.is_some() {
            for kind in Extra::ALL.into_iter().filter(|kind| kind.of(row).is_some()) {
                direction.count(&mut self.extras[kind as usize], 1);
            }
        }
    }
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

    pub(super) fn hash(&self) -> u128 {
        self.sums.hash
    }

    pub(super) fn extras(&self, kind: Extra) -> impl Iterator<Item = Row<'_>> {
        let rows = self.values().filter_map(move |row| kind.of(row));
        rows.take(self.sums.extras[kind as usize] as usize)
    }

    pub fn last(&self) -> Option<&Arc<TaskRow>> {
        let (_, page) = self.pages.get_max()?;
        page.iter().flatten().next_back()
    }

    pub fn get(&self, seq: Seq) -> Option<&Arc<TaskRow>> {
        let (page, at) = page_and_slot(seq);
        self.pages.get(&page)?[at].as_ref()
    }

    /// Changes a row, and rehashes it.
    pub(crate) fn change<T>(
        &mut self,
        seq: Seq,
        scratch: &mut Vec<u8>,
        change: impl FnOnce(&mut TaskRow) -> T,
    ) -> Option<T> {
        let (page, at) = page_and_slot(seq);
        let row = Arc::make_mut(Arc::make_mut(self.pages.get_mut(&page)?)[at].as_mut()?);
        self.sums.track(Direction::Remove, row);
        let changed = change(row);
        row.rehash(scratch);
        self.sums.track(Direction::Add, row);
        Some(changed)
    }

    /// The task's `seq` must be unused.
    pub(crate) fn insert(&mut self, mut row: TaskRow, scratch: &mut Vec<u8>) {
        row.rehash(scratch);
        self.sums.track(Direction::Add, &row);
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
        self.sums.track(Direction::Remove, &row);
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
