//! The identity file, which names the member that owns a store directory.

use bytes::{Buf, BufMut};
use derive_more::Display;
use serde::{Deserialize, Serialize};

use crate::log::{Geometry, LogError};
use crate::types::MemberId;
use state::model::Level;

const MAGIC: &[u8; 8] = b"TSKSTAMP";
const LAYOUT: u8 = 1;
const FLAG_INITIALIZED: u8 = 1;
const FLAG_REMOVED: u8 = 2;
const FLAG_FENCED: u8 = 4;
const FLAG_LOST_LOG: u8 = 8;

/// One incarnation of a cluster. Snapshots, backups and shipped log record the one they belong to.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, Display)]
#[display("cluster {cluster_id} incarnation {incarnation}")]
#[serde(deny_unknown_fields)]
pub struct Lineage {
    pub cluster_id: String,
    pub incarnation: u16,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Identity {
    pub cluster_id: String,
    pub incarnation: u16,
    pub member_id: MemberId,
    /// The UID of the volume's PersistentVolumeClaim; empty outside Kubernetes.
    pub volume_uid: String,
}

impl Identity {
    /// Returns the seed of every checksum in the log. It differs between volumes, so another volume's
    /// segment fails its checksums.
    pub fn salt(&self) -> u32 {
        let numbers =
            crc32c::crc32c_append(u32::from(self.incarnation), &self.member_id.0.to_le_bytes());
        let cluster = crc32c::crc32c_append(numbers, self.cluster_id.as_bytes());
        crc32c::crc32c_append(cluster, self.volume_uid.as_bytes())
    }

    pub fn lineage(&self) -> Lineage {
        Lineage {
            cluster_id: self.cluster_id.clone(),
            incarnation: self.incarnation,
        }
    }

    /// Describes the first difference from the identity that the process was started with.
    pub fn difference(&self, expected: &Identity) -> Option<String> {
        let parts = |of: &Identity| {
            [
                ("cluster id", of.cluster_id.clone()),
                ("incarnation", of.incarnation.to_string()),
                ("member id", of.member_id.to_string()),
                ("volume UID", of.volume_uid.clone()),
            ]
        };
        let mut both = parts(self).into_iter().zip(parts(expected));
        let ((what, found), (_, expected)) = both.find(|(found, expected)| found != expected)?;
        Some(format!(
            "the volume is stamped with {what} {found}, but this member has {expected}"
        ))
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Stamp {
    pub identity: Identity,
    pub log: Geometry,
    /// The log's first frame is durable. From then on, an empty log means data loss.
    pub is_initialized: bool,
    /// The member learned of its removal and never starts again.
    pub is_removed: bool,
    /// A fenced member neither serves clients nor leads.
    pub is_fenced: bool,
    /// The log lacks entries that the member had acknowledged. Raft never starts on this volume again.
    pub has_lost_log: bool,
    /// The store's feature level. A build that does not support it cannot interpret any other data here.
    pub feature_level: Level,
}

impl Stamp {
    /// The stamp of a member that never started.
    pub(super) fn new(identity: Identity, log: Geometry) -> Stamp {
        Stamp {
            identity,
            log,
            is_initialized: false,
            is_removed: false,
            is_fenced: false,
            has_lost_log: false,
            feature_level: Level::FIRST,
        }
    }

    pub(super) fn encode(&self) -> Vec<u8> {
        let mut out = MAGIC.to_vec();
        out.put_u8(LAYOUT);
        let flags = [
            (self.is_initialized, FLAG_INITIALIZED),
            (self.is_removed, FLAG_REMOVED),
            (self.is_fenced, FLAG_FENCED),
            (self.has_lost_log, FLAG_LOST_LOG),
        ];
        let set = flags.into_iter().filter(|(is_set, _)| *is_set);
        out.put_u8(set.fold(0, |all, (_, flag)| all | flag));
        out.put_u16_le(self.identity.incarnation);
        out.put_u64_le(self.identity.member_id.0);
        out.put_u32_le(self.log.segment_bytes);
        out.put_u32_le(self.log.segments);
        for text in [&self.identity.cluster_id, &self.identity.volume_uid] {
            out.put_u16_le(text.len() as u16);
            out.put_slice(text.as_bytes());
        }
        if self.feature_level > Level::FIRST {
            out.put_u32_le(self.feature_level.0);
        }
        let sum = crc32c::crc32c(&out);
        out.put_u32_le(sum);
        out
    }

    pub(super) fn decode(bytes: &[u8]) -> Result<Stamp, LogError> {
        let damage = |what: &str| LogError::damage(format!("the identity file {what}"));
        let (content, sum) = bytes
            .split_last_chunk::<4>()
            .ok_or_else(|| damage("is truncated"))?;
        if crc32c::crc32c(content) != u32::from_le_bytes(*sum) {
            return Err(damage("does not match its checksum"));
        }
        let mut from = content
            .strip_prefix(MAGIC)
            .ok_or_else(|| damage("has the wrong magic bytes"))?;
        // The checksum matches, so the file is complete and the reads below do not run past its end.
        if from.get_u8() != LAYOUT {
            return Err(damage("was written by a newer version"));
        }
        let flags = from.get_u8();
        let (incarnation, member_id) = (from.get_u16_le(), MemberId(from.get_u64_le()));
        let log = Geometry {
            segment_bytes: from.get_u32_le(),
            segments: from.get_u32_le(),
        };
        let mut text = || {
            let bytes = from.get_u16_le() as usize;
            String::from_utf8(from.copy_to_bytes(bytes).into())
                .map_err(|_| damage("contains invalid UTF-8"))
        };
        let (cluster_id, volume_uid) = (text()?, text()?);
        let feature_level = from.try_get_u32_le().map_or(Level::FIRST, Level);
        Ok(Stamp {
            identity: Identity {
                cluster_id,
                incarnation,
                member_id,
                volume_uid,
            },
            log,
            is_initialized: flags & FLAG_INITIALIZED != 0,
            is_removed: flags & FLAG_REMOVED != 0,
            is_fenced: flags & FLAG_FENCED != 0,
            has_lost_log: flags & FLAG_LOST_LOG != 0,
            feature_level,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_stamp_keeps_its_golden_bytes() {
        let identity = Identity {
            cluster_id: "c1".into(),
            incarnation: 2,
            member_id: MemberId(7),
            volume_uid: "v".into(),
        };
        let log = Geometry {
            segment_bytes: 4096,
            segments: 3,
        };
        let stamp = Stamp {
            is_initialized: true,
            ..Stamp::new(identity, log)
        };
        let bytes = stamp.encode();
        let hex: String = bytes.iter().map(|b| format!("{b:02x}")).collect();
        let golden = "54534b5354414d5001010200070000000000000000100000030000000200633101007 6";
        assert_eq!(hex[..hex.len() - 8], golden.replace(' ', ""));
        assert_eq!(Stamp::decode(&bytes).unwrap(), stamp);
        for at in 0..bytes.len() {
            let mut bad = bytes.clone();
            bad[at] ^= 1;
            assert!(Stamp::decode(&bad).is_err(), "byte {at}");
            assert!(Stamp::decode(&bytes[..at]).is_err(), "cut at {at}");
        }
    }
}
