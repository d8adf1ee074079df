//! The targets, and the round trips that they share.

mod call_stream;
mod checkpoint;
#[cfg(feature = "testing")]
mod commands;
#[cfg(feature = "testing")]
mod costs;
mod cron;
mod delta;
mod error_text;
mod http_route;
mod id_token;
mod json;
mod log_frame;
mod name_record;
mod page_token;
mod payload_file;
mod peer_frame;
mod provider_keys;
mod segment;
mod size;
mod snapshot;

use openraft::EntryPayload;
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::Target;
use storage::codec::{get_entry, put_entry};
use storage::types::Entry;

macro_rules! targets {
    ($($(#[$condition:meta])? $name:ident)+) => {
        &[$($(#[$condition])? Target { name: stringify!($name), seeds: $name::seeds, run: $name::run }),+]
    };
}

pub static TARGETS: &[Target] = targets! {
    log_frame snapshot checkpoint payload_file segment peer_frame call_stream json page_token cron
    error_text delta http_route id_token provider_keys name_record size
    #[cfg(feature = "testing")] commands
    #[cfg(feature = "testing")] costs
};

/// Compares the second encoding with the first, because the input need not be canonical.
fn round_trip<T: Serialize + DeserializeOwned>(input: &[u8]) -> Option<()> {
    let first = postcard::to_vec(&postcard::from_bytes::<T>(input).ok()?).unwrap();
    let again: T = postcard::from_bytes(&first).unwrap();
    assert_eq!(postcard::to_vec(&again).unwrap(), first);
    Some(())
}

/// Any decoded entry must fit the log's encoding. Returns `None` if its commands are malformed.
fn check_entry(entry: &Entry) -> Option<()> {
    let mut stored = Vec::new();
    put_entry(entry, &mut stored);
    assert_eq!(get_entry(&mut stored.into()).as_ref(), Ok(entry));
    match &entry.payload {
        EntryPayload::Normal(commands) => round_trip::<state::commands::Entry>(&commands.0),
        _ => Some(()),
    }
}
