//! Tests the client port over both protocols, gRPC and HTTP/JSON.

mod access;
mod backpressure;
mod errors;
mod fixture;
mod json;
mod openapi;
mod operations;
mod pass_through;
mod permissions;
mod schedules;
mod sqs;
mod stream;
mod ui;
mod validation;
