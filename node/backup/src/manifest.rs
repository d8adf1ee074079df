//! The manifest describes a backup: its origin and its parts. It is versioned JSON with its own checksum, and is
//! accepted only byte for byte as written.
//!
//! A reader rejects a `format` newer than it supports, and trusts no other field of such a file. A later format may add
//! fields, but never changes the meaning of those in format 1.
//!
//! The manifest is not encrypted, so that backups can be listed and deleted without a key. If the parts are encrypted,
//! it contains no hash of their plaintext.

use serde::{Deserialize, Serialize};

use crate::encryption::added_bytes;
use crate::error::Error;
use crate::layout::{BackupName, part_name};
use limits::{BACKUP_PART_BYTES, BACKUP_PARTS_MAX};
use raft::transport::tls::sha256_hex;
use state::model::Level;
use storage::codec::{CodecError, get_stored_membership};
use storage::identity::Lineage;
use storage::snapshot::format::FORMAT as SNAPSHOT_FORMAT;
use storage::snapshot::{Checked, Header, Position};
use storage::types::MemberId;

/// The newest format, used for manifests with `asked_by`.
pub const FORMAT: u32 = 3;
/// The format of manifests with encrypted parts and no `asked_by`.
const FORMAT_ENCRYPTED: u32 = 2;
const FORMAT_PLAIN: u32 = 1;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Manifest {
    pub format: u32,
    pub name: BackupName,
    pub lineage: Lineage,
    /// Creation time, by the clock of the member that wrote the backup.
    pub created_at_ms: u64,
    pub created_by: Creator,
    /// The last log entry that the backup contains.
    pub log_id: Position,
    /// The store's own clock at `log_id`. Later changes are only in the log after the backup.
    pub wall_time_ms: u64,
    /// The Raft membership at `log_id`.
    pub membership: Membership,
    /// The feature level that a member needs to load the backup.
    pub feature_level: Level,
    pub snapshot: Snapshot,
    pub counts: Counts,
    /// The parts in order, without gaps.
    pub parts: Vec<Part>,
    /// Since format 2. `None` if the parts are not encrypted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub encryption: Option<Encryption>,
    /// Since format 3: the UID of the Kubernetes object that requested the backup. A recreated object of the same name
    /// has another UID, and so requests a different backup.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub asked_by: Option<String>,
    /// The latest backup known when this one was requested.
    pub previous: Option<ManifestRef>,
    /// SHA-256 of this file with an empty string in this field.
    pub checksum: String,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Creator {
    pub member_id: MemberId,
    pub version: String,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Membership {
    pub log_id: Option<Position>,
    pub members: Vec<Member>,
    pub voters: Vec<u64>,
    /// Voters of the outgoing half of a joint configuration; empty if the configuration is not joint.
    pub voters_outgoing: Vec<u64>,
    pub learners: Vec<u64>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Member {
    pub id: u64,
    pub name: String,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Snapshot {
    pub format: u32,
    /// Equal ids mean equal bytes. An encrypted backup has a random id, so there they mean the same parts.
    pub id: String,
    pub bytes: u64,
    /// Empty if the parts are encrypted: the hash would confirm a guess of their content.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub state_hash: String,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Encryption {
    /// Id of the key that decrypts the parts.
    pub key_id: String,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Counts {
    pub namespaces: u64,
    pub queues: u64,
    pub tasks: u64,
    pub payload_bytes: u64,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Part {
    /// The object's name within the backup's directory.
    pub name: String,
    /// Size of this part of the snapshot, before encryption.
    pub bytes: u64,
    /// Hash of the object as it is in the bucket, after encryption.
    pub sha256: String,
}

/// Identifies a manifest by its name and content.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ManifestRef {
    pub name: BackupName,
    pub checksum: String,
}

/// The only field that is read before the format is known.
#[derive(Deserialize)]
struct Versioned {
    format: u32,
}

impl Manifest {
    pub fn format_of(encryption: Option<&Encryption>, asked_by: Option<&String>) -> u32 {
        match (asked_by, encryption) {
            (Some(_), _) => FORMAT,
            (None, Some(_)) => FORMAT_ENCRYPTED,
            (None, None) => FORMAT_PLAIN,
        }
    }

    /// Returns the size of a part's object. Encryption makes it larger than the part.
    pub fn object_bytes(&self, part: &Part) -> u64 {
        let with = self.encryption.as_ref();
        part.bytes + with.map_or(0, |with| added_bytes(&with.key_id)) as u64
    }

    /// Returns `NAMESPACE/NAME` of the store's TaskStoreCluster, if it has one. The operator names each member
    /// `POD.NAME-peers.NAMESPACE.svc`.
    pub fn store(&self) -> Option<String> {
        let member = self.membership.members.first()?;
        let [_, service, namespace, "svc", ..] = Vec::from_iter(member.name.split(['.', ':']))[..]
        else {
            return None;
        };
        Some(format!("{namespace}/{}", service.strip_suffix("-peers")?))
    }

    pub fn sealed(mut self) -> Manifest {
        self.checksum = self.checksum();
        self
    }

    pub fn checksum(&self) -> String {
        let open = Manifest {
            checksum: String::new(),
            ..self.clone()
        };
        sha256_hex(&open.encode())
    }

    pub fn encode(&self) -> Vec<u8> {
        let mut bytes = serde_json::to_vec_pretty(self).expect("a manifest always serializes");
        bytes.push(b'\n');
        bytes
    }

    /// Decodes and checks the manifest of the backup `name`. `object` is the manifest's full name, for errors.
    pub fn decode(
        bytes: &[u8],
        object: &str,
        lineage: &Lineage,
        name: &BackupName,
    ) -> Result<Manifest, Error> {
        let damaged = |reason: String| Error::damaged(object, reason);
        let not_a_manifest =
            |error: serde_json::Error| damaged(format!("it is not a valid manifest: {error}"));
        let Versioned { format } = serde_json::from_slice(bytes).map_err(not_a_manifest)?;
        if format > FORMAT {
            return Err(Error::newer(object, "format", format, FORMAT));
        }
        let manifest: Manifest = serde_json::from_slice(bytes).map_err(not_a_manifest)?;
        if manifest.encode() != bytes || manifest.checksum() != manifest.checksum {
            return Err(damaged("its checksum does not match its content".into()));
        }
        if manifest.lineage != *lineage {
            return Err(Error::foreign(object, &manifest.lineage, lineage));
        }
        if manifest.name != *name {
            let reason = format!("it is the manifest of the backup {}", manifest.name);
            return Err(damaged(reason));
        }
        let (encryption, asked_by) = (manifest.encryption.as_ref(), manifest.asked_by.as_ref());
        if manifest.format != Manifest::format_of(encryption, asked_by) {
            return Err(damaged(format!("its fields do not match format {format}")));
        }
        let (found, known) = (manifest.snapshot.format, SNAPSHOT_FORMAT);
        if found > known {
            return Err(Error::newer(object, "snapshot format", found, known));
        }
        manifest.check_parts(object)?;
        Ok(manifest)
    }

    pub fn reference(&self) -> ManifestRef {
        ManifestRef {
            name: self.name.clone(),
            checksum: self.checksum.clone(),
        }
    }

    fn check_parts(&self, object: &str) -> Result<(), Error> {
        let damaged = |reason| Err(Error::damaged(object, reason));
        if self.parts.len() > BACKUP_PARTS_MAX {
            return damaged(format!("it lists {} parts", self.parts.len()));
        }
        let mut bytes = 0u64;
        for (number, part) in self.parts.iter().enumerate() {
            if part.name != part_name(&self.snapshot.id, number) {
                return damaged(format!("its part {number} is named {:?}", part.name));
            }
            if part.bytes == 0 || part.bytes > BACKUP_PART_BYTES {
                return damaged(format!("its part {number} has {} bytes", part.bytes));
            }
            bytes += part.bytes;
        }
        match bytes == self.snapshot.bytes {
            true => Ok(()),
            false => damaged(format!(
                "its parts have {bytes} bytes, but its snapshot has {}",
                self.snapshot.bytes
            )),
        }
    }

    /// Checks that the verified parts are the snapshot that this manifest describes.
    pub fn check_snapshot(&self, checked: &Checked, object: &str) -> Result<(), Error> {
        let damaged = |reason| Err(Error::damaged(object, reason));
        let lineage = &checked.header.identity;
        if *lineage != self.lineage {
            return damaged(format!("its parts belong to {lineage}"));
        }
        let is_encrypted = self.encryption.is_some();
        let of_header = Described::of(&checked.header, is_encrypted);
        let of_header = of_header.map_err(|error| Error::damaged(object, error.to_string()))?;
        let of_manifest = Described {
            log_id: self.log_id,
            wall_time_ms: self.wall_time_ms,
            membership: self.membership.clone(),
            feature_level: self.feature_level,
            state_hash: self.snapshot.state_hash.clone(),
            counts: self.counts.clone(),
        };
        if of_header != of_manifest {
            return damaged(format!(
                "it describes {of_manifest:?}, but its parts are {of_header:?}"
            ));
        }
        let (named, found) = (&self.snapshot.id, &checked.id);
        match (is_encrypted || named == found) && self.snapshot.format == SNAPSHOT_FORMAT {
            true => Ok(()),
            false => damaged(format!(
                "it names snapshot {named}, but its parts are {found}"
            )),
        }
    }
}

/// The manifest fields that come from a snapshot's header.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Described {
    pub log_id: Position,
    pub wall_time_ms: u64,
    pub membership: Membership,
    pub feature_level: Level,
    pub state_hash: String,
    pub counts: Counts,
}

impl Described {
    pub fn of(header: &Header, is_encrypted: bool) -> Result<Described, CodecError> {
        let stored = get_stored_membership(&mut &header.membership[..])?;
        let view = raft::view::of(&stored, true);
        let members = view.members.into_iter();
        Ok(Described {
            log_id: header.position,
            wall_time_ms: header.meta.wall_time_ms.0,
            membership: Membership {
                log_id: view.log_id.map(|at| Position {
                    term: at.term,
                    index: at.index,
                }),
                members: members
                    .map(|it| Member {
                        id: it.id,
                        name: it.name,
                    })
                    .collect(),
                voters: view.voters,
                voters_outgoing: view.voters_outgoing,
                learners: view.learners,
            },
            feature_level: header.meta.feature_level,
            state_hash: match is_encrypted {
                true => String::new(),
                false => format!("{:032x}", header.state_hash),
            },
            counts: Counts {
                namespaces: header.rows.namespaces,
                queues: header.rows.queues,
                tasks: header.rows.tasks,
                payload_bytes: header.payload_bytes,
            },
        })
    }
}
