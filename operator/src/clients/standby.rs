//! Converts members' takeover and split messages to `world` types.

use crds::split::{Ownership, STATUS_ITEMS_MAX, Split, SplitPhase};
use crds::standby::{Promote, StandbyPosition};
use crds::time::whole_seconds;
use taskstore_wire::v1;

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
                v1::Promotion::Failover | v1::Promotion::Recovery => Promote::Failover,
                v1::Promotion::ForcedFailover => Promote::ForcedFailover,
            },
            failover_wait_seconds: standby.failover_wait_ms.div_ceil(1_000),
            applied: standby
                .log_id
                .map(|v1::LogId { index, .. }| StandbyPosition { index, time }),
            blocker: blocker(standby.blocker()).map(|blocker| (blocker, problem)),
            is_primary_open: standby.primary_open,
        }
    }
}

fn blocker(reported: v1::StandbyBlocker) -> Option<Blocker> {
    use v1::StandbyBlocker as Reported;
    Some(match reported {
        Reported::Unspecified => return None,
        Reported::ClusterNotFound => Blocker::ClusterNotFound,
        Reported::BucketUnavailable => Blocker::BucketUnavailable,
        Reported::Unreadable => Blocker::Unreadable,
        Reported::MemberTooOld => Blocker::MemberTooOld,
        Reported::TakeoverNotAllowed => Blocker::TakeoverNotAllowed,
        Reported::NoWriteAccess => Blocker::NoWriteAccess,
        Reported::Volume => Blocker::Volume,
        Reported::PrimarySilent => Blocker::PrimarySilent,
        Reported::PrimaryAlive => Blocker::PrimaryAlive,
        Reported::AnotherSuccessor => Blocker::AnotherSuccessor,
        Reported::NamespaceNotFound => Blocker::NamespaceNotFound,
        Reported::NamespaceMoved => Blocker::NamespaceMoved,
        Reported::NamespaceDeleted => Blocker::NamespaceDeleted,
        Reported::TooManySplits => Blocker::TooManySplits,
    })
}

pub(super) fn has_final_blocker(standby: &v1::StandbyStatus) -> bool {
    blocker(standby.blocker()).is_some_and(Blocker::is_final)
}

pub(super) fn ownership(reported: &v1::Ownership) -> Ownership {
    let split = |split: &v1::Split| Split {
        namespaces: tail(&split.namespaces).to_vec(),
        successor: split.successor.clone(),
        phase: match split.draining {
            true => SplitPhase::Draining,
            false => SplitPhase::Moved,
        },
        seal_index: Some(split.seal_index).filter(|index| *index > 0),
        undeleted: tail(&split.undeleted).to_vec(),
    };
    Ownership {
        owned: tail(&reported.namespaces).to_vec(),
        splits: tail(&reported.splits).iter().map(split).collect(),
    }
}

/// Returns the last items, as many as fit in status.
fn tail<T>(items: &[T]) -> &[T] {
    &items[items.len().saturating_sub(STATUS_ITEMS_MAX)..]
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::world::{Report, RestoreProgress};

    #[test]
    fn a_rejected_standby_keeps_only_a_final_blocker() {
        let progress = |blocker: v1::StandbyBlocker, outlived_by| {
            let restore = v1::RestoreStatus {
                refused: true,
                outlived_by,
                problem: "why".into(),
                standby: Some(v1::StandbyStatus {
                    blocker: blocker.into(),
                    ..Default::default()
                }),
                ..Default::default()
            };
            let status = v1::MemberStatus {
                restore: Some(restore),
                ..Default::default()
            };
            Report::read(&status).restore_progress
        };
        let moved = progress(v1::StandbyBlocker::NamespaceMoved, 0);
        let Some(RestoreProgress::Standby(moved)) = moved else {
            panic!("{moved:?}");
        };
        assert_eq!(moved.blocker, Some((Blocker::NamespaceMoved, "why".into())));
        assert_eq!(
            progress(v1::StandbyBlocker::Volume, 0),
            Some(RestoreProgress::Rejected("why".into()))
        );
        assert_eq!(
            progress(v1::StandbyBlocker::NamespaceNotFound, 3),
            Some(RestoreProgress::IncarnationTaken(3))
        );
    }

    #[test]
    fn status_keeps_the_newest_splits() {
        let split = |number: usize| v1::Split {
            namespaces: vec![format!("shard-{number}")],
            successor: format!("store-{number}"),
            draining: number == STATUS_ITEMS_MAX,
            ..Default::default()
        };
        let read = ownership(&v1::Ownership {
            namespaces: vec!["*".into()],
            splits: (0..=STATUS_ITEMS_MAX).map(split).collect(),
        });
        assert_eq!(read.splits.len(), STATUS_ITEMS_MAX);
        let first = &read.splits[0];
        assert_eq!(
            (first.successor.as_str(), first.phase, first.seal_index),
            ("store-1", SplitPhase::Moved, None)
        );
        assert_eq!(read.draining(), read.splits.last());
    }
}
