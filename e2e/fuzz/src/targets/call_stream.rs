//! A client's call stream. The input is a chunk size and the stream. Chunking must not change the messages, and our
//! envelope decoder must agree with the generated one.

use bytes::{Bytes, BytesMut};
use prost::Message;
use taskstore_wire::frames::{self, Frames, Malformed};
use taskstore_wire::v1::CallRequest;

use crate::requests;
use server::envelope;
use server::handlers::operations::{self, Operation};

pub fn seeds() -> Vec<Vec<u8>> {
    let seed = |operation: &Operation| {
        let mut stream = BytesMut::from_iter([16u8]);
        for (number, request) in (1..).zip(requests::samples(operation.request)) {
            let call = CallRequest {
                number,
                method: operation.grpc?.path.into(),
                timeout_ms: 1_000,
                incarnation: 1,
                request: request.into(),
                token: "t".into(),
            };
            frames::put(&call, &mut stream);
        }
        Some(stream.into())
    };
    operations::all().filter_map(seed).collect()
}

pub fn run(input: &[u8]) -> Option<()> {
    let (chunk_bytes, stream) = input.split_first()?;
    let messages = split(stream, usize::MAX);
    assert_eq!(split(stream, usize::from(*chunk_bytes) + 1), messages);
    let messages = messages.ok().filter(|all| !all.is_empty())?;
    messages.into_iter().try_for_each(serve)
}

fn split(stream: &[u8], chunk_bytes: usize) -> Result<Vec<Bytes>, Malformed> {
    let (mut frames, mut messages) = (Frames::new(limits::FRAME_BYTES_MAX), Vec::new());
    for chunk in stream.chunks(chunk_bytes) {
        frames.push(Bytes::copy_from_slice(chunk));
        while let Some(message) = frames.next_bytes()? {
            messages.push(message);
        }
    }
    Ok(messages)
}

fn serve(message: Bytes) -> Option<()> {
    let ours = envelope::Request::decode(&message);
    // Ours accepts more, because it does not check that the method is UTF-8.
    let call = CallRequest::decode(&message[..]).ok()?;
    let expected = envelope::Request {
        number: call.number,
        method: call.method.as_bytes(),
        timeout_ms: call.timeout_ms,
        incarnation: call.incarnation,
        request: &call.request,
        token: &call.token,
    };
    assert_eq!(ours, Ok(expected));
    requests::serve(
        Operation::by_grpc_path(call.method.as_bytes())?,
        call.request,
    );
    Some(())
}
