//! The forms in which feature levels 1 to 4 read, write and hash what level 5 has in another one. They are frozen:
//! stored data has to open, and members of two releases have to come to the same.

pub mod answers;
pub(crate) mod creates;
mod meta;
mod phases;
mod sentences;
