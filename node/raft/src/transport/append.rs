//! Append requests as frames: a header, then a header and the bytes of each entry. The bytes of entries are
//! never decoded here, and on arrival they stay slices of the frame.

use bytes::{BufMut, Bytes, BytesMut};
use openraft::EntryPayload;
use openraft::raft::{AppendEntriesRequest, AppendError, AppendResult};

use super::frame::{FrameError, Tag, decode, decode_whole, encode};
use super::wire::{AppendHead, AppendOutcome, EntryHead, EntryKind, Membership};
use storage::types::{Entry, EntryBytes, TypeConfig};

pub fn put_append(
    session: u64,
    request: &AppendEntriesRequest<TypeConfig>,
    buffer: &mut BytesMut,
) -> Result<(), FrameError> {
    let head = AppendHead {
        session,
        vote: request.vote.into(),
        prev: request.prev_log_id.map(Into::into),
        leader_commit: request.leader_commit.map(Into::into),
        entries: length(request.entries.len())?,
    };
    encode(Tag::Append, &head, buffer)?;
    let payloads: usize = request.entries.iter().map(entry_bytes).sum();
    buffer.reserve(payloads);
    let mut entries = request.entries.iter();
    entries.try_for_each(|entry| put_entry(entry, buffer))
}

fn entry_bytes(entry: &Entry) -> usize {
    const HEAD_BYTES: usize = 32;
    match &entry.payload {
        EntryPayload::Normal(data) => HEAD_BYTES + data.0.len(),
        EntryPayload::Blank | EntryPayload::Membership(_) => HEAD_BYTES,
    }
}

fn put_entry(entry: &Entry, buffer: &mut BytesMut) -> Result<(), FrameError> {
    let membership;
    let (kind, content): (_, &[u8]) = match &entry.payload {
        EntryPayload::Blank => (EntryKind::Blank, &[]),
        EntryPayload::Normal(data) => (EntryKind::Normal, &data.0),
        EntryPayload::Membership(m) => {
            membership = postcard::to_vec(&Membership::from(m)).map_err(malformed)?;
            (EntryKind::Membership, &membership)
        }
    };
    let head = EntryHead {
        log_id: entry.log_id.into(),
        kind,
        bytes: length(content.len())?,
    };
    encode(Tag::Append, &head, buffer)?;
    buffer.put_slice(content);
    Ok(())
}

pub fn read_append(mut body: Bytes) -> Result<(u64, AppendEntriesRequest<TypeConfig>), FrameError> {
    let head: AppendHead = decode(Tag::Append, &mut body)?;
    // The count is untrusted. An entry takes at least 4 bytes, which bounds the allocation by the frame's size.
    let mut entries = Vec::with_capacity((head.entries as usize).min(body.len() / 4));
    for _ in 0..head.entries {
        entries.push(read_entry(&mut body)?);
    }
    if !body.is_empty() {
        let left = body.len();
        return Err(malformed(format!("{left} bytes after the last entry")));
    }
    let request = AppendEntriesRequest {
        vote: head.vote.into(),
        prev_log_id: head.prev.map(Into::into),
        leader_commit: head.leader_commit.map(Into::into),
        entries,
    };
    consecutive(&request)?;
    Ok((head.session, request))
}

fn read_entry(body: &mut Bytes) -> Result<Entry, FrameError> {
    let head: EntryHead = decode(Tag::Append, body)?;
    let (bytes, left) = (head.bytes as usize, body.len());
    if bytes > left {
        let reason = format!("an entry has {bytes} bytes, but the frame has only {left} left");
        return Err(malformed(reason));
    }
    let content = body.split_to(bytes);
    let payload = match head.kind {
        EntryKind::Blank => EntryPayload::Blank,
        EntryKind::Normal => EntryPayload::Normal(EntryBytes(content)),
        EntryKind::Membership => {
            let membership: Membership = decode_whole(Tag::Append, content)?;
            EntryPayload::Membership(membership.try_into().map_err(malformed)?)
        }
    };
    Ok(Entry {
        log_id: head.log_id.into(),
        payload,
    })
}

/// openraft assumes consecutive indexes without checking them.
fn consecutive(request: &AppendEntriesRequest<TypeConfig>) -> Result<(), FrameError> {
    let prev = request.prev_log_id;
    let first = prev.map_or(0, |prev| u128::from(prev.index) + 1);
    let indexes = request.entries.iter().map(|it| u128::from(it.log_id.index));
    match (first..).zip(indexes).find(|(index, found)| index != found) {
        Some((index, found)) => Err(malformed(format!("expected entry {index}, found {found}"))),
        None => Ok(()),
    }
}

fn length(count: usize) -> Result<u32, FrameError> {
    u32::try_from(count).map_err(|_| malformed(format!("length {count} does not fit in 32 bits")))
}

fn malformed(reason: impl ToString) -> FrameError {
    Tag::Append.malformed(reason)
}

/// Drops the hint of a conflict, which the protocol does not carry.
pub fn outcome_out(result: AppendResult<TypeConfig>) -> AppendOutcome {
    match result {
        Ok(last) => AppendOutcome::Matched(last.map(Into::into)),
        Err(AppendError::Conflict { log_id, hint: _ }) => AppendOutcome::Conflict(log_id.into()),
        Err(AppendError::HigherVote(vote)) => AppendOutcome::HigherVote(vote.into()),
    }
}

pub fn outcome_in(outcome: AppendOutcome) -> AppendResult<TypeConfig> {
    match outcome {
        AppendOutcome::Matched(last) => Ok(last.map(Into::into)),
        AppendOutcome::Conflict(at) => Err(AppendError::Conflict {
            log_id: at.into(),
            hint: None,
        }),
        AppendOutcome::HigherVote(vote) => Err(AppendError::HigherVote(vote.into())),
    }
}
