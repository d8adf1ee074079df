//! The transactional outbox relay: creates one task for each committed row of a PostgreSQL table.
//!
//! ```text
//!      ┌─▶ 1. read the cursor ─▶ 2. mark its rows as sent ─▶ 3. select the next rows ─┐
//!      │                                       ▲ committed                                │
//!      └── conflict or error ── 4. if the cursor is unchanged, create the tasks ◀─────┘
//!                                  and write a new cursor, in one transaction
//! ```
//!
//! The cursor is a record in the store that lists the rows of the last batch. Nobody can replace it before those
//! rows are marked, so every row with a task is either marked or listed. That holds for any number of relays, whenever
//! they crash or pause, and however soon the store deletes finished tasks.
//!
//! `relay` is this loop, over two traits that `store` and `postgres` implement. `cursor`, `batch` and `blocked` are
//! its pure parts, and `model` tests it under every kind of failure. It is a crate of its own, so that building
//! `taskstore` does not compile a PostgreSQL driver.

mod batch;
mod blocked;
mod cli;
mod cursor;
mod error;
mod health;
#[cfg(test)]
mod model;
mod pace;
mod postgres;
mod relay;
mod store;
mod stored_names;

pub use self::cli::main;
