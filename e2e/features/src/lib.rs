//! Depends on every library of the workspace, and has no code.
//!
//! Cargo picks a library's features from the packages and targets that a command selects, and compiles each combination
//! anew, with everything above it. With this crate selected too, there is only one combination.
