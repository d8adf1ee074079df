//! Where a member sends its backups and its log.

use std::path::Path;

use taskstore_proto::v1;

use backup::bucket::credentials::{Credentials, referred};
use backup::bucket::destination::Destination;
use backup::error::Error;
use backup::layout::{Archive, lineage};
use storage::identity::Identity;

/// A bucket for backups and the log, with the credentials for it.
#[derive(Debug, Clone, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct Target {
    pub destination: Destination,
    pub credentials: Credentials,
}

impl Target {
    /// Validates a destination. `dir` has the credentials and keys that it refers to.
    pub fn of(requested: v1::BackupDestination, dir: Option<&Path>) -> Result<Target, Error> {
        let credentials = Credentials::referred(dir, &requested.credentials)?;
        let destination = Destination {
            encryption_keys: referred(dir, "encryption_keys", &requested.encryption_keys)?,
            ..without_keys(requested)
        };
        destination.parse()?;
        Ok(Target {
            destination,
            credentials,
        })
    }

    pub async fn archive(&self, member: &Identity) -> Result<Archive, Error> {
        Ok(Archive {
            lineage: lineage(&member.cluster_id, member.incarnation)?,
            bucket: self.destination.connect(&self.credentials).await?,
        })
    }
}

/// Also works for a destination whose Secrets this member has not mounted.
pub fn without_keys(requested: v1::BackupDestination) -> Destination {
    let given = |text: String| Some(text).filter(|text| !text.is_empty());
    Destination {
        url: requested.url,
        endpoint: given(requested.endpoint),
        region: given(requested.region),
        path_style: requested.path_style,
        account: given(requested.account),
        ca_pem: given(requested.ca_pem),
        encryption_keys: None,
    }
}
