//! The arguments of `taskstore record`.

use std::path::PathBuf;
use std::time::Duration;

use clap::{ArgGroup, Args, Subcommand};
use taskstore_api::{Records, Write};

use crate::connection::Session;
use crate::lock;
use settings::duration;

const PUT_USAGE: &str = "taskstore record put [OPTIONS] <KEY> <VALUE>
       taskstore record put [OPTIONS] <KEY> --file <FILE>";

#[derive(Debug, Clone, Subcommand)]
pub enum Action {
    /// Print a record's raw value. With --json, also its revision, expiry and lease.
    #[command(alias = "show")]
    Get {
        /// Record key.
        key: String,
    },
    /// Create or update a record.
    Put(Put),
    /// List records in key order.
    List {
        /// Only records with this key prefix.
        #[arg(default_value = "", hide_default_value = true)]
        prefix: String,
        /// List in descending key order.
        #[arg(long)]
        descending: bool,
    },
    /// Delete a record if it exists.
    Delete {
        /// Record key.
        key: String,
        #[command(flatten)]
        only: Conditions,
    },
    /// List the current records, then stream changes until interrupted.
    Watch {
        /// Only records with this key prefix.
        #[arg(default_value = "", hide_default_value = true)]
        prefix: String,
        /// Skip the list, and stream the changes after this revision.
        #[arg(long, value_name = "REVISION")]
        after_revision: Option<u64>,
    },
}

#[derive(Debug, Clone, Args)]
#[command(group = ArgGroup::new("content").args(["value", "file"]).required(true))]
#[command(override_usage = PUT_USAGE)]
pub struct Put {
    /// Record key.
    pub key: String,
    /// Value, as text.
    #[arg(allow_hyphen_values = true)]
    pub value: Option<String>,
    /// File with the value, or `-` for stdin.
    #[arg(long, value_name = "FILE")]
    pub file: Option<PathBuf>,
    /// Time to live, such as 90s, 15m or 7d. Each put restarts it.
    #[arg(long, value_name = "DURATION", value_parser = duration::parse)]
    pub ttl: Option<Duration>,
    /// Only if the key does not exist.
    #[arg(long, conflicts_with = "if_revision")]
    pub if_absent: bool,
    #[command(flatten)]
    pub only: Conditions,
}

#[derive(Debug, Clone, Args)]
pub struct Conditions {
    /// Only if the record has this revision (compare-and-swap).
    #[arg(long, value_name = "REVISION")]
    pub if_revision: Option<u64>,
    /// Only while the enclosing `taskstore lock` holds its lock (fencing). Required to change the lock's own record.
    #[arg(long)]
    pub if_locked: bool,
}

impl Conditions {
    /// Starts a transaction on `key` with these conditions.
    pub fn write(&self, store: &Session, key: &str) -> anyhow::Result<Write> {
        let mut write = Records::new(store.client.clone(), &store.namespace).write();
        if let Some(revision) = self.if_revision {
            write = write.if_revision(key, revision);
        }
        if self.if_locked {
            write = write.if_held(lock::environment::lease()?);
        }
        Ok(write)
    }
}
