//! Says of each request which method takes it, and what that method answers. The generated code implements it.

use prost::{Message, Name};

pub trait Method: Message + Clone + Default + 'static {
    type Answer: Message + Name + Default + 'static;

    const PATH: &str;
    /// Whether the call changes the store. If so, a later answer does not tell whether an earlier, unanswered try took
    /// effect.
    const CHANGES: bool;

    /// How long the store may wait before it answers, for requests that say so.
    fn wait_ms(&mut self) -> Option<&mut u64> {
        None
    }
}

/// A request for one page of a list.
pub trait Paged: Method {
    fn page_token(&mut self) -> &mut String;

    /// Returns the token of the page after this one. The token is empty after the last page.
    fn next(page: &Self::Answer) -> &str;
}
