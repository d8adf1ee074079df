//! Tests the relay binary against real PostgreSQL servers and members. `cargo verify outbox` provides both.

mod certificates;
mod connections;
mod failures;
mod manual;
mod rows;
mod schema;
mod support;
