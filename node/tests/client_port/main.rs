//! Tests the client port over both protocols, gRPC and HTTP/JSON.

mod access;
mod answered;
mod carried;
mod json;
mod malformed;
mod openapi;
mod page;
mod port;
mod refused;
mod rights;
mod schedules;
mod sqs;
mod stream;
mod unread;
