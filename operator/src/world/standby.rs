//! What members report about a takeover: a standby's progress, and the primary's permission and seal.

use crds::destination::Destination;
use crds::standby::{Promote, StandbyPosition};

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StandbyReport {
    /// The bucket names this standby as the successor, which cannot be undone.
    pub is_elected: bool,
    /// The member forgets this when it restarts.
    pub requested: Promote,
    /// How long a failover waits for the seal. 0 until it does.
    pub failover_wait_seconds: u64,
    /// `None` until a backup is loaded.
    pub applied: Option<StandbyPosition>,
    pub blocker: Option<(Blocker, String)>,
    pub is_primary_open: bool,
}

/// Why a standby cannot follow, or could not be promoted now.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Blocker {
    ClusterNotFound,
    BucketUnavailable,
    Unreadable,
    MemberTooOld,
    TakeoverNotAllowed,
    NoWriteAccess,
    Volume,
    PrimarySilent,
    PrimaryAlive,
    AnotherSuccessor,
    NamespaceNotFound,
    NamespaceMoved,
    NamespaceDeleted,
    TooManySplits,
}

impl Blocker {
    /// Whether the failure is permanent. Otherwise the member keeps retrying.
    pub fn is_final(self) -> bool {
        matches!(
            self,
            Self::AnotherSuccessor
                | Self::PrimaryAlive
                | Self::NamespaceMoved
                | Self::NamespaceDeleted
                | Self::TooManySplits
        )
    }
}

/// Reported only by a store that allows takeover.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TakeoverReport {
    pub phase: TakeoverPhase,
    pub bucket: BucketSettings,
    /// The bucket error that keeps the leader from confirming that there is no successor, and so from serving.
    pub failed_check: Option<String>,
}

/// The successor is named by its cluster ID.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TakeoverPhase {
    Allowed,
    Draining { successor: String },
    Sealed { successor: String },
}

/// The part of a destination that members know. They see Secrets only as mounted directories.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct BucketSettings {
    pub url: String,
    pub endpoint: String,
    pub region: String,
    pub path_style: bool,
    pub account: String,
    pub ca_bundle: String,
    pub has_credentials: bool,
    pub has_encryption_keys: bool,
}

impl BucketSettings {
    pub fn of(destination: &Destination) -> Self {
        let text = |value: &Option<String>| value.clone().unwrap_or_default();
        Self {
            url: destination.url.clone(),
            endpoint: text(&destination.endpoint),
            region: text(&destination.region),
            path_style: destination.path_style,
            account: text(&destination.account),
            ca_bundle: text(&destination.ca_bundle),
            has_credentials: destination.credentials.is_some(),
            has_encryption_keys: destination.encryption_keys.is_some(),
        }
    }
}
