//! The arguments of `taskstore record`, and the values that they describe.

use std::path::PathBuf;
use std::time::Duration;

use clap::{ArgGroup, Args, Subcommand};
use taskstore_api::{Records, Write};

use crate::cli::connection::Session;
use crate::cli::fields::duration;
use crate::cli::lock;

const PUT: &str = "taskstore record put [OPTIONS] <KEY> <VALUE>
       taskstore record put [OPTIONS] <KEY> --file <FILE>";

#[derive(Debug, Clone, Subcommand)]
pub enum Action {
    /// Prints the value of a record as it was put. With --json also its revision, end and lease.
    Get {
        /// Key of the record.
        key: String,
    },
    /// Puts a value under a key.
    Put(Put),
    /// Lists records in the order of their keys.
    List {
        /// Lists only records whose keys begin with this.
        #[arg(default_value = "", hide_default_value = true)]
        prefix: String,
        /// Begins with the last key.
        #[arg(long)]
        descending: bool,
    },
    /// Deletes a record, if there is one.
    Delete {
        /// Key of the record.
        key: String,
        #[command(flatten)]
        only: OnlyIf,
    },
    /// Shows the records that there are, and then each change until you stop it.
    Watch {
        /// Shows only records whose keys begin with this.
        #[arg(default_value = "", hide_default_value = true)]
        prefix: String,
        /// Shows only what has changed since this revision.
        #[arg(long, value_name = "REVISION")]
        after_revision: Option<u64>,
    },
}

#[derive(Debug, Clone, Args)]
#[command(group = ArgGroup::new("content").args(["value", "file"]).required(true))]
#[command(override_usage = PUT)]
pub struct Put {
    /// Key of the record.
    pub key: String,
    /// The value.
    #[arg(allow_hyphen_values = true)]
    pub value: Option<String>,
    /// File with the value, or `-` for the standard input.
    #[arg(long, value_name = "FILE")]
    pub file: Option<PathBuf>,
    /// Time after which the record is deleted, such as 90s, 15m or 7d. Each put starts it anew.
    #[arg(long, value_name = "DURATION", value_parser = duration::parse)]
    pub ttl: Option<Duration>,
    /// Puts only if there is no record under this key.
    #[arg(long, conflicts_with = "if_revision")]
    pub if_absent: bool,
    #[command(flatten)]
    pub only: OnlyIf,
}

#[derive(Debug, Clone, Args)]
pub struct OnlyIf {
    /// Changes the record only if it still has this revision.
    #[arg(long, value_name = "REVISION")]
    pub if_revision: Option<u64>,
    /// Changes the record only while the lock is held under which `taskstore lock` runs this command. The record of a
    /// lock cannot be changed otherwise.
    #[arg(long)]
    pub if_locked: bool,
}

impl OnlyIf {
    /// Begins a write of the record `key` under these conditions.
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
