//! The numbers by which rows name tasks, queues and namespaces. Each kind has a type, and is persisted as the bare number.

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
