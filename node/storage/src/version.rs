//! The highest feature level that this process supports: that of its version, or one more while it simulates the next
//! version in a test.

use std::sync::OnceLock;

use state::commands::Command;
use state::model::{Level, Limits};

/// Selects the commands that require the simulated level.
type Starts = fn(&Command) -> bool;

static NEXT: OnceLock<Starts> = OnceLock::new();

/// Constant once a member is running.
pub fn feature_level_known() -> Level {
    NEXT.get().map_or(Level::LATEST, |_| Level::LATEST.next())
}

/// The limits for every `apply` on a store's state.
pub fn bounds() -> Limits {
    Limits {
        feature_level_max: feature_level_known(),
        ..Limits::default()
    }
}

/// Makes this process support one more feature level, which the commands selected by `starts` require. Only
/// `src/bin/next_version.rs` may call this, before anything else.
pub fn simulate_next_version(starts: Starts) {
    let _ = NEXT.set(starts);
}

/// Whether a command requires the simulated next level.
pub fn starts_next(command: &Command) -> bool {
    NEXT.get().is_some_and(|starts| starts(command))
}
