//! Keeps new filter fields from an older store, which would ignore them and select too many tasks.

use anyhow::Context;
use taskstore_api::{CallError, v1};
use tonic::Code;

use crate::connection::Session;

#[derive(Debug, thiserror::Error)]
#[error("the store is too old for {0}; upgrade it first")]
struct StoreTooOld(&'static str);

const PAYLOAD_FLAG: &str = "--payload-contains";

/// Returns a flag whose field an older store does not know, if the filter has one. The newest goes first.
pub fn new_flag(filter: &v1::Filter) -> Option<&'static str> {
    let flags = [
        (PAYLOAD_FLAG, !filter.payload_contains.is_empty()),
        ("--group", !filter.group.is_empty()),
        ("--error", !filter.error.is_empty()),
        ("--fingerprint", !filter.fingerprint.is_empty()),
        ("--since", filter.since_ms > 0),
        ("--before", filter.before_ms > 0),
    ];
    flags
        .into_iter()
        .find_map(|(flag, is_set)| is_set.then_some(flag))
}

/// For calls that an older store may have, but without this field.
pub async fn check_payload_search(store: &Session, filter: &v1::Filter) -> anyhow::Result<()> {
    match filter.payload_contains.is_empty() {
        true => Ok(()),
        false => check_read(store, PAYLOAD_FLAG).await,
    }
}

/// Names the feature in the error if the store lacks the call.
pub fn explain<T>(response: Result<T, CallError>, feature: &'static str) -> anyhow::Result<T> {
    match response {
        Err(error) if error.reason() == "PATH_NOT_FOUND" => Err(StoreTooOld(feature).into()),
        response => Ok(response?),
    }
}

/// Count is as new as the fields. A store that has it rejects an empty request, so nothing is scanned.
pub async fn check_read(store: &Session, flag: &'static str) -> anyhow::Result<()> {
    if flag == PAYLOAD_FLAG {
        // It succeeds only at feature level 8, when no older member is left.
        let request = v1::ListWorkersRequest {
            namespace: store.namespace.clone(),
        };
        return explain(store.client.call(request).await, flag).map(drop);
    }
    match store.client.count(v1::CountRequest::default()).await {
        Err(error) if error.code == Code::InvalidArgument => Ok(()),
        response => explain(response, flag).map(drop),
    }
}

/// During a rolling upgrade, the next call may reach an older member. ListNamespaces succeeds only at feature level 7,
/// when none is left.
pub async fn check_write(store: &Session, flag: &'static str) -> anyhow::Result<()> {
    check_read(store, flag).await?;
    let request = v1::ListNamespacesRequest {
        page_size: 1,
        ..Default::default()
    };
    let response = store.client.call(request).await.map(drop);
    response.with_context(|| {
        format!("cannot confirm feature level 7, which a bulk action with {flag} requires")
    })
}
