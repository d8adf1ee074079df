//! What an operator does between faults: backups, restore tests and changes of the access rules.

pub mod access;
pub mod backups;
