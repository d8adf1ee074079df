//! What the client has learned from responses: the store's id, its latest incarnation and its leader.

use std::sync::atomic::{AtomicU16, Ordering};
use std::sync::{Arc, Mutex};

use http::{HeaderMap, HeaderValue};

use crate::{INCARNATION_HEADER, STORE_HEADER, locked};

/// Shared by all connections of a client.
#[derive(Debug, Clone, Default)]
pub(crate) struct ClusterView(Arc<Shared>);

#[derive(Debug, Default)]
struct Shared {
    /// 0 before the first response.
    incarnation: AtomicU16,
    leader_hint: Mutex<Option<String>>,
    /// Id of the store behind the configured endpoints.
    store_id: Mutex<Option<HeaderValue>>,
}

impl ClusterView {
    pub fn incarnation(&self) -> u16 {
        self.0.incarnation.load(Ordering::Relaxed)
    }

    /// Only a successful response counts: an incarnation that never serves must not fence off one that does.
    pub fn raise_incarnation(&self, incarnation: u16) {
        self.0.incarnation.fetch_max(incarnation, Ordering::Relaxed);
    }

    /// Adds the incarnation to a request, to fence off members that don't know they were replaced.
    pub fn write_incarnation(&self, headers: &mut HeaderMap) {
        let incarnation = self.incarnation();
        if incarnation > 0 {
            headers.insert(INCARNATION_HEADER, incarnation.into());
        }
    }

    pub fn set_leader_hint(&self, host: String) {
        *locked(&self.0.leader_hint) = Some(host);
    }

    pub fn take_leader_hint(&self) -> Option<String> {
        locked(&self.0.leader_hint).take()
    }

    pub fn read_store_id(&self, headers: &HeaderMap) {
        *locked(&self.0.store_id) = store_id(headers);
    }

    /// Whether a response comes from the store behind the configured endpoints.
    pub fn is_same_store(&self, headers: &HeaderMap) -> bool {
        let id = store_id(headers);
        id.is_some() && id == *locked(&self.0.store_id)
    }
}

/// Returns the incarnation of the member that responded, or 0 if it sent none.
pub(super) fn incarnation(headers: &HeaderMap) -> u16 {
    let header = headers.get(INCARNATION_HEADER);
    let incarnation = header.and_then(|value| value.to_str().ok()?.parse().ok());
    incarnation.unwrap_or(0)
}

fn store_id(headers: &HeaderMap) -> Option<HeaderValue> {
    let id = headers.get(STORE_HEADER);
    id.filter(|id| !id.is_empty()).cloned()
}
