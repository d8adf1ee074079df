//! Decides a standby's next step towards promotion.

use std::time::Duration;

use taskstore_proto::v1::{PromoteRequest, Promotion, TakeoverPhase};

use super::liveness::Liveness;

/// How long a failover waits for the seal. A primary that can reach the bucket needs a few seconds, and one that was away
/// for half of this time checks the bucket before it serves again.
pub const FAILOVER_WAIT: Duration = Duration::from_secs(30);
/// An idle primary logs a tick twice within this time.
const SILENT_AFTER_MS: u64 = 60_000;

/// What a standby knows at the end of the log.
#[derive(Debug, Clone, Copy)]
pub struct Facts {
    pub request: PromoteRequest,
    /// The bucket names this standby as the successor.
    pub is_elected: bool,
    /// The primary's phase at the last applied entry.
    pub phase: TakeoverPhase,
    pub entry_age_ms: u64,
    /// Known only during a recovery.
    pub liveness: Liveness,
    /// A later incarnation than the followed one has served, or may have, but has no backup yet.
    pub is_superseded: bool,
    /// A later incarnation than the followed one has backups, but has not allowed takeover.
    pub has_unmarked_later: bool,
    /// The failover's wait ended before the bucket was last read.
    pub has_waited: bool,
    /// The standby has read all that the bucket has.
    pub is_complete: bool,
    /// The state hash at the seal is the primary's, or the primary's feature level has no such hash.
    pub is_seal_confirmed: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Step {
    Continue,
    NotAllowed,
    PrimarySilent,
    PrimaryAlive,
    /// Create the successor record.
    Elect {
        drain_ms: u64,
    },
    Finish {
        lossless: bool,
    },
}

pub fn next_step(facts: Facts) -> Step {
    let is_silent = facts.entry_age_ms > SILENT_AFTER_MS;
    let is_denied =
        facts.phase == TakeoverPhase::Unspecified || facts.has_unmarked_later && !facts.is_elected;
    if is_denied && facts.request.promotion() != Promotion::Recovery {
        return Step::NotAllowed;
    }
    let is_sealed = facts.phase == TakeoverPhase::Sealed && !facts.is_superseded;
    let lossy = Step::Finish { lossless: false };
    match (facts.is_elected, facts.request.promotion()) {
        (false, Promotion::Unspecified) => Step::Continue,
        (false, Promotion::Switchover) if is_silent => Step::PrimarySilent,
        (false, Promotion::Switchover) => Step::Elect {
            drain_ms: facts.request.drain_ms,
        },
        // Even with an incomplete log, so that the old primary is fenced.
        (false, Promotion::Failover | Promotion::ForcedFailover) => Step::Elect { drain_ms: 0 },
        (false, Promotion::Recovery) => match facts.liveness {
            Liveness::Alive => Step::PrimaryAlive,
            Liveness::Silent if facts.is_complete => Step::Elect { drain_ms: 0 },
            Liveness::Silent | Liveness::Unknown => Step::Continue,
        },
        (true, _) if is_sealed && facts.is_seal_confirmed => Step::Finish { lossless: true },
        (true, Promotion::Failover | Promotion::Recovery)
            if facts.has_waited && facts.is_complete =>
        {
            lossy
        }
        (true, Promotion::ForcedFailover) if facts.has_waited => lossy,
        (true, Promotion::Failover | Promotion::ForcedFailover | Promotion::Recovery) => {
            Step::Continue
        }
        (true, _) if is_silent => Step::PrimarySilent,
        (true, _) => Step::Continue,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use Promotion::{Failover, ForcedFailover, Switchover};

    fn step(promotion: Promotion, change: impl FnOnce(&mut Facts)) -> Step {
        let mut facts = Facts {
            request: PromoteRequest {
                promotion: promotion.into(),
                drain_ms: 7,
            },
            is_elected: false,
            phase: TakeoverPhase::Allowed,
            entry_age_ms: 0,
            liveness: Liveness::Unknown,
            is_superseded: false,
            has_unmarked_later: false,
            has_waited: false,
            is_complete: true,
            is_seal_confirmed: true,
        };
        change(&mut facts);
        next_step(facts)
    }

    #[test]
    fn only_a_switchover_drains_and_needs_a_live_primary() {
        let silent = |facts: &mut Facts| facts.entry_age_ms = SILENT_AFTER_MS + 1;
        assert_eq!(step(Promotion::Unspecified, silent), Step::Continue);
        assert_eq!(step(Switchover, |_| {}), Step::Elect { drain_ms: 7 });
        assert_eq!(step(Switchover, silent), Step::PrimarySilent);
        assert_eq!(step(Failover, silent), Step::Elect { drain_ms: 0 });
    }

    #[test]
    fn nothing_is_promoted_without_the_permission() {
        let unmarked = |facts: &mut Facts| facts.has_unmarked_later = true;
        assert_eq!(step(Failover, unmarked), Step::NotAllowed);
        let withdrawn = |facts: &mut Facts| {
            (facts.is_elected, facts.has_waited) = (true, true);
            facts.phase = TakeoverPhase::Unspecified;
        };
        assert_eq!(step(Failover, withdrawn), Step::NotAllowed);
    }

    #[test]
    fn a_recovery_needs_a_silent_primary_and_its_whole_log_but_no_permission() {
        let recovery = |liveness, is_complete, is_elected| {
            step(Promotion::Recovery, |facts| {
                (facts.phase, facts.liveness) = (TakeoverPhase::Unspecified, liveness);
                (facts.is_complete, facts.is_elected, facts.has_waited) =
                    (is_complete, is_elected, is_elected);
            })
        };
        assert_eq!(recovery(Liveness::Unknown, true, false), Step::Continue);
        assert_eq!(recovery(Liveness::Alive, true, false), Step::PrimaryAlive);
        assert_eq!(recovery(Liveness::Silent, false, false), Step::Continue);
        assert_eq!(
            recovery(Liveness::Silent, true, false),
            Step::Elect { drain_ms: 0 }
        );
        // The election cannot be undone, and a primary that returns ships its seal.
        assert_eq!(
            recovery(Liveness::Alive, true, true),
            Step::Finish { lossless: false }
        );
    }

    #[test]
    fn an_unreadable_log_is_fenced_at_once_but_given_up_only_by_force() {
        let incomplete = |is_elected, has_waited| {
            move |facts: &mut Facts| {
                (facts.is_elected, facts.has_waited) = (is_elected, has_waited);
                facts.is_complete = false;
            }
        };
        let (elect, lossy) = (
            Step::Elect { drain_ms: 0 },
            Step::Finish { lossless: false },
        );
        assert_eq!(step(Failover, incomplete(false, false)), elect);
        assert_eq!(step(Failover, incomplete(true, true)), Step::Continue);
        assert_eq!(
            step(ForcedFailover, incomplete(true, false)),
            Step::Continue
        );
        assert_eq!(step(ForcedFailover, incomplete(true, true)), lossy);
    }

    #[test]
    fn a_seal_is_lossless_only_once_its_hash_is_confirmed() {
        let unconfirmed = |facts: &mut Facts| {
            (facts.is_elected, facts.has_waited) = (true, true);
            (facts.phase, facts.is_seal_confirmed) = (TakeoverPhase::Sealed, false);
        };
        assert_eq!(step(Switchover, unconfirmed), Step::Continue);
        assert_eq!(
            step(Failover, unconfirmed),
            Step::Finish { lossless: false }
        );
    }

    #[test]
    fn the_seal_of_a_superseded_incarnation_does_not_count() {
        let sealed = |is_superseded| {
            move |facts: &mut Facts| {
                (facts.is_elected, facts.has_waited) = (true, true);
                (facts.phase, facts.is_superseded) = (TakeoverPhase::Sealed, is_superseded);
            }
        };
        let finish = |lossless| Step::Finish { lossless };
        assert_eq!(step(Switchover, sealed(false)), finish(true));
        assert_eq!(step(Failover, sealed(false)), finish(true));
        assert_eq!(step(Switchover, sealed(true)), Step::Continue);
        assert_eq!(step(Failover, sealed(true)), finish(false));
    }
}
