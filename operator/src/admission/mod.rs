//! Decides which spec to reconcile. A new spec must pass validation and a server-side dry run of its pod. While it is
//! rejected, the last accepted spec stays in effect.

pub mod accepted;
pub mod dry_run;
