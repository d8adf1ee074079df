//! Feature levels. Code never compares a level with a number: it asks `level.has(Feature::X)`, and the state machine
//! lists the features.

use std::fmt;

use serde::{Deserialize, Serialize};

/// A store's feature level, or the highest one that a build supports. Encodes as its number.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Level(pub u32);

impl Level {
    /// Reported for a member whose level is not known, and the default. Lower than any level of a store.
    pub const UNKNOWN: Level = Level(0);
    /// The level of a store that never raised it.
    pub const FIRST: Level = Level(1);
    /// The lowest level at which a store can be held. The operator sends a lower one no settings.
    pub const FIRST_HELD: Level = Level(6);
    /// The lowest level whose access rules can have OIDC, namespace patterns and the Monitor permission.
    pub const FIRST_WITH_EXTENDED_ACCESS: Level = Level(9);
    /// The lowest level at which a member serves. It replays the log of any level, and then raises the store to this.
    pub const FIRST_SERVED: Level = Level(10);
    /// The lowest level that only members of versions with default access support.
    pub const FIRST_WITH_DEFAULT_ACCESS: Level = Level(11);
    /// The highest level that has been released. A higher one may still change.
    pub const FROZEN: Level = Level(10);
    /// The highest level that this version supports.
    pub const LATEST: Level = Level(11);

    #[inline]
    pub fn has(self, feature: impl Gated) -> bool {
        self >= feature.level()
    }

    pub const fn next(self) -> Level {
        Level(self.0 + 1)
    }
}

/// Something that a store has from a certain level on.
pub trait Gated {
    fn level(self) -> Level;
}

impl From<u32> for Level {
    fn from(number: u32) -> Level {
        Level(number)
    }
}

impl fmt::Display for Level {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}
