//! A frame between members, including forwarded requests and their responses. The input is its tag and body, so that a
//! mutation need not fix the length. It is also read as a raw connection.

use bytes::{Bytes, BytesMut};
use futures::FutureExt;
use openraft::raft::AppendEntriesRequest;
use serde::Serialize;

use super::{check_entry, round_trip};
use crate::recorded::{self, membership};
use crate::requests::check_forwarding;
use limits::FRAME_BYTES_MAX;
use raft::transport::append::{put_append, read_append};
use raft::transport::frame::{Frame, FrameReader, Tag, decode};
use raft::transport::wire::*;
use service::peer;
use service::request::Request;
use storage::codec::log_id;
use storage::types::MemberId;

const FORWARDED: &str = include_str!("../../../../node/service/src/tests/golden.txt");
const CALL_NUMBER: [u8; 8] = [0; 8];

fn seed(tag: Tag, body: impl Serialize) -> Vec<u8> {
    postcard::to_vec(&(tag as u8, body)).unwrap()
}

/// The fuzzer finds the other messages by itself.
pub fn seeds() -> Vec<Vec<u8>> {
    let vote = Vote {
        term: 1,
        voted_for: MemberId(1),
        committed: true,
    };
    let begin = SnapshotBegin {
        vote,
        last: None,
        membership_log_id: None,
        membership: (&membership()).into(),
        id: "s".into(),
        bytes: 1,
    };
    let mut seeds = vec![
        seed(Tag::SnapshotBegin, begin),
        seed(Tag::DeltaOffer, ()),
        seed(Tag::DeltaWanted, DeltaWanted { after_seq: 300 }),
    ];
    for entries in recorded::logs() {
        let request = AppendEntriesRequest {
            vote: vote.into(),
            prev_log_id: Some(log_id(1, 0)),
            leader_commit: None,
            entries,
        };
        let mut frame = BytesMut::from_iter([Tag::Append as u8]);
        put_append(1, &request, &mut frame).unwrap();
        seeds.push(frame.into());
    }
    for (name, hex) in FORWARDED.lines().filter_map(|line| line.split_once(' ')) {
        let head = ForwardHead {
            deadline_ms: 1,
            hop: 1,
        };
        let mut frame = match name.rsplit('/').nth(1) {
            // Its extension is a placeholder, not a valid message.
            _ if name == "3/answer/more" => continue,
            Some("request") => seed(Tag::Forward, (CALL_NUMBER, head)),
            Some("answer") => seed(Tag::Reply, CALL_NUMBER),
            _ => continue,
        };
        let byte = |at| u8::from_str_radix(&hex[at..at + 2], 16).unwrap();
        frame.extend((0..hex.len()).step_by(2).map(byte));
        seeds.push(frame);
    }
    seeds
}

pub fn run(input: &[u8]) -> Option<()> {
    read(input);
    read(&[&(input.len() as u32).to_be_bytes(), input].concat())
}

fn read(connection: &[u8]) -> Option<()> {
    let mut reader = FrameReader::new(connection, FRAME_BYTES_MAX);
    while let Some(frame) = reader.next().now_or_never().unwrap().ok()? {
        check(frame)?;
    }
    Some(())
}

fn check(Frame { tag, body }: Frame) -> Option<()> {
    let call = body.get(CALL_NUMBER.len()..);
    match tag {
        Tag::Hello => round_trip::<Hello>(&body),
        Tag::Welcome => round_trip::<Welcome>(&body),
        Tag::Reject => round_trip::<Reject>(&body),
        Tag::Heartbeat => round_trip::<Heartbeat>(call?),
        Tag::PreVote | Tag::Vote => round_trip::<VoteArgs>(call?),
        Tag::TransferLeader => round_trip::<TransferArgs>(call?),
        Tag::Forward => {
            let mut request = body.slice_ref(call?);
            decode::<ForwardHead>(tag, &mut request).ok()?;
            check_forwarding(&peer::decode_request(&request).ok()?.0);
            Some(())
        }
        // Only the caller knows the type of a reply.
        Tag::Reply => {
            round_trip::<HeartbeatReply>(call?);
            round_trip::<(HeartbeatReply, Progress)>(call?);
            round_trip::<VoteReply>(call?);
            round_trip::<TransferReply>(call?);
            peer::decode_response(&Request::GetRevision, call?)
                .ok()
                .map(drop)
        }
        Tag::Append => check_append(body),
        Tag::AppendReply => round_trip::<AppendReply>(&body),
        Tag::SnapshotBegin => round_trip::<SnapshotBegin>(&body),
        Tag::SnapshotAt | Tag::SnapshotChunk => round_trip::<SnapshotAt>(&body),
        Tag::SnapshotDone => round_trip::<SnapshotDone>(&body),
        Tag::SnapshotFailed => round_trip::<SnapshotFailed>(&body),
        Tag::DeltaWanted => round_trip::<DeltaWanted>(&body),
        Tag::Ping
        | Tag::DeltaOffer
        | Tag::Pong
        | Tag::NotTaken
        | Tag::Cancel
        | Tag::CommitWanted
        | Tag::SnapshotEnd
        | Tag::SnapshotAdvanced
        | Tag::SnapshotBusy => Some(()),
    }
}

fn check_append(body: Bytes) -> Option<()> {
    let (session, request) = read_append(body).ok()?;
    let mut again = BytesMut::new();
    put_append(session, &request, &mut again).unwrap();
    assert_eq!(
        read_append(again.freeze()).unwrap().1.entries,
        request.entries
    );
    request.entries.iter().try_for_each(check_entry)
}
