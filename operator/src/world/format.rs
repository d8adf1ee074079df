//! Compact formats for member IDs, times and hashes.

use crds::MemberId;
use crds::predecessor::Predecessor;
use jiff::Timestamp;

/// Returns a member's short name: `m3`, or `i2m3` in later incarnations.
pub fn short(member: MemberId) -> String {
    match member.incarnation() {
        1 => format!("m{}", member.number()),
        later => format!("i{later}m{}", member.number()),
    }
}

pub fn list<'a>(members: impl IntoIterator<Item = &'a MemberId>) -> String {
    Vec::from_iter(members.into_iter().copied().map(short)).join(",")
}

/// Returns a hash of 16 hex digits. It is stored in status and on pods, so the algorithm must not change.
pub fn digest(value: &impl serde::Serialize) -> String {
    let text = serde_json::to_vec(value).expect("our values are always valid JSON");
    blake3::hash(&text).to_hex()[..16].to_owned()
}

/// Formats a time in UTC, to the second. More precision would cause more status updates.
pub fn rfc3339(at: Timestamp) -> String {
    at.strftime("%Y-%m-%dT%H:%M:%SZ").to_string()
}

pub fn predecessors(all: &[Predecessor]) -> String {
    let describe = |it: &Predecessor| {
        let detail = it
            .problem
            .clone()
            .unwrap_or_else(|| format!("last write at {}", rfc3339(it.last_write.0)));
        format!("{} ({detail})", it.cluster_id)
    };
    Vec::from_iter(all.iter().map(describe)).join(", ")
}
