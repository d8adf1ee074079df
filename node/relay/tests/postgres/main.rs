//! Tests the relay binary against real PostgreSQL servers and members. `cargo verify outbox` provides both.

mod connections;
mod failures;
mod manual;
mod rows;
mod support;
