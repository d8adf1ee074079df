//! The rule for whether a member may serve a request. It is pure.

use crate::request::{Error, LocalRequest, Origin, Request, UnavailableCause};

/// What a member knows at one moment. The default is a member that has just started.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Facts {
    pub is_sealed: bool,
    pub awaits_access: bool,
    pub is_fenced: bool,
    pub is_ready: bool,
    pub awaits_check: bool,
    pub is_stopping: bool,
    pub is_closing: bool,
}

/// The states in order of precedence. Several may apply at once, and a request needs the consent of each.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ServingState {
    /// A standby has taken over.
    Sealed,
    /// The access rules are not set yet, in a promoted standby or in a member that requires them.
    AwaitsAccess,
    Fenced,
    /// The member has not caught up since it started, or was removed.
    Starting,
    /// The member has no clearance, so a standby may have taken over.
    AwaitsCheck,
    /// The shutdown delay is over, and the client port is closing.
    Closing,
    /// The shutdown has begun, but clients still arrive.
    Stopping,
    Serving,
}

/// What a member is asked to do. One request passes through several classes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RequestClass {
    /// Pass the readiness probe, and so attract clients.
    Probe,
    /// Look at a request on the client port. This precedes authentication, because clients do not retry a 401 or 403.
    Port,
    /// Tell a client the incarnation. Clients adopt the highest one that they see, so a recovered old primary would
    /// lock them out of its successor.
    Incarnation,
    /// Tell a peer this member's status, time or payloads.
    PeerStatus,
    /// List the members, which is needed most during an outage.
    MemberList,
    /// Accept a request for the leader, from a client or a peer.
    Routed,
    /// Accept a watch, or a read of this member's own state.
    Local,
    /// Try to reach the leader, or finish a read. The member's own requests start here.
    Attempt,
    /// Start a request as the leader.
    Lead,
    /// Let a client's long poll wait.
    LongPoll,
    /// Let a claim wait that arrived before the shutdown. Its worker should move early, but a later claim stays: its
    /// retry might well come back here.
    EarlyClaim,
}

impl Facts {
    pub const SERVING: Facts = Facts {
        is_sealed: false,
        awaits_access: false,
        is_fenced: false,
        is_ready: true,
        awaits_check: false,
        is_stopping: false,
        is_closing: false,
    };

    /// Returns the first state that applies and rejects the class, or `Serving`.
    #[inline]
    pub fn state_for(self, class: RequestClass) -> ServingState {
        use ServingState::*;
        let rejects = |state: ServingState| !state.allows(class);
        match () {
            () if self.is_sealed && rejects(Sealed) => Sealed,
            () if self.awaits_access && rejects(AwaitsAccess) => AwaitsAccess,
            () if self.is_fenced && rejects(Fenced) => Fenced,
            () if !self.is_ready && rejects(Starting) => Starting,
            () if self.awaits_check && rejects(AwaitsCheck) => AwaitsCheck,
            () if self.is_closing && rejects(Closing) => Closing,
            () if self.is_stopping && rejects(Stopping) => Stopping,
            () => Serving,
        }
    }

    #[inline]
    pub fn allow(self, class: RequestClass) -> bool {
        self.state_for(class) == ServingState::Serving
    }

    /// Clients retry each of these errors, on another member if they know one.
    #[inline]
    pub fn check(self, class: RequestClass) -> Result<(), Error> {
        let (reason, retry_after_ms) = match self.state_for(class) {
            ServingState::Serving => return Ok(()),
            ServingState::Sealed => return Err(Error::sealed()),
            ServingState::AwaitsAccess => ("the store's access rules are not set yet", 200),
            ServingState::Fenced => ("the member is fenced", 500),
            ServingState::Starting => ("the member has not caught up yet", 200),
            ServingState::AwaitsCheck => (
                "the member must first check the bucket for a standby that has taken over",
                200,
            ),
            ServingState::Closing | ServingState::Stopping => ("the member is stopping", 500),
        };
        Err(Error::Unavailable {
            cause: UnavailableCause::NotReady,
            reason: reason.into(),
            retry_after_ms,
        })
    }
}

impl ServingState {
    #[inline]
    pub(super) fn allows(self, class: RequestClass) -> bool {
        use RequestClass::*;
        match self {
            ServingState::Sealed => class == PeerStatus,
            // The port keeps clients out. Peers and the operator must get through to set the rules.
            ServingState::AwaitsAccess => !matches!(class, Port | Incarnation),
            ServingState::Fenced => matches!(class, Port | PeerStatus | Attempt | Lead),
            ServingState::Starting => {
                matches!(class, Port | PeerStatus | MemberList | Attempt | Lead)
            }
            // A follower may still forward, because the leader has its own clearance.
            ServingState::AwaitsCheck => !matches!(class, Probe | Incarnation | Local | Lead),
            ServingState::Closing => !matches!(class, Probe | LongPoll | EarlyClaim),
            ServingState::Stopping => !matches!(class, Probe | EarlyClaim),
            ServingState::Serving => true,
        }
    }
}

impl RequestClass {
    /// The class of a request when it reaches the service.
    pub(crate) fn of(request: &Request, origin: Origin) -> RequestClass {
        match (request, origin) {
            (Request::GetTime | Request::GetBudgets | Request::GetPayloads(_), _)
            | (Request::ListMembers, Origin::Peer) => RequestClass::PeerStatus,
            (Request::ListMembers, Origin::Client) => RequestClass::MemberList,
            (
                Request::Local(
                    LocalRequest::Read {
                        min_revision: None, ..
                    }
                    | LocalRequest::Search {
                        min_revision: None, ..
                    }
                    | LocalRequest::Workflow { .. }
                    | LocalRequest::ListWorkflows { .. }
                    | LocalRequest::ListGroups(_),
                ),
                _,
            ) => RequestClass::Routed,
            (Request::Local(_), _) => RequestClass::Local,
            _ => RequestClass::Routed,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A new state or class does not compile until it has a column or row.
    macro_rules! table {
        ($($state:ident)+; $($class:ident $cells:literal)+) => {{
            let _ = |state| match state { $(ServingState::$state => ()),+ };
            let _ = |class| match class { $(RequestClass::$class => ()),+ };
            ([$(ServingState::$state),+], [$((RequestClass::$class, $cells)),+])
        }};
    }

    fn enter(mut facts: Facts, state: ServingState) -> Facts {
        match state {
            ServingState::Sealed => facts.is_sealed = true,
            ServingState::AwaitsAccess => facts.awaits_access = true,
            ServingState::Fenced => facts.is_fenced = true,
            ServingState::Starting => facts.is_ready = false,
            ServingState::AwaitsCheck => facts.awaits_check = true,
            ServingState::Closing => facts.is_closing = true,
            ServingState::Stopping => facts.is_stopping = true,
            ServingState::Serving => {}
        }
        facts
    }

    #[test]
    fn every_combination_of_states_decides_every_class_as_the_table_says() {
        let (states, rows) = table! {
                         Sealed AwaitsAccess Fenced Starting AwaitsCheck Closing Stopping Serving;
            Probe       "no     yes          no     no       no          no      no       yes"
            Port        "no     no           yes    yes      yes         yes     yes      yes"
            Incarnation "no     no           no     no       no          yes     yes      yes"
            PeerStatus  "yes    yes          yes    yes      yes         yes     yes      yes"
            MemberList  "no     yes          no     yes      yes         yes     yes      yes"
            Routed      "no     yes          no     no       yes         yes     yes      yes"
            Local       "no     yes          no     no       no          yes     yes      yes"
            Attempt     "no     yes          yes    yes      yes         yes     yes      yes"
            Lead        "no     yes          yes    yes      no          yes     yes      yes"
            LongPoll    "no     yes          no     no       yes         no      yes      yes"
            EarlyClaim  "no     yes          no     no       yes         no      no       yes"
        };
        for (class, cells) in rows {
            let allowed = Vec::from_iter(cells.split_whitespace().map(|cell| cell == "yes"));
            assert_eq!(allowed.len(), states.len(), "{class:?}");
            for subset in 0..1 << states.len() {
                let mut columns = (0..states.len()).filter(|column| subset >> column & 1 == 1);
                let facts = columns
                    .clone()
                    .map(|column| states[column])
                    .fold(Facts::SERVING, enter);
                let first = columns.find(|column| !allowed[*column]);
                let expected = first.map_or(ServingState::Serving, |column| states[column]);
                assert_eq!(facts.state_for(class), expected, "{class:?} {facts:?}");
                assert_eq!(facts.check(class).is_ok(), first.is_none());
            }
        }
    }
}
