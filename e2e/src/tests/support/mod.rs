//! Fixtures, load and checks that the tests share.

pub mod availability;
pub mod fixtures;
pub mod history;
pub mod load;
pub mod mailer;
pub mod offline;
pub mod pods;
pub mod poll;
