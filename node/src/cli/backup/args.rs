//! The arguments of `taskstore backup`, and the values that they describe.

use std::path::PathBuf;

use anyhow::Context;
use clap::{Args, Subcommand};
use taskstore_api::tls::ClientTls;
use taskstore_api::v1;

use backup::credentials::Credentials;
use backup::destination::Destination;
use backup::layout::BackupName;

#[derive(Debug, Clone, Args)]
pub struct BackupArgs {
    /// Prints JSON.
    #[arg(long, global = true, display_order = 900)]
    pub json: bool,
    #[command(flatten, next_help_heading = "Object storage options")]
    pub at: BucketArgs,
    #[command(subcommand)]
    pub action: Action,
}

/// Where the backups are.
#[derive(Debug, Clone, Args)]
pub struct BucketArgs {
    /// s3://bucket/prefix, gs://bucket/prefix, azure://container/prefix or file:///folder
    #[arg(long, global = true, env = "TASKSTORE_BACKUP_URL", default_value = "")]
    pub url: String,
    /// The store's endpoint, http(s)://host:port, if it is not the provider's own. AWS_ENDPOINT_URL says the same.
    #[arg(long = "endpoint", global = true)]
    pub endpoint: Option<String>,
    /// S3: the bucket's region. AWS_REGION says the same.
    #[arg(long, global = true)]
    pub region: Option<String>,
    /// Puts the bucket (S3) or the account (Azure) into the path instead of the host's name. Not needed where the
    /// endpoint is an IP address or S3 has no host for the bucket there.
    #[arg(long, global = true)]
    pub path_style: bool,
    /// Azure: the storage account. AZURE_STORAGE_ACCOUNT says the same.
    #[arg(long, global = true)]
    pub account: Option<String>,
    /// File with certificate authorities in PEM, trusted in addition to the public ones.
    #[arg(long, global = true)]
    pub ca_file: Option<PathBuf>,
    /// Folder with the credentials, one file for each value (AWS_ACCESS_KEY_ID, …). Without it they come from the
    /// environment or from the files of `aws configure`.
    #[arg(long, global = true)]
    pub credentials_dir: Option<PathBuf>,
    /// Folder with the keys that encrypt backups: one file for each, named by the key's id, with 32 bytes in
    /// Base64.
    #[arg(long, global = true)]
    pub encryption_keys_dir: Option<PathBuf>,
    /// Cluster id of the store, if the bucket holds the backups of several stores.
    #[arg(long, global = true)]
    pub cluster_id: Option<String>,
    /// Incarnation of the store, if the bucket holds the backups of several incarnations.
    #[arg(long, global = true)]
    pub incarnation: Option<u16>,
}

#[derive(Debug, Clone, Subcommand)]
pub enum Action {
    /// Makes a running member write a backup, over its admin port.
    Create(Create),
    /// Lists every backup, including unfinished and unreadable ones.
    List,
    /// Shows a backup's manifest.
    Inspect {
        /// Name of the backup.
        name: String,
    },
    /// Reads a whole backup and verifies it.
    Verify {
        /// Name of the backup.
        name: String,
        /// Also reads the log that was shipped after the backup, to its end.
        #[arg(long)]
        with_log: bool,
    },
    /// Rehearses a restore, and checks that the previous backup and the log lead to the newest backup.
    Drill {
        /// Folder for temporary files. The drill needs room there for a snapshot and a new member's volume.
        #[arg(long, default_value_os_t = std::env::temp_dir())]
        scratch_dir: PathBuf,
    },
    /// Downloads a backup to this disk as one snapshot file, and verifies it.
    Export {
        /// Name of the backup.
        name: String,
        /// The file to write.
        file: PathBuf,
    },
    /// Deletes a backup.
    Delete {
        /// Name of the backup.
        name: String,
    },
    /// Deletes the backups that need not be kept, but never the newest one.
    Prune(Prune),
    /// Checks that these credentials may do everything that backups need.
    Check {
        /// Cluster id of the store that will write there. The store need not have written anything yet.
        #[arg(default_value = "check")]
        cluster: String,
    },
}

#[derive(Debug, Clone, Args)]
pub struct Create {
    /// Name of the backup. If there is one of this name already, it is shown.
    pub name: String,
    /// The member's admin port, host:port. The member must reach the bucket, not this process.
    #[arg(long)]
    pub admin: String,
    /// The name in the member's certificate, m<number>.i<incarnation>.<cluster id>.taskstore
    #[arg(long)]
    pub server_name: String,
    /// Folder with the operator's ca.crt, tls.crt and tls.key.
    #[arg(long)]
    pub admin_tls_dir: PathBuf,
    /// Folder with the credentials, below the member's --backup-credentials-dir. Without it the member's own
    /// identity is used.
    #[arg(long, default_value = "")]
    pub credentials: String,
    /// Folder with the encryption keys, also below --backup-credentials-dir. Without it the backup is not
    /// encrypted.
    #[arg(long, default_value = "")]
    pub encryption_keys: String,
    /// Limits how fast the member uploads. Without it there is no limit.
    #[arg(long, default_value_t = 0, hide_default_value = true)]
    pub bytes_per_second_max: u64,
}

#[derive(Debug, Clone, Args)]
pub struct Prune {
    /// Deletes all backups but this many of the newest.
    #[arg(long)]
    pub keep_count: Option<usize>,
    /// Deletes backups that are older than this many days.
    #[arg(long)]
    pub keep_days: Option<u64>,
    /// Name of a backup that is kept in any case; may be given more than once.
    #[arg(long = "in-use")]
    pub in_use: Vec<String>,
}

impl BucketArgs {
    pub fn destination(&self) -> anyhow::Result<Destination> {
        if self.url.is_empty() {
            anyhow::bail!("name the bucket with --url, such as s3://bucket/prefix");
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
        match &self.credentials_dir {
            Some(folder) => Credentials::Folder(folder.clone()),
            None => Credentials::Environment,
        }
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
            bytes_per_second_max: self.bytes_per_second_max,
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
