//! The ports for clients, for the operator and for health and metrics. Handlers parse a request, call the
//! service and answer.
//!
//! ```text
//! listen ─▶ front ─┬▶ stream ─┐
//!                  ├▶ grpc ───┤                         ┌▶ convert ─▶ Door ─▶ answer
//!                  ├▶ http ───┼▶ calls (wire types) ────┘   (validate)
//!                  └▶ sqs ────┘  callers, service/rights   error: one table for all
//!                     route, json: paths and bodies of http
//!                   operations: one table of calls for all of it
//!                   page: files for browsers, sites: which browsers may ask
//! ```

pub mod admin;
mod admin_backup;
pub mod admin_requests;
pub mod admin_tls;
pub mod answer;
mod bodies;
pub mod callers;
pub mod calls;
pub mod client_tls;
mod connection;
pub mod convert;
mod creates;
pub mod error;
mod first_words;
mod front;
mod gathered;
mod grpc;
mod headers;
pub mod health;
pub mod http;
mod incarnation;
pub mod json;
pub mod listen;
mod openapi;
pub mod operations;
mod page;
pub mod page_token;
pub mod protocol;
mod queues;
mod records;
pub mod route;
mod schedules;
pub mod sites;
mod sqs;
mod stream;
mod unknown;
mod unread;

use std::sync::Arc;

use axum::extract::Request;

use self::calls::Calls;
use self::front::Front;
use self::sites::Sites;
pub use self::sqs::QUEUE_KEYS as SQS_QUEUE_KEYS;

/// Returns the client port, with gRPC, JSON and SQS side by side. `incarnation` is that of this member.
pub fn router(calls: Calls, incarnation: u16, sites: Sites) -> axum::Router {
    let front = Arc::new(Front {
        calls,
        incarnation,
        sites,
        bodies: Default::default(),
        unread: Default::default(),
    });
    axum::Router::new().fallback(move |request: Request| front.clone().answer(request))
}
