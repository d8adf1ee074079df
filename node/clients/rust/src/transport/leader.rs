//! A connection to the member that leads, beside those to the addresses of the store. The other members would pass each
//! call on to the leader.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use tokio::time::Instant;

use crate::incarnation::Latest;
use crate::line::{KEEP_ALIVE_EVERY, KEEP_ALIVE_TIMEOUT, Line};
use crate::locked;

/// Time between two tries to reach the same leader. The names of members lead nowhere outside their Kubernetes.
const SAME_AGAIN_AFTER: Duration = Duration::from_secs(60);
/// Time between two tries to reach different leaders, and before the first. During an election members can name one after
/// the other. A program that only makes a few calls does not even look up the name.
const OTHER_AFTER: Duration = Duration::from_millis(500);
/// Longest pause before a connection, in milliseconds. The pause is random, so that not all clients come to a new
/// leader at once.
const PAUSE_MS_MAX: u64 = 500;

/// Where a stream leads.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Toward {
    /// An address of the store.
    Address,
    /// The member that leads, by the name that another member has given.
    Leader,
}

impl Toward {
    /// The silence during a call after which the member is pinged, and the time it has to answer. Calls to a leader whose
    /// machine has died should go on elsewhere as soon as there is a new one.
    pub fn keep_alive(self) -> (Duration, Duration) {
        match self {
            Toward::Address => (KEEP_ALIVE_EVERY, KEEP_ALIVE_TIMEOUT),
            Toward::Leader => (KEEP_ALIVE_EVERY / 2, KEEP_ALIVE_TIMEOUT / 2),
        }
    }
}

#[derive(Debug, Default)]
pub(crate) struct Direct(Mutex<Option<Tried>>);

#[derive(Debug)]
struct Tried {
    leader: String,
    at: Instant,
    /// The connection to the leader; `None` once the leader has refused a call or was lost.
    line: Option<Arc<Line>>,
}

impl Tried {
    fn open(&self) -> Option<&Arc<Line>> {
        self.line.as_ref().filter(|line| line.is_open())
    }
}

impl Direct {
    /// Returns the connection to the leader, if it is open.
    pub fn line(&self) -> Option<Arc<Line>> {
        locked(&self.0).as_ref()?.open().cloned()
    }

    /// Sends further calls to the addresses of the store, because the leader has refused one or was lost.
    pub fn leave(&self, left: &Arc<Line>) {
        if let Some(tried) = &mut *locked(&self.0) {
            tried.line = tried.line.take().filter(|line| !Arc::ptr_eq(line, left));
        }
    }

    /// Begins to connect to the leader. Until that has worked, calls go to the addresses of the store. `beside` is the
    /// line to one of them.
    pub fn turn_to(&self, leader: String, beside: &Line, latest: &Latest) {
        let mut tried = locked(&self.0);
        let before = tried.get_or_insert_with(|| Tried {
            leader: String::new(),
            at: Instant::now(),
            line: None,
        });
        let is_same = before.leader == leader;
        let rest = if is_same {
            SAME_AGAIN_AFTER
        } else {
            OTHER_AFTER
        };
        if (is_same && before.open().is_some()) || before.at.elapsed() < rest {
            return;
        }
        let line = Arc::new(beside.to_leader(&leader));
        line.open_after(Duration::from_millis(fastrand::u64(..PAUSE_MS_MAX)), latest);
        *before = Tried {
            leader,
            at: Instant::now(),
            line: Some(line),
        };
    }
}
