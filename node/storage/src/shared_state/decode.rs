//! Decodes log entries.

use std::collections::HashMap;
use std::io;

use bytes::Bytes;
use openraft::EntryPayload;

use super::{Decoded, DecodedEntry};
use crate::files::corrupt;
use crate::types::Entry;
use state::commands::Command;

/// Decodes an entry. An entry that cannot be decoded was written by a newer build. Skipping it would make
/// this member's state differ from the others', so it is an error.
pub(crate) fn decode(entry: Entry) -> io::Result<DecodedEntry> {
    let content = match entry.payload {
        EntryPayload::Blank => Decoded::Blank,
        EntryPayload::Membership(membership) => Decoded::Membership(membership),
        EntryPayload::Normal(bytes) => {
            let unknown = |what| corrupt(format!("cannot decode entry {}: {what}", entry.log_id));
            match postcard::take_from_bytes(&bytes.0) {
                Ok((commands, [])) => Decoded::Commands(commands),
                Ok((_, rest)) => {
                    return Err(unknown(format!("{} trailing bytes", rest.len())));
                }
                Err(error) => return Err(unknown(error.to_string())),
            }
        }
    };
    Ok(DecodedEntry {
        log_id: entry.log_id,
        content,
        is_awaited: false,
    })
}

/// The payloads that an entry carries, by their hashes.
pub(crate) fn payloads_of(entry: Entry) -> io::Result<HashMap<[u8; 16], Bytes>> {
    let Decoded::Commands(commands) = decode(entry)?.content else {
        return Ok(HashMap::new());
    };
    let commands = commands.commands.into_iter();
    let created = commands.flat_map(Command::into_new_tasks);
    Ok(created
        .map(|task| (task.payload_hash, task.payload))
        .collect())
}
