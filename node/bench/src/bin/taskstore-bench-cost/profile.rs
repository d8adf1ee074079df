//! Sums a Callgrind profile by component. Functions are grouped by name, so inlined code counts for its caller.

use anyhow::{Context, Result};

/// Each component, and the parts of function names that select it. A function belongs to the component whose part comes
/// first in its name, and otherwise to the last one.
pub const COMPONENTS: [(&str, &[&str]); 15] = [
    ("state", &["taskstore_state::", "imbl", "xxhash"]),
    ("BLAKE3", &["blake3"]),
    ("service", &["taskstore_service::", "prometheus_client::"]),
    (
        "server",
        &["taskstore_server::", "taskstore_app::", "taskstore_cli::"],
    ),
    (
        "client, bench",
        &[
            "taskstore_client::",
            "taskstore_wire::",
            "bench::",
            "taskstore_load::",
        ],
    ),
    (
        "storage, Raft glue",
        &["taskstore_storage::", "taskstore_raft::", "crc32c"],
    ),
    ("openraft", &["openraft"]),
    (
        "tokio, futures",
        &["tokio::", "tokio_util::", "futures_", "mio::"],
    ),
    (
        "h2, hyper, tonic",
        &["h2::", "hyper", "http::", "http_body", "tonic", "axum"],
    ),
    ("TLS", &["rustls", "ring::aead", "ring_core"]),
    (
        "prost, postcard, bytes",
        &[
            "prost::",
            "taskstore_proto::",
            "postcard::",
            "serde",
            "bytes::",
        ],
    ),
    (
        "memcpy, memcmp, memset",
        &["memcpy", "memmove", "memcmp", "memset"],
    ),
    (
        "allocator",
        &[
            "mi_",
            "__rust_alloc",
            "__rust_dealloc",
            "__rust_realloc",
            "alloc::raw_vec",
        ],
    ),
    ("SipHash", &["sip::", "hash_one"]),
    ("other", &[]),
];

/// Rust calls these functions of mimalloc.
const ALLOCATIONS: [&str; 6] = [
    "mi_malloc",
    "mi_zalloc",
    "mi_realloc",
    "mi_malloc_aligned",
    "mi_zalloc_aligned",
    "mi_realloc_aligned",
];

#[derive(Debug, Default, PartialEq)]
pub struct Profile {
    /// In the order of `COMPONENTS`.
    pub instructions: [u64; COMPONENTS.len()],
    /// 0 for a binary without symbols.
    pub allocations: u64,
    pub connection_polls: u64,
    /// Without clock reads, which are system calls only under Valgrind.
    pub system_calls: u64,
}

/// Parses a profile with uncompressed names, whose events are instructions and system calls.
pub fn parse(text: &str) -> Result<Profile> {
    let mut profile = Profile::default();
    let (mut function, mut component, mut callee) = ("", 0, "");
    let mut lines = text.lines();
    while let Some(line) = lines.next() {
        let number = |text: &str| {
            text.parse::<u64>()
                .with_context(|| format!("cannot parse {line:?}"))
        };
        if let Some(name) = line.strip_prefix("fn=") {
            (function, component) = (name, component_of(name));
        } else if let Some(name) = line.strip_prefix("cfn=") {
            callee = name;
        } else if let Some(call) = line.strip_prefix("calls=") {
            let calls = number(call.split(' ').next().unwrap_or_default())?;
            if ALLOCATIONS.contains(&callee) {
                profile.allocations += calls;
            } else if polls_connection(callee) && !polls_connection(function) {
                profile.connection_polls += calls;
            }
            // The next line repeats the cost of the callee.
            lines.next();
        } else if line.starts_with(|first: char| first.is_ascii_digit() || "+-*".contains(first)) {
            let mut events = line.split_whitespace().skip(1).map(number);
            profile.instructions[component] += events.next().unwrap_or(Ok(0))?;
            if !function.contains("clock_gettime") {
                profile.system_calls += events.next().unwrap_or(Ok(0))?;
            }
        }
    }
    Ok(profile)
}

/// A server's `poll_accept` calls `poll`, and either may be inlined.
fn polls_connection(function: &str) -> bool {
    [
        "h2::server::Connection<T,B>::poll_accept",
        "h2::proto::connection::Connection<T,P,B>::poll",
    ]
    .contains(&function)
}

fn component_of(function: &str) -> usize {
    let first = |parts: &[&str]| parts.iter().filter_map(|part| function.find(part)).min();
    let all = COMPONENTS.iter().enumerate();
    let found = all
        .filter_map(|(index, (_, parts))| Some((first(parts)?, index)))
        .min();
    found.map_or(COMPONENTS.len() - 1, |(_, index)| index)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_cost_of_a_callee_counts_once() {
        let text = "events: Ir sysCount sysTime
summary: 175 5 0
fn=<h2::server::Connection<T,B> as tokio::Trait>::poll
0 100
cfn=mi_malloc_aligned
calls=3 0
0 60
cfn=h2::proto::connection::Connection<T,P,B>::poll
calls=2 0
0 15 5
cfn=h2::server::Connection<T,B>::poll_accept
calls=4 0
0 0
fn=h2::server::Connection<T,B>::poll_accept
cfn=h2::proto::connection::Connection<T,P,B>::poll
calls=4 0
0 0
fn=mi_malloc_aligned
0 60
fn=clock_gettime@@GLIBC_2.17
+2 10 4
fn=writev
* 5 1
";
        let profile = parse(text).unwrap();
        let all = COMPONENTS
            .iter()
            .map(|(name, _)| *name)
            .zip(profile.instructions);
        let used: Vec<_> = all.filter(|(_, instructions)| *instructions > 0).collect();
        assert_eq!(
            used,
            [("h2, hyper, tonic", 100), ("allocator", 60), ("other", 15)]
        );
        assert_eq!(
            (
                profile.allocations,
                profile.connection_polls,
                profile.system_calls
            ),
            (3, 6, 1)
        );
    }
}
