//! Limits the depth of recursive types. postcard has no such limit, so a few kilobytes could overflow the stack.

use std::cell::Cell;

use serde::{Deserialize, Deserializer, de};

/// Valid messages stay well below this.
const DEPTH_MAX: u8 = 8;

thread_local! {
    /// serde cannot pass a context to derived code.
    static DEPTH: Cell<u8> = const { Cell::new(0) };
}

/// For the `deserialize_with` of a field that makes its type recursive.
pub fn deserialize<'de, T: Deserialize<'de>, D: Deserializer<'de>>(from: D) -> Result<T, D::Error> {
    let depth = DEPTH.get();
    if depth == DEPTH_MAX {
        return Err(de::Error::custom("nested too deeply"));
    }
    DEPTH.set(depth + 1);
    let value = T::deserialize(from);
    DEPTH.set(depth);
    value
}
