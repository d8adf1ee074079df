//! Transactions (`Write` in the API): conditions and effects over records and tasks, applied atomically.

mod context;
mod effect;
mod effect_rule;
mod effects;
mod execute;
mod limits;
mod write;

pub use self::context::*;
pub use self::effect::*;
pub use self::effect_rule::*;
pub use self::effects::*;
pub use self::write::*;
