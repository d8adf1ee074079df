//! Traits that map each request type to its gRPC method. They are implemented in the generated `v1` module.

use prost::{Message, Name};

/// A request that [`TaskStoreClient::call`](crate::TaskStoreClient::call) can send.
pub trait Method: Message + Clone + Default + 'static {
    /// The response type.
    type Answer: Message + Name + Default + 'static;

    const PATH: &str;
    /// Whether the call is a write. If so, an attempt without a response has an unknown outcome.
    const CHANGES: bool;

    /// The long-poll timeout, if the request has one.
    fn wait_ms(&mut self) -> Option<&mut u64> {
        None
    }
}

/// A request for one page of a list.
pub trait Paged: Method {
    fn page_token(&mut self) -> &mut String;

    /// Returns the next page's token, which is empty on the last page.
    fn next(page: &Self::Answer) -> &str;
}
