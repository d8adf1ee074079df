//! The encoding of requests and responses between members. No other module sees these formats.

pub(crate) mod reservation;
pub(crate) mod response;

use bytes::Bytes;
use tokio::time::Instant;

use self::response::PeerResponse;
use crate::error::{AttemptError, unavailable};
use crate::request::{Error, List, Request, Response, UnavailableCause};
use limits::FRAME_BYTES_MAX;
use raft::consensus::Consensus;
use raft::transport::peers::Peers;
use state::commands::Command;
use state::format::encode_into;
use state::model::Name;
use state::query::Selection;
use storage::types::MemberId;

/// Initial buffer size, enough for a request with a small payload.
const REQUEST_BYTES: usize = 2 << 10;
const FRAME_OVERHEAD_BYTES: usize = 64;

pub fn encode_request(request: &Request) -> Bytes {
    let mut buffer = Vec::with_capacity(REQUEST_BYTES);
    match request {
        Request::GetRevision => encode_into(&Request::List(revision_list()), &mut buffer),
        request => encode_into(request, &mut buffer),
    }
    buffer.into()
}

/// Also returns the encoded command of a write, if it can be appended to the log unchanged.
pub fn decode_request(body: &Bytes) -> Result<(Request, Option<Bytes>), Error> {
    match postcard::take_from_bytes::<Request>(body) {
        Ok((Request::List(list), _)) if list == revision_list() => Ok((Request::GetRevision, None)),
        Ok((request, rest)) => {
            // After its variant tag, a write contains its command in log encoding. Tag 0 takes one byte, but
            // postcard also accepts longer encodings of it.
            let has_short_tag = body.first() == Some(&0);
            let command = (has_short_tag && can_append_verbatim(&request))
                .then(|| body.slice(1..body.len() - rest.len()));
            Ok((request, command))
        }
        Err(error) => {
            let reason = format!("cannot decode the forwarded request: {error}");
            Err(unavailable(UnavailableCause::NotReady, &reason))
        }
    }
}

pub fn encode_response(response: Result<Response, Error>) -> Bytes {
    let response = response.map(PeerResponse::from);
    let encode = |response: &Result<PeerResponse, Error>| {
        postcard::to_vec(response).expect("a response of plain values always encodes")
    };
    let mut body = encode(&response);
    if body.len() > FRAME_BYTES_MAX - FRAME_OVERHEAD_BYTES {
        // An oversized frame would close the connection, failing every call that shares it.
        let bound = format!("{FRAME_BYTES_MAX} bytes per response");
        body = encode(&Err(Error::TooLarge { bound }));
    }
    Bytes::from(body)
}

pub fn decode_response(request: &Request, body: &[u8]) -> Result<Response, AttemptError> {
    match postcard::from_bytes::<Result<PeerResponse, Error>>(body).map_err(undecodable)? {
        Ok(response) => match (request, Response::from(response)) {
            (Request::GetRevision, Response::Page(page)) => Ok(Response::Revision(page.revision)),
            (_, response) => Ok(response),
        },
        Err(Error::Unavailable { .. }) => Err(AttemptError::NotLeader),
        Err(Error::OutcomeUnknown { reason }) => Err(AttemptError::Unknown(reason)),
        Err(error) => Err(AttemptError::Final(error)),
    }
}

/// Sends a request to one member, without retries. Returns `None` if it fails or times out.
pub async fn query_member(
    consensus: &Consensus,
    peers: &Peers,
    id: MemberId,
    request: Request,
    until: Instant,
) -> Option<Response> {
    let name = consensus.name_of(id)?;
    let response = peers.forward(id, &name, encode_request(&request), until);
    decode_response(&request, &response.await.ok()?).ok()
}

/// The form in which peers send `GetRevision`: each page carries the revision, even an empty one.
fn revision_list() -> List {
    let anywhere = Name::parse("any").expect("a valid name");
    List {
        namespace: anywhere.clone(),
        queue: anywhere,
        selection: Selection::default(),
        page_size: 1,
        after_seq: u64::MAX,
        with_payload: false,
    }
}

fn undecodable(error: impl std::fmt::Display) -> AttemptError {
    AttemptError::Unknown(format!("cannot decode the leader's response: {error}"))
}

/// Whether the request is a write whose bytes can go into the log unchanged. Other commands may contain protobuf fields
/// that only the sender's version knows, and all members must decode the same command.
fn can_append_verbatim(request: &Request) -> bool {
    let Request::Write(command) = request else {
        return false;
    };
    matches!(
        command,
        Command::CreateTasks(_) | Command::Settle(_) | Command::Extend(_)
    )
}
