//! The request handlers: what a member does once `routing` has decided that it serves a request.

mod members;
mod reads;
mod records;
pub(crate) mod writes;
