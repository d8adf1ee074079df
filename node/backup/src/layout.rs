//! Where a store's backups and log are located in a bucket.

use derive_more::Display;
use object_store::path::Path;
use serde::{Deserialize, Serialize};

use crate::bucket::Bucket;
use crate::error::Error;
use limits::{BACKUP_CLUSTER_ID_CHARS_MAX, BACKUP_NAME_CHARS_MAX};
use storage::identity::Lineage;

/// Validates that the cluster id and incarnation can be used as directory names.
pub fn lineage(cluster_id: &str, incarnation: u16) -> Result<Lineage, Error> {
    let is_ours = |b: u8| b.is_ascii_alphanumeric() || b == b'-';
    let lengths = 1..=BACKUP_CLUSTER_ID_CHARS_MAX;
    if !lengths.contains(&cluster_id.len()) || !cluster_id.bytes().all(is_ours) {
        let reason =
            format!("must be 1 to {BACKUP_CLUSTER_ID_CHARS_MAX} letters, digits and hyphens");
        return Err(Error::invalid("cluster_id", reason));
    }
    if incarnation == 0 {
        return Err(Error::invalid("incarnation", "must be at least 1"));
    }
    Ok(Lineage {
        cluster_id: cluster_id.into(),
        incarnation,
    })
}

/// The directory of a lineage in a bucket. Only members of this lineage write there.
#[derive(Debug, Clone)]
pub struct Archive {
    pub bucket: Bucket,
    pub lineage: Lineage,
}

impl Archive {
    pub fn name_of(&self, path: &Path) -> String {
        self.bucket.name_of(path)
    }

    pub fn dir(&self) -> Path {
        let incarnation = self.lineage.incarnation.to_string();
        Path::from_iter([self.lineage.cluster_id.as_str(), &incarnation])
    }

    pub fn backups(&self) -> Path {
        self.dir().join("backups")
    }

    pub fn backup(&self, name: &BackupName) -> Path {
        self.backups().join(name.as_str())
    }

    pub fn manifest(&self, name: &BackupName) -> Path {
        self.backup(name).join("manifest.json")
    }

    pub fn part(&self, name: &BackupName, part: &str) -> Path {
        part.split('/')
            .fold(self.backup(name), |dir, segment| dir.join(segment))
    }

    pub fn log(&self) -> Path {
        self.dir().join("log")
    }

    pub fn heartbeat(&self) -> Path {
        self.dir().join("heartbeat")
    }

    pub fn usage(&self) -> Path {
        self.dir().join("usage.json")
    }

    /// Returns the segment that begins with this entry.
    pub fn segment(&self, first_index: u64) -> Path {
        self.log().join(format!("{first_index:020}.segment"))
    }

    pub fn segment_name(&self, first_index: u64) -> String {
        self.name_of(&self.segment(first_index))
    }

    /// The tombstone of a deleted backup.
    pub fn deleted(&self, name: &BackupName) -> Path {
        self.dir().join("deleted").join(format!("{name}.json"))
    }
}

/// Returns the name of a part within its backup's directory.
pub fn part_name(snapshot_id: &str, number: usize) -> String {
    format!("{snapshot_id}/{number:05}.part")
}

/// The name of a backup, unique within its lineage. It follows the rules for Kubernetes object names, because the
/// object that requests a backup has the same name.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, Display)]
#[serde(try_from = "String")]
pub struct BackupName(String);

const CHAIN: &str = "chain-";

impl BackupName {
    pub fn parse(text: &str) -> Result<BackupName, Error> {
        let is_inner = |c: char| c == '-' || c == '.';
        let is_end = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit();
        let is_good = (1..=BACKUP_NAME_CHARS_MAX).contains(&text.len())
            && text.chars().all(|c| is_end(c) || is_inner(c))
            && text.starts_with(is_end)
            && text.ends_with(is_end);
        if !is_good {
            let reason = format!(
                "must be 1 to {BACKUP_NAME_CHARS_MAX} lower-case letters, digits, hyphens and dots, \
                 with a letter or digit at both ends"
            );
            return Err(Error::invalid("name", reason));
        }
        Ok(BackupName(text.into()))
    }

    /// The name of the backup that starts a chain of the shipped log. `index` is the backup's last log index.
    pub fn of_chain(index: u64) -> BackupName {
        BackupName(format!("{CHAIN}{index}"))
    }

    /// Like `of_chain`, for a backup that replaces an unusable one, which may have the same index.
    pub fn of_repair(index: u64, now_ms: u64) -> BackupName {
        BackupName(format!("{CHAIN}{index}-{now_ms}"))
    }

    pub fn is_repair(&self) -> bool {
        self.0
            .strip_prefix(CHAIN)
            .is_some_and(|it| it.contains('-'))
    }

    /// The last log index of a backup that starts a chain.
    pub fn chain_index(&self) -> Option<u64> {
        self.0.strip_prefix(CHAIN)?.split('-').next()?.parse().ok()
    }

    pub fn begins_chain(&self) -> bool {
        self.0.starts_with(CHAIN)
    }

    /// Whether a schedule generated this name. Such names end like `-i2-202611251303`.
    pub fn is_scheduled(&self, lineage: &Lineage) -> bool {
        let mark = format!("-i{}-", lineage.incarnation);
        let minute = self.0.rsplit_once(&mark).map(|(_, minute)| minute);
        minute.is_some_and(|it| it.len() == 12 && it.bytes().all(|b| b.is_ascii_digit()))
    }

    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl TryFrom<String> for BackupName {
    type Error = Error;

    fn try_from(text: String) -> Result<BackupName, Error> {
        BackupName::parse(&text)
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use object_store::memory::InMemory;

    use super::*;
    use crate::testing::bucket_over;

    #[test]
    fn a_lineage_and_a_name_cannot_escape_their_directory() {
        for bad in [
            "",
            ".",
            "..",
            "a/b",
            "A",
            "-a",
            "a-",
            "a..",
            "a b",
            "ä",
            &"a".repeat(254),
        ] {
            assert!(BackupName::parse(bad).is_err(), "{bad}");
        }
        for bad in ["", "a/b", "..", "a.b", &"a".repeat(64)] {
            assert!(lineage(bad, 1).is_err(), "{bad}");
        }
        assert!(lineage("c", 0).is_err());
        let lineage = lineage("6b6cbf1e-6f58", 2).expect("a lineage");
        let archive = Archive {
            bucket: bucket_over(Arc::new(InMemory::new())),
            lineage: lineage.clone(),
        };
        let name = BackupName::parse("demo-i2-202611251303").expect("a name");
        assert_eq!(
            archive.part(&name, &part_name("0a", 7)).as_ref(),
            "6b6cbf1e-6f58/2/backups/demo-i2-202611251303/0a/00007.part"
        );
        assert!(name.is_scheduled(&lineage));
        for chosen in [
            "before-i2-upgrade",
            "demo-i3-202611251303",
            "i2-202611251303",
        ] {
            let name = BackupName::parse(chosen).expect("a name");
            assert!(!name.is_scheduled(&lineage), "{chosen}");
        }
        assert_eq!(
            archive.manifest(&name).as_ref(),
            "6b6cbf1e-6f58/2/backups/demo-i2-202611251303/manifest.json"
        );
    }
}
