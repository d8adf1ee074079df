//! Converts members' takeover messages to `world` types.

use crds::standby::{Promote, StandbyPosition};
use crds::status::whole_seconds;
use taskstore_api::v1;

use crate::world::standby::{
    Blocker, BucketSettings, StandbyReport, TakeoverPhase, TakeoverReport,
};

impl StandbyReport {
    /// `problem` describes the blocker.
    pub(super) fn read(standby: &v1::StandbyStatus, problem: String) -> Self {
        let time = whole_seconds(i64::try_from(standby.wall_time_ms).unwrap_or(i64::MAX));
        Self {
            is_elected: matches!(
                standby.phase(),
                v1::StandbyPhase::Promoting | v1::StandbyPhase::Finishing
            ),
            requested: match standby.requested() {
                v1::Promotion::Unspecified => Promote::Never,
                v1::Promotion::Switchover => Promote::Switchover,
                v1::Promotion::Failover => Promote::Failover,
            },
            applied: standby
                .log_id
                .map(|v1::LogId { index, .. }| StandbyPosition { index, time }),
            blocker: blocker(standby.blocker()).map(|blocker| (blocker, problem)),
        }
    }
}

fn blocker(reported: v1::StandbyBlocker) -> Option<Blocker> {
    use v1::StandbyBlocker as Reported;
    Some(match reported {
        // Another successor rejects the whole restore.
        Reported::Unspecified | Reported::AnotherSuccessor => return None,
        Reported::ClusterNotFound => Blocker::ClusterNotFound,
        Reported::BucketUnavailable => Blocker::BucketUnavailable,
        Reported::Unreadable => Blocker::Unreadable,
        Reported::MemberTooOld => Blocker::MemberTooOld,
        Reported::TakeoverNotAllowed => Blocker::TakeoverNotAllowed,
        Reported::NoWriteAccess => Blocker::NoWriteAccess,
        Reported::Volume => Blocker::Volume,
        Reported::PrimarySilent => Blocker::PrimarySilent,
    })
}

impl TakeoverReport {
    pub(super) fn read(takeover: &v1::TakeoverStatus) -> Self {
        let successor = takeover.successor.clone();
        let destination = takeover.destination.clone().unwrap_or_default();
        let has_failed = takeover.awaits_check && !takeover.problem.is_empty();
        Self {
            phase: match takeover.phase() {
                v1::TakeoverPhase::Unspecified | v1::TakeoverPhase::Allowed => {
                    TakeoverPhase::Allowed
                }
                v1::TakeoverPhase::Draining => TakeoverPhase::Draining { successor },
                v1::TakeoverPhase::Sealed => TakeoverPhase::Sealed { successor },
            },
            bucket: BucketSettings {
                url: destination.url,
                endpoint: destination.endpoint,
                region: destination.region,
                path_style: destination.path_style,
                account: destination.account,
                ca_bundle: destination.ca_pem,
                has_credentials: !destination.credentials.is_empty(),
                has_encryption_keys: !destination.encryption_keys.is_empty(),
            },
            failed_check: has_failed.then(|| takeover.problem.clone()),
        }
    }
}
