//! The numbers by which rows name tasks, queues and namespaces. Each kind has a type, and is persisted as the bare number.

use std::collections::BTreeSet;

use derive_more::Display;
use serde::{Deserialize, Serialize};

macro_rules! numbers {
    ($($(#[$doc:meta])* $name:ident($bits:ty);)*) => {$(
        $(#[$doc])*
        #[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Display, Serialize, Deserialize)]
        pub struct $name(pub $bits);

        impl $name {
            pub const MIN: $name = $name(0);
            pub const MAX: $name = $name(<$bits>::MAX);
        }

        impl From<$name> for u64 {
            fn from(number: $name) -> u64 {
                number.0.into()
            }
        }
    )*};
}

numbers! {
    /// The number of a task, in the order of creation and never given again. Other crates get the bare number.
    Seq(u64);
    QueueId(u32);
    NamespaceId(u32);
}

/// Gives out the numbers of queues or of namespaces. Rows name them, so they stay small: a free one is given next.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Numbers {
    /// All numbers from here on are free, and the one before is taken.
    end: u32,
    /// Free numbers below the end.
    free: BTreeSet<u32>,
}

impl Numbers {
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

    pub fn give_back(&mut self, number: u32) {
        self.free.insert(number);
        while self.end > 0 && self.free.remove(&(self.end - 1)) {
            self.end -= 1;
        }
    }
}
