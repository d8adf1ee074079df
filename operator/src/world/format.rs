//! Formats for members, times and hashes.

use crds::MemberId;
use crds::predecessor::Predecessor;
use jiff::Timestamp;

/// Names the members of a cluster by their pods, which users can look up with kubectl. The default suits callers that
/// discard the text.
#[derive(Clone, Copy, Debug, Default)]
pub struct Names<'a>(pub &'a str);

impl Names<'_> {
    pub fn of(self, member: MemberId) -> String {
        crds::names::pod(self.0, member)
    }

    pub fn list<'a>(self, members: impl IntoIterator<Item = &'a MemberId>) -> String {
        Vec::from_iter(members.into_iter().map(|it| self.of(*it))).join(", ")
    }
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
        let detail = it.problem.clone().unwrap_or_else(|| {
            format!(
                "last write at {}, {} log entries",
                rfc3339(it.last_write.0),
                it.last_index
            )
        });
        format!("{} ({detail})", it.cluster_id)
    };
    Vec::from_iter(all.iter().map(describe)).join(", ")
}
