//! The numeric ids by which rows refer to tasks, queues and namespaces. Each is persisted as a plain number.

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
    /// A task's sequence number: assigned in creation order and never reused. Other crates see a plain `u64`.
    Seq(u64);
    QueueId(u32);
    NamespaceId(u32);
}
