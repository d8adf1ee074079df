//! How long certificates live, and when they are renewed.

use jiff::{SignedDuration, Timestamp};

/// Lifetime of a CA: ten years, at least five times that of the certificates that it signs.
pub const AUTHORITY_LIFE: SignedDuration = SignedDuration::from_hours(24 * 365 * 10);

/// The operator's settings for the lifetime and the overlap of certificates.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Lives {
    /// Lifetime of a leaf: the certificate of a member, the client port or the operator.
    pub leaf: SignedDuration,
    /// A leaf is renewed when less than this is left of its lifetime.
    pub renew_before: SignedDuration,
    /// Minimum duration of each rotation step in which two CAs are trusted. The operator cannot see which CAs
    /// clients trust, nor which certificate the client port shows: both come from mounts that the kubelet
    /// updates.
    pub overlap: SignedDuration,
}

/// Time after which a changed Secret or ConfigMap is in use everywhere. By default the kubelet updates mounts
/// within 90 s, and a member checks its files every 10 s.
const MOUNTS_RENEWED_AFTER: SignedDuration = SignedDuration::from_mins(2);

impl Default for Lives {
    fn default() -> Self {
        let leaf = SignedDuration::from_hours(24 * 365);
        Self {
            leaf,
            renew_before: Self::renewed_before(leaf),
            overlap: SignedDuration::from_mins(10),
        }
    }
}

impl Lives {
    /// Checks the settings. The error names the setting that is out of its bounds, and the bounds.
    pub fn check(&self) -> Result<(), &'static str> {
        if !(SignedDuration::from_mins(5)..=AUTHORITY_LIFE / 5).contains(&self.leaf) {
            return Err("certificate-life must be between 5m and 17520h");
        }
        if !(MOUNTS_RENEWED_AFTER..self.leaf).contains(&self.renew_before) {
            return Err(
                "certificate-renew-before must be at least 2m (the time to update a mounted Secret) and less than \
                 certificate-life",
            );
        }
        if !(MOUNTS_RENEWED_AFTER..=SignedDuration::from_hours(24 * 30)).contains(&self.overlap) {
            return Err(
                "authority-overlap must be between 2m (the time to update a mounted ConfigMap) and 720h",
            );
        }
        Ok(())
    }

    /// Returns the default for `renew_before`: a third of the leaf's lifetime, but at least 2 minutes.
    pub fn renewed_before(leaf: SignedDuration) -> SignedDuration {
        (leaf / 3).max(MOUNTS_RENEWED_AFTER)
    }

    /// Returns when to replace a CA that expires at `expires`: early enough that it outlives every leaf that
    /// it signs until then.
    pub fn replace_authority_at(&self, expires: Timestamp) -> Timestamp {
        expires.checked_sub(self.leaf * 2).unwrap_or(expires)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lives_have_bounds_that_name_the_setting() {
        let minutes = SignedDuration::from_mins;
        let check = |leaf, renew_before, overlap| {
            let lives = Lives {
                leaf: minutes(leaf),
                renew_before: minutes(renew_before),
                overlap: minutes(overlap),
            };
            let words = lives.check().err().unwrap_or("good");
            words.split(' ').next().unwrap().to_owned()
        };
        assert_eq!(Lives::default().check(), Ok(()));
        assert_eq!(check(5, 4, 2), "good");
        assert_eq!(check(4, 3, 2), "certificate-life");
        assert_eq!(check(5, 5, 2), "certificate-renew-before");
        assert_eq!(check(5, 1, 2), "certificate-renew-before");
        assert_eq!(check(5, 4, 1), "authority-overlap");
    }
}
