//! Once Raft runs, every disk failure exits the process (I6), because the disk may no longer hold what this member
//! acknowledged.

pub fn fatal(context: &str, reason: impl std::fmt::Display) -> ! {
    tracing::error!(%reason, "{context}; exiting");
    host::exit(74);
}
