//! Tests `taskstore work` against real members.

mod apps;
mod fixture;
mod https;
mod nginx;
mod processes;
mod replies;
mod signals;
