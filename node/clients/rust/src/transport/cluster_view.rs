//! The facts that members have told a client about their store: the latest incarnation, and who leads.

use std::sync::atomic::{AtomicU16, Ordering};
use std::sync::{Arc, Mutex};

use http::{HeaderMap, HeaderValue};

use crate::{INCARNATION_HEADER, STORE_HEADER, locked};

/// The latest facts about a store. Clones share them.
#[derive(Debug, Clone, Default)]
pub(crate) struct Latest(Arc<Heard>);

#[derive(Debug, Default)]
struct Heard {
    /// The latest incarnation; 0 before the first answer.
    incarnation: AtomicU16,
    leader: Mutex<Option<String>>,
    /// The id of the store at the address that the client was given.
    store: Mutex<Option<HeaderValue>>,
}

impl Latest {
    pub fn get(&self) -> u16 {
        self.0.incarnation.load(Ordering::Relaxed)
    }

    pub fn hear(&self, said: u16) {
        self.0.incarnation.fetch_max(said, Ordering::Relaxed);
    }

    /// Notes the name of the member that leads.
    pub fn hear_leader(&self, name: String) {
        *locked(&self.0.leader) = Some(name);
    }

    /// Returns the leader's name, if one was heard since the last call.
    pub fn take_leader(&self) -> Option<String> {
        locked(&self.0.leader).take()
    }

    /// Notes which store answers at the address.
    pub fn hear_store(&self, headers: &HeaderMap) {
        *locked(&self.0.store) = store_in(headers);
    }

    /// Whether these headers come from the store that answers at the client's address.
    pub fn is_same_store(&self, headers: &HeaderMap) -> bool {
        let here = store_in(headers);
        here.is_some() && here == *locked(&self.0.store)
    }

    /// Adds the latest incarnation to a request. A member of an earlier incarnation, which may not know that it was
    /// replaced, then refuses the call.
    pub fn tell(&self, headers: &mut HeaderMap) {
        let known = self.get();
        if known > 0 {
            headers.insert(INCARNATION_HEADER, known.into());
        }
    }

    pub fn hear_headers(&self, headers: &HeaderMap) {
        let said = headers.get(INCARNATION_HEADER);
        let said = said.and_then(|said| said.to_str().ok()?.parse().ok());
        self.hear(said.unwrap_or(0));
    }
}

fn store_in(headers: &HeaderMap) -> Option<HeaderValue> {
    let store = headers.get(STORE_HEADER);
    store.filter(|store| !store.is_empty()).cloned()
}
