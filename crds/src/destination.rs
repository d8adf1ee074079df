//! The backup destination: object storage or a volume, with its credentials.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Reference to a Secret in the same namespace.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct SecretName {
    /// Name of the Secret. Required. Mutable.
    #[schemars(length(min = 1, max = 253))]
    pub name: String,
}

/// Mount path of the backup volume in the members' pods.
pub const VOLUME_DIR: &str = "/backups";

/// A bucket or directory for backups. Only members access it, so the operator needs no permissions on it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Destination {
    /// `s3://bucket/prefix`, `gs://bucket/prefix`, `azure://container/prefix`, or a directory at or below
    /// `file:///backups`, where `volumeClaim` is mounted. Must not contain credentials. Required. Mutable.
    #[schemars(length(min = 1, max = 1024))]
    pub url: String,

    /// Endpoint of the object store, as `http(s)://host:port`. With `http`, traffic is not encrypted. Defaults to the
    /// endpoint in the `credentials` Secret, then to the provider's. Mutable.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 1024))]
    pub endpoint: Option<String>,

    /// Region of the S3 bucket. Defaults to the region in the `credentials` Secret, then to the provider's default.
    /// Mutable.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 64))]
    pub region: Option<String>,

    /// Uses path-style addressing for the bucket (S3) or account (Azure), which most compatible stores require. It is
    /// always used if `endpoint` is an IP address, or if the S3 bucket has no virtual-hosted name. Defaults to false.
    /// Mutable.
    #[serde(default)]
    pub path_style: bool,

    /// Azure storage account. Defaults to the account in the `credentials` Secret, and is required for `azure://`
    /// without that Secret. Mutable.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 64))]
    pub account: Option<String>,

    /// PVC in the same namespace that stores the backups. All members mount it, so it must be ReadWriteMany and
    /// writable by group 65532. A member cannot start while it cannot be mounted. Required for `file://`. Mutable.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub volume_claim: Option<ClaimName>,

    /// PEM bundle of CAs to trust in addition to the public ones, at most 64 KiB. Optional. Mutable.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 65536))]
    pub ca_bundle: Option<String>,

    /// Secret in the same namespace with the provider's environment variables as keys. S3: `AWS_ACCESS_KEY_ID`,
    /// `AWS_SECRET_ACCESS_KEY`, `AWS_SESSION_TOKEN`. Google: `GOOGLE_SERVICE_ACCOUNT_KEY`. Azure:
    /// `AZURE_STORAGE_ACCOUNT_KEY`, `AZURE_STORAGE_SAS_TOKEN`, `AZURE_CLIENT_ID`, `AZURE_CLIENT_SECRET`,
    /// `AZURE_TENANT_ID`. Others work too, such as `AWS_ENDPOINT_URL`, `AWS_REGION` and
    /// `AZURE_STORAGE_CONNECTION_STRING`. Defaults to the pods' workload identity. Mutable.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub credentials: Option<SecretName>,

    /// Enables client-side encryption of backups and the shipped log. A Secret in the same namespace, other than
    /// `credentials`, that maps key IDs to 32-byte Base64 keys (`openssl rand -base64 32`). New data is encrypted with
    /// the key whose ID sorts last, such as `2026-01`. Keep old keys while the bucket holds data encrypted with them.
    /// Optional. Mutable.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub encryption_keys: Option<SecretName>,
}

impl Destination {
    /// Whether both refer to the same objects, ignoring settings that only affect access.
    pub fn has_same_location(&self, other: &Destination) -> bool {
        let place = |one: &Destination| {
            let Destination {
                url,
                endpoint,
                account,
                volume_claim,
                ..
            } = one.clone();
            (url, endpoint, account, volume_claim)
        };
        place(self) == place(other)
    }
}

/// Reference to a PVC in the same namespace.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ClaimName {
    /// Name of the PVC. Required. Mutable.
    #[schemars(length(min = 1, max = 253))]
    pub name: String,
}

/// One incarnation (epoch) of a store. Everything it writes to a bucket is under `CLUSTER_ID/INCARNATION`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Lineage {
    /// Cluster ID, from `status.identity` of the TaskStoreCluster or from `taskstore backup list`. Required. Immutable.
    #[schemars(length(min = 1, max = 63), regex(pattern = r"^[0-9A-Za-z-]+$"))]
    pub cluster_id: String,

    /// Incarnation (epoch) of the cluster, shown next to its ID. Required. Immutable.
    #[schemars(range(min = 1, max = 65535))]
    pub incarnation: u16,
}
