//! Tests the client port in process, over gRPC, the call stream, HTTP/JSON and SQS.

extern crate taskstore_server as server;

mod access;
mod api_version;
mod backpressure;
mod errors;
mod fixture;
mod json;
mod large_json;
mod openapi;
mod operations;
mod overload;
mod pass_through;
mod permissions;
mod schedules;
mod sqs;
mod standard;
mod stream;
mod ui;
mod validation;
mod write_batch;
