//! Certificate lifetimes and renewal times.

use jiff::{SignedDuration, Timestamp};

/// At least five times the lifetime of any leaf certificate.
pub const CA_LIFETIME: SignedDuration = SignedDuration::from_hours(24 * 365 * 10);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CertLifetimes {
    /// Applies to the member, client port and operator certificates.
    pub leaf: SignedDuration,
    /// A leaf is renewed when less than this is left of its lifetime.
    pub renew_before: SignedDuration,
    /// Minimum duration of each rotation step that trusts two CAs. This has to be a timer: the operator cannot see when
    /// the kubelet updates the mounts of clients and of the client port.
    pub overlap: SignedDuration,
}

/// Time for a changed Secret or ConfigMap to take effect everywhere. By default the kubelet updates mounts within 90 s,
/// and a member checks its files every 10 s.
const MOUNT_UPDATE_TIME: SignedDuration = SignedDuration::from_mins(2);

impl Default for CertLifetimes {
    fn default() -> Self {
        let leaf = SignedDuration::from_hours(24 * 365);
        Self {
            leaf,
            renew_before: Self::default_renew_before(leaf),
            overlap: SignedDuration::from_mins(10),
        }
    }
}

/// A lifetime that is out of range. The message names its flag.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum LifetimeError {
    #[error("certificate-life must be between 5m and 17520h")]
    Leaf,
    #[error(
        "certificate-renew-before must be at least 2m (the time to update a mounted Secret) and less than \
         certificate-life"
    )]
    RenewBefore,
    #[error(
        "authority-overlap must be between 2m (the time to update a mounted ConfigMap) and 720h"
    )]
    Overlap,
}

impl CertLifetimes {
    pub fn check(&self) -> Result<(), LifetimeError> {
        if !(SignedDuration::from_mins(5)..=CA_LIFETIME / 5).contains(&self.leaf) {
            return Err(LifetimeError::Leaf);
        }
        if !(MOUNT_UPDATE_TIME..self.leaf).contains(&self.renew_before) {
            return Err(LifetimeError::RenewBefore);
        }
        if !(MOUNT_UPDATE_TIME..=SignedDuration::from_hours(24 * 30)).contains(&self.overlap) {
            return Err(LifetimeError::Overlap);
        }
        Ok(())
    }

    pub fn default_renew_before(leaf: SignedDuration) -> SignedDuration {
        (leaf / 3).max(MOUNT_UPDATE_TIME)
    }

    /// Returns when to rotate a CA: early enough that it outlives every certificate it has signed.
    pub fn rotate_ca_at(&self, expires: Timestamp) -> Timestamp {
        expires.checked_sub(self.leaf * 2).unwrap_or(expires)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn out_of_range_lifetimes_name_the_flag() {
        let minutes = SignedDuration::from_mins;
        let check = |leaf, renew_before, overlap| {
            let lifetimes = CertLifetimes {
                leaf: minutes(leaf),
                renew_before: minutes(renew_before),
                overlap: minutes(overlap),
            };
            let message = lifetimes
                .check()
                .map_or_else(|error| error.to_string(), |()| "good".into());
            message.split(' ').next().unwrap().to_owned()
        };
        assert_eq!(CertLifetimes::default().check(), Ok(()));
        assert_eq!(check(5, 4, 2), "good");
        assert_eq!(check(4, 3, 2), "certificate-life");
        assert_eq!(check(5, 5, 2), "certificate-renew-before");
        assert_eq!(check(5, 1, 2), "certificate-renew-before");
        assert_eq!(check(5, 4, 1), "authority-overlap");
    }
}
