//! The arguments of `taskstore backup`.

use std::path::PathBuf;

use anyhow::Context;
use clap::{Args, Subcommand};
use taskstore_api::tls::ClientTls;
use taskstore_api::v1;

use backup::bucket::credentials::Credentials;
use backup::bucket::destination::Destination;
use backup::layout::BackupName;

#[derive(Debug, Clone, Args)]
pub struct BackupArgs {
    /// Print JSON.
    #[arg(long, global = true, display_order = 900)]
    pub json: bool,
    #[command(flatten, next_help_heading = "Object storage options")]
    pub bucket_args: BucketArgs,
    #[command(subcommand)]
    pub action: Action,
}

#[derive(Debug, Clone, Args)]
pub struct BucketArgs {
    #[command(flatten)]
    pub location: LocationArgs,
    /// Cluster id, if the bucket has backups of several stores.
    #[arg(long, global = true)]
    pub cluster_id: Option<String>,
    /// Incarnation (cluster epoch), if the bucket has backups of several.
    #[arg(long, global = true)]
    pub incarnation: Option<u16>,
}

#[derive(Debug, Clone, Args)]
pub struct LocationArgs {
    /// Backup location: s3://bucket/prefix, gs://bucket/prefix, azure://container/prefix or file:///path.
    #[arg(long, global = true, env = "TASKSTORE_BACKUP_URL", default_value = "")]
    pub url: String,
    /// Custom object storage endpoint, as http(s)://host:port. Also read from AWS_ENDPOINT_URL.
    #[arg(long = "endpoint", global = true)]
    pub endpoint: Option<String>,
    /// S3 region. Also read from AWS_REGION.
    #[arg(long, global = true)]
    pub region: Option<String>,
    /// Use path-style addressing for the bucket (S3) or account (Azure). Automatic if the endpoint is an IP address or
    /// the S3 bucket's host name does not resolve.
    #[arg(long, global = true)]
    pub path_style: bool,
    /// Azure storage account. Also read from AZURE_STORAGE_ACCOUNT.
    #[arg(long, global = true)]
    pub account: Option<String>,
    /// PEM file with CAs to trust in addition to the public ones.
    #[arg(long, global = true)]
    pub ca_file: Option<PathBuf>,
    /// Directory with credentials, one file per value (such as AWS_ACCESS_KEY_ID). The default is the environment or
    /// the files of `aws configure`.
    #[arg(long, global = true)]
    pub credentials_dir: Option<PathBuf>,
    /// Directory with encryption keys: one file per key id, with 32 bytes in Base64.
    #[arg(long, global = true)]
    pub encryption_keys_dir: Option<PathBuf>,
}

#[derive(Debug, Clone, Subcommand)]
pub enum Action {
    /// Request a backup from a running member, over its admin port.
    Create(Create),
    /// List all backups, including unfinished and unreadable ones.
    List,
    /// Show a backup's manifest.
    #[command(aliases = ["get", "show"])]
    Inspect {
        /// Backup name.
        name: String,
    },
    /// Read a whole backup and verify its checksums.
    Verify {
        /// Backup name.
        name: String,
        /// Also verify the log shipped after the backup.
        #[arg(long)]
        with_log: bool,
    },
    /// Run a restore test, and check that replaying the log over the previous backup reproduces the newest one.
    TestRestore {
        /// Directory for temporary files. Needs space for a snapshot and a member's volume. The default is the system's
        /// temporary directory.
        #[arg(long, default_value_os_t = std::env::temp_dir(), hide_default_value = true)]
        scratch_dir: PathBuf,
    },
    /// Download a backup as one snapshot file and verify it.
    Export {
        /// Backup name.
        name: String,
        /// Output file.
        file: PathBuf,
    },
    /// Delete a backup.
    Delete {
        /// Backup name.
        name: String,
    },
    /// Delete backups according to a retention policy. The newest backup is always kept.
    Prune(Prune),
    /// Check that the credentials have all permissions that backups need.
    Check {
        /// Cluster id of the store that will write backups. It does not need to have any yet.
        #[arg(default_value = "check")]
        cluster: String,
    },
}

#[derive(Debug, Clone, Args)]
pub struct Create {
    /// Backup name. If it already exists, that backup is shown.
    pub name: String,
    /// The member's admin address, as host:port. The member, not this command, connects to the bucket.
    #[arg(long)]
    pub admin: String,
    /// Name in the member's certificate: `m<number>.i<incarnation>.<cluster id>.taskstore`.
    #[arg(long)]
    pub server_name: String,
    /// Directory with the operator's ca.crt, tls.crt and tls.key.
    #[arg(long)]
    pub admin_tls_dir: PathBuf,
    /// Credentials, as a subdirectory of the member's --backup-credentials-dir. The default is the member's own
    /// identity.
    #[arg(long, default_value = "")]
    pub credentials: String,
    /// Encryption keys, as a subdirectory of --backup-credentials-dir. Without it, the backup is not encrypted.
    #[arg(long, default_value = "")]
    pub encryption_keys: String,
    /// Upload rate limit. The default is unlimited.
    #[arg(long, value_name = "BYTES")]
    pub max_bytes_per_second: Option<u64>,
}

#[derive(Debug, Clone, Args)]
pub struct Prune {
    /// Keep only this many of the newest backups.
    #[arg(long)]
    pub keep_count: Option<usize>,
    /// Delete backups older than this many days.
    #[arg(long)]
    pub keep_days: Option<u64>,
    /// Backup to keep regardless of the policy. Repeatable.
    #[arg(long = "in-use")]
    pub in_use: Vec<String>,
}

impl LocationArgs {
    pub fn destination(&self) -> anyhow::Result<Destination> {
        if self.url.is_empty() {
            anyhow::bail!("--url is required, such as s3://bucket/prefix");
        }
        let read = |file: &PathBuf| {
            let text = std::fs::read_to_string(file);
            text.with_context(|| format!("cannot read the CA file {}", file.display()))
        };
        Ok(Destination {
            url: self.url.clone(),
            endpoint: self.endpoint.clone(),
            region: self.region.clone(),
            path_style: self.path_style,
            account: self.account.clone(),
            ca_pem: self.ca_file.as_ref().map(read).transpose()?,
            encryption_keys: self.encryption_keys_dir.clone(),
        })
    }

    pub fn credentials(&self) -> Credentials {
        let dir = self.credentials_dir.clone();
        dir.map_or(Credentials::Environment, Credentials::Directory)
    }
}

impl Create {
    pub fn request(&self, to: Destination) -> anyhow::Result<v1::BackupRequest> {
        let name = BackupName::parse(&self.name)?.to_string();
        Ok(v1::BackupRequest {
            destination: Some(v1::BackupDestination {
                url: to.url,
                endpoint: to.endpoint.unwrap_or_default(),
                region: to.region.unwrap_or_default(),
                path_style: to.path_style,
                account: to.account.unwrap_or_default(),
                ca_pem: to.ca_pem.unwrap_or_default(),
                credentials: self.credentials.clone(),
                encryption_keys: self.encryption_keys.clone(),
            }),
            name,
            bytes_per_second_max: self.max_bytes_per_second.unwrap_or(0),
            ..v1::BackupRequest::default()
        })
    }

    pub fn tls(&self) -> anyhow::Result<ClientTls> {
        let read = |file: &str| {
            let path = self.admin_tls_dir.join(file);
            let text = std::fs::read_to_string(&path);
            text.with_context(|| format!("cannot read {}", path.display()))
        };
        Ok(ClientTls {
            ca_pem: read("ca.crt")?,
            cert_pem: read("tls.crt")?,
            key_pem: read("tls.key")?,
        })
    }
}
