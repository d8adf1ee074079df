//! One file for each effect of a transaction. A new effect also needs a row in `effect.rs` and a message in
//! `records.proto`.

mod acquire;
mod add;
mod create;
mod delete;
mod extend;
mod progress;
mod put;
mod release;
mod settle;

pub use self::acquire::*;
pub use self::add::*;
pub use self::delete::*;
pub use self::extend::*;
pub use self::progress::*;
pub use self::put::*;
pub use self::release::*;
pub use self::settle::*;
