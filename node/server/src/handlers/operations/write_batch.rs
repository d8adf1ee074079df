//! A batch of independent transactions. Each is validated, authorized, routed and counted as if it had come alone.

use std::sync::LazyLock;

use bytes::Bytes;
use futures::future::{BoxFuture, join_all};
use http::Method;
use prost::Message as _;
use taskstore_wire::v1::{self, write_result};

use super::{Call, Operation, Route, decode, encode};
use crate::error::{ApiResult, Problem};
use crate::handlers::dispatch::{Deadline, Dispatcher, EncodedResponse};
use crate::json::{self, Value};
use service::pool::SMALL_RESPONSE_BYTES;
use state::validate::REQUEST;

const WRITES: &str = "writes";

pub static OPERATION: LazyLock<Operation> = LazyLock::new(|| {
    let route = Route {
        method: Method::POST,
        path: "/v1/namespaces/{namespace}/records:batch",
        body: None,
    };
    let permission = v1::WriteRequest::PERMISSION;
    Operation::new::<v1::WriteBatchRequest, v1::WriteBatchResponse>(vec![route], permission, serve)
});

fn serve(
    dispatcher: &Dispatcher,
    request: Bytes,
    deadline: Deadline,
) -> BoxFuture<'_, ApiResult<EncodedResponse>> {
    Box::pin(async move {
        let writes = split(&request);
        REQUEST.items(WRITES, writes.len(), v1::bounds::WRITE_BATCH_WRITES_MAX)?;
        let _calls = dispatcher.reserve_calls(writes.len())?;
        let results = writes.into_iter().map(async |request| v1::WriteResult {
            result: Some(match write(dispatcher, request, deadline).await {
                Ok(written) => write_result::Result::Written(written),
                Err(problem) => write_result::Result::Error(problem.into_item()),
            }),
        });
        let results = join_all(results).await;
        encode(
            dispatcher,
            &OPERATION,
            &v1::WriteBatchResponse { results },
            false,
            &[],
        )
    })
}

/// Leaves the transactions encoded, because decoding drops the pass-through fields of their tasks.
fn split(batch: &Bytes) -> Vec<Bytes> {
    let writes = OPERATION.request.field(WRITES).expect("a batch has writes");
    let encoded = json::fields(batch).filter_map(|field| match field {
        (number, Value::Bytes(write)) if number == writes.number => Some(batch.slice_ref(write)),
        _ => None,
    });
    encoded.collect()
}

async fn write(
    dispatcher: &Dispatcher,
    request: Bytes,
    deadline: Deadline,
) -> ApiResult<v1::WriteResponse> {
    let (request, sent) = decode::<v1::WriteRequest>(request)?;
    // It would hold up the results of the others.
    if request.wait_ms > 0 {
        return Err(Problem::field("wait_ms", "must be 0 in a batch"));
    }
    let (written, _) = dispatcher.call(request, &sent, deadline).await?;
    if !written.done && written.encoded_len() > SMALL_RESPONSE_BYTES {
        let limit = format!(
            "must be at most {SMALL_RESPONSE_BYTES} bytes in a batch; resend the transaction alone to see the conflict"
        );
        return Err(Problem::too_large("found", limit));
    }
    Ok(written)
}
