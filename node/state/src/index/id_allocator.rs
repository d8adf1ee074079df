//! Allocates the ids of queues and namespaces.

use std::collections::BTreeSet;

/// Rows refer to these ids, so the lowest free one is reused to keep them small.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct IdAllocator {
    /// One past the highest id in use.
    end: u32,
    /// Free ids below `end`.
    free: BTreeSet<u32>,
}

impl IdAllocator {
    pub fn next(&self) -> u32 {
        self.free.first().copied().unwrap_or(self.end)
    }

    pub fn end(&self) -> u32 {
        self.end
    }

    pub fn take(&mut self, number: u32) {
        if number < self.end {
            self.free.remove(&number);
        } else {
            self.free.extend(self.end..number);
            self.end = number + 1;
        }
    }

    pub fn release(&mut self, number: u32) {
        self.free.insert(number);
        while self.end > 0 && self.free.remove(&(self.end - 1)) {
            self.end -= 1;
        }
    }
}
