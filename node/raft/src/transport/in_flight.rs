//! The appends that await a reply, and which of those replies the engine may see.
//!
//! openraft matches replies to requests by log index. It therefore takes the reply to some entries as the reply to a
//! later, empty append at the same index too. If a read began between the two, a reply from before the read would
//! confirm it, even on a deposed leader. Such a reply is withheld, and that of the empty append takes its place.

use std::collections::VecDeque;
use std::sync::atomic::{AtomicU64, Ordering};

/// Members that share a process, as in tests, only withhold more replies.
static READS: AtomicU64 = AtomicU64::new(0);

/// Call it before asking the engine to confirm a read.
pub(crate) fn begin_read() {
    READS.fetch_add(1, Ordering::SeqCst);
}

#[derive(Default)]
pub(super) struct InFlight(VecDeque<Sent>);

struct Sent {
    last_index: u64,
    reads_before: u64,
    is_withheld: bool,
}

impl InFlight {
    pub fn len(&self) -> usize {
        self.0.len()
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub fn push(&mut self, last_index: u64) {
        self.0.push_back(Sent {
            last_index,
            reads_before: READS.load(Ordering::SeqCst),
            is_withheld: false,
        });
    }

    /// Notes an empty append at this index. Returns whether it replaces a reply, and so must be sent at once.
    pub fn supersede(&mut self, index: u64) -> bool {
        let reads = READS.load(Ordering::SeqCst);
        for sent in &mut self.0 {
            sent.is_withheld |= sent.last_index >= index && sent.reads_before < reads;
        }
        self.0.back().is_some_and(|sent| sent.is_withheld)
    }

    /// Removes the oldest append. Returns whether its reply is withheld.
    pub fn pop(&mut self) -> bool {
        self.0.pop_front().is_some_and(|sent| sent.is_withheld)
    }
}
